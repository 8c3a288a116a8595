/**
 * Checks what docs/how-to/install.md promises to a project that has another major or minor release of Effect, and has installed `effectmq`.
 */
import { mkdirSync } from "node:fs"
import { join } from "node:path"
import { execPath } from "node:process"
import { expect } from "vitest"
import { Tool } from "../support/Tool.js"
import type { Project } from "./Project.js"

const simulated = `import { once } from "node:events"
import { connect } from "node:net"
import * as Presets from "effectmq/server/Presets"

export const composition = Presets.simulated()
export const application = ({ table }) => {
  const logins = table("logins")
  const lamp = async () => {
    const socket = connect(1883, "mosquitto")
    socket.write("\\x10\\x0d\\x00\\x04MQTT\\x04\\x02\\x00\\x00\\x00\\x01a")
    const [connack] = await once(socket, "data")
    await logins.set("lamp", connack[3])
    socket.destroy()
  }
  const setup = { entry: new URL("setup.mjs", import.meta.url) }
  return { setup, hosts: { mosquitto: "cluster" }, workload: { lamp }, goals: { "the lamp has logged in": () => logins.rows.get("lamp") === 0 } }
}
`

const script = `import { equal, rejects, throws } from "node:assert/strict"
import { execFile } from "node:child_process"
import { promisify } from "node:util"
import { Effect } from "effect"
import { startBroker } from "effectmq/broker"
import { generateKey, seal, unseal } from "effectmq/seal/Seal"
import * as Presets from "effectmq/server/Presets"
import { startTestBroker } from "effectmq/testing"
import { checkApplicationFile } from "effectmq/testing/ApplicationCheck"

const broker = await Effect.runPromise(Effect.promise(() => startTestBroker({ settings: { "mqtt.maximumQos": 1 } })))
const command = new URL("node_modules/effectmq/dist/effectmq.js", import.meta.url).pathname
await promisify(execFile)(process.execPath, [command, "pub", "--broker", broker.url, "-t", "lamp", "-m", "on", "-q", "1"])
equal((await broker.waitFor("lamp"))[0].payload.toString(), "on")
await broker.stop()

const embedded = await startBroker({ protocols: [], directory: new URL("embedded", import.meta.url).pathname })
const lamps = await embedded.subscribe("lamp")
await embedded.publish("lamp", "off")
await embedded.stop()
equal((await lamps[Symbol.asyncIterator]().next()).value.payload.toString(), "off")

const key = await generateKey("first")
equal((await unseal(await seal("pulse 72", key), [key])).keyId, "first")

const scenario = { seed: 1, nodes: [["meta", "journal", "broker"]], faults: [], processFaults: [] }
equal((await checkApplicationFile(new URL("lamp.mjs", import.meta.url), { runs: 1, scenario: () => scenario })).runs, 1)

const message = /need Effect 4.\\d+, but the project in .* has effect \\d.*npm install effect@~4/
for (const path of ["client/Client", "server/TestBroker", "server/Server", "server/ServerSettings", "registry/TypedTopic"]) {
  await rejects(import("effectmq/" + path), message, path)
}
throws(() => Presets.server(), message)
throws(() => Presets.inMemory(), message)
console.log("checked")
`

export const checkBesideOtherEffect = async (project: Project): Promise<void> => {
  project.write("setup.mjs", 'import { identity } from "effect/Function"; await identity(1)')
  project.write("lamp.mjs", simulated)
  project.write("beside.mjs", script)
  // Any other output is a warning, such as Effect's about two of its versions in one process.
  expect(await Tool.run(execPath, [join(project.folder, "beside.mjs")])).toBe("checked\n")

  // The remedy that the error names: the project imports a separate package, which uses the libraries.
  mkdirSync(join(project.folder, "node_modules", "orders"))
  project.write(
    "node_modules/orders/package.json",
    JSON.stringify({ type: "module", dependencies: { effect: "4", effectmq: "*" } })
  )
  project.write("node_modules/orders/index.js", 'export * from "effectmq/server/ServerSettings"')
  project.write("orders.mjs", 'import "orders/index.js"')
  const manifest = JSON.parse(project.read("package.json"))
  for (const change of [{ devDependencies: { orders: "*" } }, { workspaces: ["orders"] }]) {
    project.write("package.json", JSON.stringify({ ...manifest, ...change }))
    await Tool.run(execPath, [join(project.folder, "orders.mjs")])
  }
}
