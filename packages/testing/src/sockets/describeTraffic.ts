/**
 * Names the frames of a client connection for the trace. It leaves out heartbeats and empty fetches, and shows the content only of
 * messages, so that passwords stay out of the trace.
 */
import { type Described, type Direction, type Protocol, preview, previewCharactersMax } from "./Described.js"
import { describeKafka } from "./describeKafka.js"

const plain = (text: string | undefined): Described | undefined => (text === undefined ? undefined : { text, isMessage: false })
const message = (text: string): Described => ({ text, isMessage: true })

const mqttPackets =
  "reserved CONNECT CONNACK PUBLISH PUBACK PUBREC PUBREL PUBCOMP SUBSCRIBE SUBACK UNSUBSCRIBE UNSUBACK PINGREQ PINGRESP DISCONNECT AUTH".split(
    " "
  )

/** MQTT's reason codes from 0x80 on are failures. */
const refusal = (code = 0): string => (code < 0x80 ? "" : ` with error 0x${code.toString(16)}`)

const mqtt = (): Protocol => {
  const headerSize = (bytes: Buffer) => bytes.subarray(1, 5).findIndex((byte) => byte < 0x80) + 2
  return {
    frameSize: (bytes) => {
      const size = headerSize(bytes)
      return size < 2 ? undefined : size + bytes.subarray(1, size).reduceRight((sum, byte) => sum * 128 + (byte & 0x7f), 0)
    },
    describe: (frame, direction) => {
      const name = mqttPackets[frame.readUInt8(0) >> 4] as string
      const body = frame.subarray(headerSize(frame))
      if (name.startsWith("PING")) return undefined
      if (name === "CONNACK") return plain(`${name}${body[1] === 0 ? "" : ` refused with 0x${body[1]?.toString(16)}`}`)
      if (name === "SUBACK") return plain(`${name}${refusal(body.at(-1))}`)
      if (!name.startsWith("PUB")) return plain(name === "DISCONNECT" ? `${name}${refusal(body[0])}` : name)
      if (name !== "PUBLISH")
        return { text: `${name} #${body.readUInt16BE(0)}${refusal(body[2])}`, isMessage: direction === "sent" }
      const topicEnd = 2 + body.readUInt16BE(0)
      const hasId = (frame.readUInt8(0) & 0x06) !== 0
      const id = hasId ? ` #${body.readUInt16BE(topicEnd)}` : ""
      return message(`PUBLISH${id} ${preview(body.subarray(2, topicEnd))} ${preview(body.subarray(topicEnd + (hasId ? 2 : 0)))}`)
    }
  }
}

/** By class and method. Most replies are left out. */
const amqpMethods: Readonly<Record<string, string>> = {
  "10.40": "connection.open",
  "10.50": "connection.close",
  "20.40": "channel.close",
  "40.10": "exchange.declare",
  "50.10": "queue.declare",
  "50.20": "queue.bind",
  "60.20": "basic.consume",
  "60.30": "basic.cancel",
  "60.40": "basic.publish",
  "60.50": "basic.return",
  "60.60": "basic.deliver",
  "60.71": "basic.get-ok",
  "60.80": "basic.ack",
  "60.90": "basic.reject",
  "60.120": "basic.nack",
  "90.20": "tx.commit",
  "90.21": "tx.commit-ok",
  "90.30": "tx.rollback"
}
/** From the descriptor 0x10 on. */
const performatives = ["open", "begin", "attach", undefined, "transfer", "disposition", "detach", "end", "close"]

/** An exchange and a routing key, which are two short strings. */
const routeAt = (payload: Buffer, at: number): string => {
  const keyAt = at + 1 + payload.readUInt8(at)
  const [exchange, key] = [at, keyAt].map((start) => payload.toString("utf8", start + 1, start + 1 + payload.readUInt8(start)))
  return exchange === "" ? `${key}:` : `${exchange}/${key}:`
}

const amqp = (): Protocol => {
  let isVersion1 = false
  /** The method whose content comes next, by direction and channel. */
  const methods = new Map<string, string>()
  const isHeader = (bytes: Buffer) => bytes.toString("latin1", 0, 4) === "AMQP"
  const version1 = (frame: Buffer, direction: Direction): Described | undefined => {
    const body = frame.subarray(4 * frame.readUInt8(4))
    // The descriptor is a small ulong or a ulong.
    const codeAt = body[1] === 0x53 ? 2 : 9
    const name = performatives[(body[codeAt] ?? 0) - 0x10]
    if (name !== "transfer") return name === "disposition" && direction === "sent" ? message(name) : plain(name)
    const listEnd = codeAt + (body[codeAt + 1] === 0xc0 ? 3 + body.readUInt8(codeAt + 2) : 6 + body.readUInt32BE(codeAt + 2))
    // The body is in a section of data (0x75) or a value (0x77).
    const section = Math.max(...[0x75, 0x77].map((code) => body.indexOf(Buffer.from([0, 0x53, code]), listEnd)))
    return message(`transfer ${preview(body.subarray(section < 0 ? listEnd : section + 5))}`)
  }
  const version091 = (frame: Buffer, direction: Direction): Described | undefined => {
    const [type, key, payload] = [frame[0], `${direction} ${frame.readUInt16BE(1)}`, frame.subarray(7, -1)]
    if (type === 1) {
      const name = amqpMethods[`${payload.readUInt16BE(0)}.${payload.readUInt16BE(2)}`] ?? ""
      const tag = (at: number) => `${name} #${payload.readBigUInt64BE(at)}`
      if (/ack|reject/.test(name)) return { text: tag(4), isMessage: direction === "sent" }
      if (name.endsWith(".close"))
        return plain(`${name} ${payload.readUInt16BE(4)} ${preview(payload.subarray(7, 7 + payload.readUInt8(6)))}`)
      if (!/publish|return|deliver|get-ok/.test(name)) return plain(name || undefined)
      const tagAt = name === "basic.deliver" ? 5 + payload.readUInt8(4) : 4
      if (name === "basic.publish") methods.set(key, `${name} ${routeAt(payload, 6)}`)
      else if (name === "basic.return")
        methods.set(key, `${name} ${payload.readUInt16BE(4)} ${routeAt(payload, 7 + payload.readUInt8(6))}`)
      else methods.set(key, `${tag(tagAt)}${payload[tagAt + 8] === 0 ? "" : " redelivered"} ${routeAt(payload, tagAt + 9)}`)
      return undefined
    }
    const method = methods.get(key)
    const hasContent = type === 3 || (type === 2 && payload.readBigUInt64BE(4) === 0n)
    if (method === undefined || !hasContent) return undefined
    methods.delete(key)
    return message(type === 3 ? `${method} ${preview(payload)}` : method)
  }
  return {
    frameSize: (bytes) => {
      if (bytes.length < 8) return undefined
      return isHeader(bytes) ? 8 : isVersion1 ? Math.max(8, bytes.readUInt32BE(0)) : 8 + bytes.readUInt32BE(3)
    },
    describe: (frame, direction) => {
      if (!isHeader(frame)) return (isVersion1 ? version1 : version091)(frame, direction)
      isVersion1 = frame[5] === 1
      return undefined
    }
  }
}

const chunkSize = (bytes: Buffer) => bytes.length || undefined

/** A request line or a status line, where a chunk begins with one. */
const startLineOf = (chunk: Buffer): string | undefined =>
  /^([A-Z]+ \S+(?= HTTP)|HTTP\/1\.\d \d+)/.exec(chunk.toString("latin1", 0, 8 * previewCharactersMax))?.[1]

const registry = (): Protocol => ({ frameSize: chunkSize, describe: (chunk) => plain(startLineOf(chunk)) })

/** Between two processes. Of HTTP, it shows the start lines and the bodies, but no headers. */
const service = (): Protocol => {
  let isHttp = false
  return {
    frameSize: chunkSize,
    describe: (chunk) => {
      const startLine = startLineOf(chunk)
      isHttp ||= startLine !== undefined
      if (!isHttp) return message(preview(chunk))
      const bodyAt = startLine === undefined ? 0 : chunk.indexOf("\r\n\r\n") + 4
      const bytes = bodyAt === 3 ? "" : chunk.toString("utf8", bodyAt, bodyAt + 4 * previewCharactersMax)
      // These are the sizes in a chunked body.
      const body = bytes.replace(/(^|\r\n)[\da-f]+\r\n/g, "").trim()
      const shown = body === "" ? undefined : preview(Buffer.from(body))
      return startLine === undefined ? plain(shown) : message(shown === undefined ? startLine : `${startLine} ${shown}`)
    }
  }
}

/** The database writes each statement to the trace when it runs it. */
const postgres = (): Protocol => ({ frameSize: chunkSize, describe: () => undefined })

const protocols = { mqtt, kafka: describeKafka, amqp, registry, service, postgres }

export type ProtocolName = keyof typeof protocols

/** For one connection. The result takes the bytes of each direction in order, and describes the frames that they complete. */
export const describeTraffic = (name: ProtocolName): ((direction: Direction, bytes: Buffer) => ReadonlyArray<Described>) => {
  const protocol = protocols[name]()
  const unread: Record<Direction, Buffer> = { sent: Buffer.alloc(0), received: Buffer.alloc(0) }
  const describe = (frame: Buffer, direction: Direction) => {
    try {
      return protocol.describe(frame, direction)
    } catch {
      return plain(`a malformed frame of ${frame.length} bytes`)
    }
  }
  return (direction, bytes) => {
    const frames: Array<Described> = []
    let rest = unread[direction].length === 0 ? bytes : Buffer.concat([unread[direction], bytes])
    for (let size = protocol.frameSize(rest); size !== undefined && size <= rest.length; size = protocol.frameSize(rest)) {
      const described = describe(rest.subarray(0, size), direction)
      if (described !== undefined) frames.push(described)
      rest = rest.subarray(size)
    }
    unread[direction] = rest
    return frames
  }
}
