/**
 * One process of idle clients: `node clients.mjs PORT INDEX COUNT`. It does what each line of its input names, and says `done`.
 */
import { createInterface } from "node:readline"
import { RawClient } from "../RawClient.mjs"

const [port, index, count] = process.argv.slice(2).map(Number)
const atOnce = 200
const clients = []
const pingRequest = Buffer.from([0xc0, 0])

const actions = {
  connect: async (at) => {
    // An address has some 28,000 source ports, and the search for a free one slows down long before.
    const localAddress = `127.2.${index}.${(at % 16) + 1}`
    clients[at] = await RawClient.open(port, `device-${index}-${at}`, { keepAliveSeconds: 3600, localAddress })
  },
  subscribe: (at) => clients[at].subscribe(`devices/${index}-${at}/commands`, 1),
  ping: (at) =>
    new Promise((resolve) => {
      clients[at].onBytes = resolve
      clients[at].write(pingRequest)
    })
}

for await (const line of createInterface(process.stdin)) {
  let next = 0
  const work = async () => {
    while (next < count) await actions[line](next++)
  }
  await Promise.all(Array.from({ length: atOnce }, work))
  if (clients.some(({ closed }) => closed)) throw new Error("the broker closed a connection")
  process.stderr.write("done\n")
}
