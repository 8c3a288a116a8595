/**
 * The load generator for AMQP 1.0, as `load.mjs` is for 0.9.1: durable messages, each accepted by the broker and by its consumer.
 */
import { createConnection } from "node:net"
import frames from "rhea/lib/frames.js"
import termini from "rhea/lib/terminus.js"
import rhea from "rhea"
import { Connection } from "./Connection.mjs"
import { queueDeclare } from "./frames.mjs"

const { bodyBytes, durationMs, pairs, port, underWayMax, warmUpMs, window } = JSON.parse(process.argv[2])
const sleep = (ms) => new Promise((resolve) => setTimeout(resolve, ms))
const [flowCode, transferCode, dispositionCode, detachCode, closeCode] = [0x13, 0x14, 0x15, 0x16, 0x18]
const sessionWindow = 0x7fffffff

const frame = (name, fields, payload) => frames.write_frame(frames.amqp_frame(0, frames[name](fields).described(), payload))
const header = (protocol) => Buffer.from([...Buffer.from("AMQP"), protocol, 1, 0, 0])

/** A frame that is built once. `put(buffer, at, number)` writes where `mark` stood. */
const mark = 0x7abcdef1
const template = (bytes) => {
  const places = []
  for (let at = 0; at + 4 <= bytes.length; at++) if (bytes.readUInt32BE(at) === mark) places.push(at)
  return { bytes, places }
}

/** Attaches one link, then hands over every frame, and the end of every chunk. */
const open = (attach, onFrame, onChunk) => {
  const socket = createConnection({ port, host: "127.0.0.1", noDelay: true })
  const init = frames.sasl_init({ mechanism: "PLAIN", initial_response: Buffer.from("\0guest\0guest") })
  socket.write(Buffer.concat([header(3), frames.write_frame(frames.sasl_frame(init.described()))]))
  let rest = Buffer.alloc(0)
  socket.on("data", (chunk) => {
    const bytes = rest.length === 0 ? chunk : Buffer.concat([rest, chunk])
    let at = 0
    while (bytes.length - at >= 8) {
      const size = bytes[at] === 0x41 ? 8 : bytes.readUInt32BE(at)
      if (at + size > bytes.length) break
      const code = size === 8 ? 0 : bytes[at + 10]
      if (code >= detachCode && code <= closeCode) throw new Error(bytes.toString("latin1", at, at + size))
      if (code === 0x44) {
        const begin = frame("begin", { next_outgoing_id: 0, incoming_window: sessionWindow, outgoing_window: sessionWindow })
        socket.write(Buffer.concat([header(0), frame("open", { container_id: "bench" }), begin, frame("attach", attach)]))
      } else onFrame(code, bytes, at, at + size)
      at += size
    }
    rest = bytes.subarray(at)
    onChunk()
  })
  return socket
}

const ends = (source, target) => ({ source: termini.source(source).described(), target: termini.target(target).described() })
const performativeOf = (bytes, start, end) => frames.read_frame(bytes.subarray(start, end)).performative

const flowFields = { incoming_window: sessionWindow, next_outgoing_id: 0, outgoing_window: sessionWindow, handle: 0 }
const flow = template(frame("flow", { ...flowFields, next_incoming_id: mark, delivery_count: mark, link_credit: window }))
const accept = template(
  frame("disposition", { role: true, first: mark, last: mark, settled: true, state: rhea.message.accepted().described() })
)

const filled = ({ bytes, places }, ...values) => {
  const copy = Buffer.from(bytes)
  for (const [index, at] of places.entries()) copy.writeUInt32BE(values[index], at)
  return copy
}

const consume = (address) => {
  const consumer = { received: 0 }
  let settled = 0
  const socket = open(
    { name: "in", handle: 0, role: true, snd_settle_mode: 0, ...ends({ address }, {}) },
    (code) => {
      if (code === transferCode) consumer.received++
      else if (code === 0x12) socket.write(filled(flow, 0, 0))
    },
    () => {
      const { received } = consumer
      if (received === settled) return
      socket.write(Buffer.concat([filled(accept, settled, received - 1), filled(flow, received, received)]))
      settled = received
    }
  )
  return consumer
}

const message = rhea.message.encode({ durable: true, body: rhea.message.data_section(Buffer.alloc(bodyBytes, "x")) })
const tag = Buffer.from(mark.toString(16), "hex")
const transfer = template(frame("transfer", { handle: 0, delivery_id: mark, delivery_tag: tag, message_format: 0 }, message))
const chunkCount = 50

const publish = (address, consumer) => {
  let [sent, confirmed, creditEnd, windowEnd] = [0, 0, 0, 0]
  const pump = () => {
    for (;;) {
      const room = Math.min(creditEnd, windowEnd, confirmed + window, consumer.received + underWayMax) - sent
      if (room < chunkCount || socket.writableNeedDrain) return
      const chunk = Buffer.allocUnsafe(chunkCount * transfer.bytes.length).fill(transfer.bytes)
      for (let at = 0; at < chunk.length; at += transfer.bytes.length, sent++)
        for (const place of transfer.places) chunk.writeUInt32BE(sent, at + place)
      socket.write(chunk)
    }
  }
  const socket = open(
    { name: "out", handle: 0, role: false, snd_settle_mode: 0, initial_delivery_count: 0, ...ends({}, { address }) },
    (code, bytes, start, end) => {
      if (code !== flowCode && code !== dispositionCode) return
      const told = performativeOf(bytes, start, end)
      if (code === dispositionCode) {
        if (!rhea.message.is_accepted(told.state)) throw new Error("a message was not accepted")
        confirmed += (told.last ?? told.first) - told.first + 1
        return
      }
      windowEnd = told.next_incoming_id + told.incoming_window
      if (told.link_credit !== undefined) creditEnd = told.delivery_count + told.link_credit
    },
    pump
  )
  setInterval(pump, 1)
}

const consumers = []
const declarer = await Connection.open(port)
for (let index = 0; index < pairs; index++) {
  await declarer.ask(queueDeclare(`bench-${index}`, true, {}))
  consumers.push(consume(`/queues/bench-${index}`))
  publish(`/queues/bench-${index}`, consumers[index])
}
const received = () => consumers.reduce((sum, consumer) => sum + consumer.received, 0)
await sleep(warmUpMs)
const [from, receivedFrom] = [performance.now(), received()]
process.stderr.write("measuring\n")
await sleep(durationMs)
const value = (1000 * (received() - receivedFrom)) / (performance.now() - from)
process.stderr.write("measured\n")
process.stdout.write(`${JSON.stringify({ value })}\n`, () => process.exit(0))
