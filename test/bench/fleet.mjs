/**
 * A fleet of persistent clients, each with a topic of its own. `fleetLeaves` subscribes and queues their messages; `fleetReturns` connects
 * them all at once. `roundTrips` is an ordinary client meanwhile, in another process, so that the fleet's own pauses do not count.
 */
import { Consumer } from "./Consumer.mjs"
import * as packets from "./packets.mjs"

const sleep = (ms) => new Promise((resolve) => setTimeout(resolve, ms))
const nameOf = (index) => `device/${String(index).padStart(6, "0")}`
const publishTo = (index, packetId) => packets.publish(`${nameOf(index)}/x`, Buffer.alloc(100, "x"), 1, packetId)
const window = 1000

export const fleetLeaves = async ({ atOnce, clients, messages }, { openAll, open }) => {
  await openAll(
    clients,
    async (index) => {
      const client = await open(nameOf(index), { clean: false })
      await client.subscribe(`${nameOf(index)}/#`, 1)
      client.end()
    },
    atOnce
  )
  const publisher = await open("publisher")
  let acknowledged = 0
  publisher.onBytes = (_bytes, length) => {
    acknowledged += length / 4
  }
  for (let sent = 0; sent < clients * messages; sent += window) {
    publisher.write(Buffer.concat(Array.from({ length: window }, (_, at) => publishTo((sent + at) % clients, at + 1))))
    while (acknowledged < sent + window) await sleep(1)
  }
  return { acknowledged }
}

export const fleetReturns = async ({ clients, messages }, { openAll, open }) => {
  const from = performance.now()
  const group = { received: 0, pump: () => {} }
  const expected = { topic: `${nameOf(0)}/x`, size: publishTo(0, 1).length, qos: 1 }
  const onAccepted = (client) => new Consumer(client, group, expected)
  await openAll(clients, (index) => open(nameOf(index), { clean: false, onAccepted }), clients)
  while (group.received < clients * messages) await sleep(10)
  process.stderr.write("measured\n")
  const value = (performance.now() - from) / 1000
  await new Promise((resolve) => process.stdin.on("end", resolve).resume())
  return { value }
}

/** In ms, until its input ends. */
export const roundTrips = async (_options, { open }) => {
  const client = await open("ordinary")
  await client.subscribe("ping", 0)
  const took = []
  process.stderr.write("measuring\n")
  for (process.stdin.resume(); !process.stdin.readableEnded; await sleep(5)) {
    const from = performance.now()
    await new Promise((resolve) => {
      client.onBytes = resolve
      client.write(packets.publish("ping", Buffer.from("x"), 0))
    })
    took.push(performance.now() - from)
  }
  took.sort((a, b) => a - b)
  return { "median round trip in ms": took[took.length >> 1], longest: took.at(-1) }
}
