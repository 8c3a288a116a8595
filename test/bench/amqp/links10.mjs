/**
 * Lean AMQP 1.0 links, each on a connection of its own. A failure is the `error` event of the socket.
 */
import { createConnection } from "node:net"
import frames from "rhea/lib/frames.js"
import termini from "rhea/lib/terminus.js"
import rhea from "rhea"

const [attachCode, flowCode, transferCode, dispositionCode, detachCode, closeCode] = [0x12, 0x13, 0x14, 0x15, 0x16, 0x18]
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
const open = (port, attach, onFrame, onChunk) => {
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
      if (code >= detachCode && code <= closeCode) return socket.destroy(new Error(bytes.toString("latin1", at, at + size)))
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
const flow = template(frame("flow", { ...flowFields, next_incoming_id: mark, delivery_count: mark, link_credit: mark }))
const accept = template(
  frame("disposition", { role: true, first: mark, last: mark, settled: true, state: rhea.message.accepted().described() })
)

const filled = ({ bytes, places }, ...values) => {
  const copy = Buffer.from(bytes)
  for (const [index, at] of places.entries()) copy.writeUInt32BE(values[index], at)
  return copy
}

/** Accepts all messages, and renews its credit after each read. `onMessages` gets the number of messages in that read. */
export const openReceiver = (port, address, credit, onMessages) => {
  let [received, settled] = [0, 0]
  const socket = open(
    port,
    { name: "in", handle: 0, role: true, snd_settle_mode: 0, ...ends({ address }, {}) },
    (code) => {
      if (code === transferCode) received++
      else if (code === attachCode) socket.write(filled(flow, 0, 0, credit))
    },
    () => {
      const count = received - settled
      if (count === 0) return
      socket.write(Buffer.concat([filled(accept, settled, received - 1), filled(flow, received, received, credit)]))
      settled = received
      onMessages(count)
    }
  )
  return socket
}

/** Sends copies of one durable message. `onRead` is called after each read, which may have changed `confirmed` and `room`. */
export class Sender {
  sent = 0
  confirmed = 0
  #creditEnd = 0
  #windowEnd = 0
  #transfer

  constructor(port, address, body, onRead) {
    const message = rhea.message.encode({ durable: true, body: rhea.message.data_section(body) })
    const tag = Buffer.from(mark.toString(16), "hex")
    this.#transfer = template(frame("transfer", { handle: 0, delivery_id: mark, delivery_tag: tag, message_format: 0 }, message))
    const attach = {
      name: "out",
      handle: 0,
      role: false,
      snd_settle_mode: 0,
      initial_delivery_count: 0,
      ...ends({}, { address })
    }
    this.socket = open(port, attach, (...frame) => this.#take(...frame), onRead)
  }

  /** The number of messages that the broker allows now. */
  get room() {
    return Math.min(this.#creditEnd, this.#windowEnd) - this.sent
  }

  send(count) {
    const { bytes, places } = this.#transfer
    const chunk = Buffer.allocUnsafe(count * bytes.length).fill(bytes)
    for (let at = 0; at < chunk.length; at += bytes.length, this.sent++)
      for (const place of places) chunk.writeUInt32BE(this.sent, at + place)
    this.socket.write(chunk)
  }

  #take(code, bytes, start, end) {
    if (code !== flowCode && code !== dispositionCode) return
    const performative = performativeOf(bytes, start, end)
    if (code === dispositionCode) {
      if (!rhea.message.is_accepted(performative.state)) return this.socket.destroy(new Error("a message was not accepted"))
      this.confirmed += (performative.last ?? performative.first) - performative.first + 1
      return
    }
    this.#windowEnd = performative.next_incoming_id + performative.incoming_window
    if (performative.link_credit !== undefined) this.#creditEnd = performative.delivery_count + performative.link_credit
  }
}
