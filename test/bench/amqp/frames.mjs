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
export const qos = (prefetch) => method(1, 60, 10, uint(0, 4), uint(prefetch, 2), Buffer.of(0))

const argumentsOf = (fields) => {
  const entries = Object.entries(fields).flatMap(([name, value]) => [shortText(name), Buffer.from("S"), longText(value)])
  return longText(Buffer.concat(entries).toString("latin1"))
}

/** `fields`: arguments, all of them text. */
export const queueDeclare = (name, durable, fields = {}) =>
  method(1, 50, 10, uint(0, 2), shortText(name), Buffer.of(durable ? 2 : 0), argumentsOf(fields))
export const exchangeDeclare = (name, type) =>
  method(1, 40, 10, uint(0, 2), shortText(name), shortText(type), Buffer.of(0), noTable)
export const bind = (queue, exchange) =>
  method(1, 50, 20, uint(0, 2), shortText(queue), shortText(exchange), shortText(""), Buffer.of(0), noTable)
export const consume = (queue, noAck) =>
  method(1, 60, 20, uint(0, 2), shortText(queue), shortText("c"), Buffer.of(noAck ? 2 : 0), noTable)

export const publish = (exchange, key, body, persistent, messageId) => {
  const header = Buffer.concat([
    uint(60, 2),
    uint(0, 2),
    uint(0, 4),
    uint(body.length, 4),
    uint(messageId === undefined ? 0x1000 : 0x1080, 2),
    Buffer.of(persistent ? 2 : 1),
    ...(messageId === undefined ? [] : [shortText(messageId)])
  ])
  const basicPublish = method(1, 60, 40, uint(0, 2), shortText(exchange), shortText(key), Buffer.of(0))
  return Buffer.concat([basicPublish, frame(2, 1, header), frame(3, 1, body)])
}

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
