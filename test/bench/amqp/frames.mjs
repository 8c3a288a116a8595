/**
 * AMQP 0.9.1 on the wire, as little of it as the generator needs: frames are encoded once and written again and again.
 */
const shortText = (text) => Buffer.concat([Buffer.of(Buffer.byteLength(text)), Buffer.from(text)])
const longText = (text) => {
  const size = Buffer.alloc(4)
  size.writeUInt32BE(Buffer.byteLength(text))
  return Buffer.concat([size, Buffer.from(text)])
}
const uint = (value, bytes) => {
  const buffer = Buffer.alloc(bytes)
  buffer.writeUIntBE(value, 0, bytes)
  return buffer
}
const noTable = uint(0, 4)

const frame = (type, channel, payload) =>
  Buffer.concat([Buffer.of(type), uint(channel, 2), uint(payload.length, 4), payload, Buffer.of(0xce)])
const method = (channel, classId, methodId, ...parts) =>
  frame(1, channel, Buffer.concat([uint(classId, 2), uint(methodId, 2), ...parts]))

export const protocolHeader = Buffer.from("AMQP\0\0\x09\x01", "latin1")
export const startOk = method(0, 10, 11, noTable, shortText("PLAIN"), longText("\0guest\0guest"), shortText("en_US"))
export const tuneOk = method(0, 10, 31, uint(2047, 2), uint(131_072, 4), uint(0, 2))
export const open = method(0, 10, 40, shortText("/"), Buffer.of(0, 0))
export const channelOpen = method(1, 20, 10, Buffer.of(0))
export const confirmSelect = method(1, 85, 10, Buffer.of(0))
export const txSelect = method(1, 90, 10)
export const txCommit = method(1, 90, 20)
export const qos = (prefetch) => method(1, 60, 10, uint(0, 4), uint(prefetch, 2), Buffer.of(0))

const fieldOf = (value) => (typeof value === "number" ? [Buffer.from("I"), uint(value, 4)] : [Buffer.from("S"), longText(value)])

const argumentsOf = (fields) => {
  const entries = Buffer.concat(Object.entries(fields).flatMap(([name, value]) => [shortText(name), ...fieldOf(value)]))
  return Buffer.concat([uint(entries.length, 4), entries])
}

/** `fields` are the arguments, each a text or an integer. */
export const queueDeclare = (name, durable, fields = {}) =>
  method(1, 50, 10, uint(0, 2), shortText(name), Buffer.of(durable ? 2 : 0), argumentsOf(fields))
export const exchangeDeclare = (name, type) =>
  method(1, 40, 10, uint(0, 2), shortText(name), shortText(type), Buffer.of(0), noTable)
export const bind = (queue, exchange) =>
  method(1, 50, 20, uint(0, 2), shortText(queue), shortText(exchange), shortText(""), Buffer.of(0), noTable)
export const consume = (queue, noAck, consumerTag = "c", fields = {}) =>
  method(1, 60, 20, uint(0, 2), shortText(queue), shortText(consumerTag), Buffer.of(noAck ? 2 : 0), argumentsOf(fields))

/** The properties that `publish` can set, in the order of the wire: the name, the flag, and how the value is written. */
const propertyLayouts = [
  ["contentType", 0x8000, shortText],
  ["headers", 0x2000, argumentsOf],
  ["deliveryMode", 0x1000, (value) => uint(value, 1)],
  ["priority", 0x0800, (value) => uint(value, 1)],
  ["correlationId", 0x0400, shortText],
  ["replyTo", 0x0200, shortText],
  ["expiration", 0x0100, shortText],
  ["messageId", 0x0080, shortText]
]

export const publishWith = (exchange, key, body, properties) => {
  const given = propertyLayouts.filter(([name]) => properties[name] !== undefined)
  const flags = given.reduce((all, [, flag]) => all | flag, 0)
  const values = given.map(([name, , write]) => write(properties[name]))
  const header = Buffer.concat([uint(60, 2), uint(0, 6), uint(body.length, 4), uint(flags, 2), ...values])
  const basicPublish = method(1, 60, 40, uint(0, 2), shortText(exchange), shortText(key), Buffer.of(0))
  return Buffer.concat([basicPublish, frame(2, 1, header), frame(3, 1, body)])
}

export const publish = (exchange, key, body, persistent, messageId) =>
  publishWith(exchange, key, body, { deliveryMode: persistent ? 2 : 1, messageId })

/** A publish with `count` body frames of `size` bytes, which lacks its last byte. */
export const unfinished = (channel, count, size) =>
  Buffer.concat([
    method(channel, 60, 40, Buffer.alloc(5)),
    frame(2, channel, Buffer.concat([uint(60, 2), uint(0, 6), uint(count * size + 1, 4), uint(0, 2)])),
    ...Array(count).fill(frame(3, channel, Buffer.alloc(size)))
  ])

/** What a broker says before each content, with the place of its delivery tag. */
export const deliver = (queue) => {
  const bytes = method(1, 60, 60, shortText("c"), Buffer.alloc(8), Buffer.of(0), shortText(""), shortText(queue))
  return { bytes, tagAt: 7 + 4 + 2 }
}

/** Any answer: the generator looks into none. */
export const empty = method(1, 0, 0)

/** Everything up to a delivery tag. */
export const ack = (tag) => {
  const bytes = method(1, 60, 80, Buffer.alloc(8), Buffer.of(1))
  bytes.writeBigUInt64BE(BigInt(tag), 11)
  return bytes
}

export const ackOne = (tag) => method(1, 60, 80, uint(0, 2), uint(tag, 6), Buffer.of(0))
export const reject = (tag, requeue) => method(1, 60, 90, uint(0, 2), uint(tag, 6), Buffer.of(requeue ? 1 : 0))
