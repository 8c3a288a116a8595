/**
 * MQTT packets as bytes, made once before anything is measured. They are of version 3.1.1 unless a caller asks for 5.
 */
const remainingLength = (length) => {
  const bytes = []
  do {
    const byte = length % 128
    length = Math.floor(length / 128)
    bytes.push(length > 0 ? byte | 128 : byte)
  } while (length > 0)
  return Buffer.from(bytes)
}

const text = (value) => {
  const bytes = Buffer.from(value)
  return Buffer.concat([Buffer.from([bytes.length >> 8, bytes.length & 255]), bytes])
}

const packet = (first, body) => Buffer.concat([Buffer.from([first]), remainingLength(body.length), body])

const nothing = Buffer.alloc(0)

const propertyList = (...properties) => packet(0, Buffer.concat(properties)).subarray(1)

const noProperties = (version) => (version === 5 ? propertyList() : nothing)

/** The seven properties of a gateway's message: an expiry of an hour, a content type, a response topic and four user properties. */
export const gatewayProperties = propertyList(
  Buffer.of(0x02, 0, 0, 0x0e, 0x10),
  Buffer.of(0x03),
  text("application/json"),
  Buffer.of(0x08),
  text("replies/17"),
  ...Object.entries({ site: "north", line: "4", unit: "celsius", firmware: "2.11.0" }).flatMap(([name, value]) => [
    Buffer.of(0x26),
    text(name),
    text(value)
  ])
)

/** `login` is the user name and the password. */
export const connect = (clientId, { clean = true, keepAliveSeconds = 600, login = [], version = 4 } = {}) =>
  packet(
    0x10,
    Buffer.concat([
      text("MQTT"),
      Buffer.from([version, (clean ? 2 : 0) | (login.length > 0 ? 0xc0 : 0), keepAliveSeconds >> 8, keepAliveSeconds & 255]),
      noProperties(version),
      text(clientId),
      ...login.map(text)
    ])
  )

/** `filters` is one filter or a list of them. */
export const subscribe = (filters, qos, version = 4) =>
  packet(
    0x82,
    Buffer.concat([
      Buffer.from([0, 1]),
      noProperties(version),
      ...[filters].flat().flatMap((filter) => [text(filter), Buffer.from([qos])])
    ])
  )

export const disconnect = Buffer.from([0xe0, 0])

/** `properties` are required in version 5, and include their length. */
export const publish = (topic, payload, qos, packetId = 1, properties = nothing) =>
  packet(
    0x30 | (qos << 1),
    Buffer.concat([text(topic), qos > 0 ? Buffer.from([packetId >> 8, packetId & 255]) : nothing, properties, payload])
  )

/** A PUBLISH of QoS 1 with the retain flag. */
export const retained = (topic, payload, packetId) => {
  const bytes = publish(topic, payload, 1, packetId)
  bytes[0] |= 1
  return bytes
}

/** Where the packet identifier lies in a PUBLISH of `size` bytes to `topic`. */
export const packetIdOffset = (size, topic) => (size - 2 < 128 ? 2 : size - 3 < 16384 ? 3 : 4) + 2 + Buffer.byteLength(topic)
