/**
 * One process of idle clients: `node clients.mjs PORT INDEX tcp|tls`. Each line of its input is `ACTION FROM TO`, for the clients of these
 * numbers. It answers `done`.
 */
import { createInterface } from "node:readline"
import { RawClient } from "../RawClient.mjs"

const [port, index] = process.argv.slice(2).map(Number)
const isTls = process.argv[4] === "tls"
const atOnce = 200
const clients = []
const pingRequest = Buffer.from([0xc0, 0])

const actions = {
  connect: async (at) => {
    // An address has some 28,000 source ports, and the search for a free one slows down long before.
    const localAddress = `127.2.${index}.${(at % 16) + 1}`
    clients[at] = await RawClient.open(port, `device-${index}-${at}`, { keepAliveSeconds: 3600, localAddress, isTls })
  },
  subscribe: (at) => clients[at].subscribe(`devices/${index}-${at}/commands`, 1),
  ping: (at) =>
    new Promise((resolve) => {
      clients[at].onBytes = resolve
      clients[at].write(pingRequest)
    })
}

for await (const line of createInterface(process.stdin)) {
  const [action, from, to] = line.split(" ")
  let next = Number(from)
  const work = async () => {
    while (next < Number(to)) await actions[action](next++)
  }
  await Promise.all(Array.from({ length: atOnce }, work))
  if (clients.some(({ closed }) => closed)) throw new Error("the broker closed a connection")
  process.stderr.write("done\n")
}
