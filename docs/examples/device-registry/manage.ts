// Adds or removes a device, also while the broker runs. `add` prints the device's secret.
import { parseArgs } from "node:util"
import { addDevice, defaultPath, openDatabase, removeDevice } from "./database.ts"

const filters = { type: "string", multiple: true } as const
const { positionals, values } = parseArgs({ allowPositionals: true, options: { publish: filters, subscribe: filters } })
const [command, name] = positionals
const { publish = [], subscribe = [] } = values

const fail = (message: string) => {
  console.error(message)
  process.exitCode = 1
}

using database = openDatabase(defaultPath)
if (command === "add" && name !== undefined) {
  console.log(addDevice(database, name, publish.length + subscribe.length > 0 ? { publish, subscribe } : undefined))
} else if (command === "remove" && name !== undefined) {
  if (!removeDevice(database, name)) fail(`there is no device ${name}`)
} else fail("usage: node manage.ts add NAME [--publish FILTER]... [--subscribe FILTER]..., or node manage.ts remove NAME")
