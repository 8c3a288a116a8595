/**
 * Messages of the gRPC protocol. Their system properties become the properties that remoting clients know them by.
 */
import { createHash } from "node:crypto"
import { bodyBytesMax, type Message, type Properties, propertiesBytesMax } from "../core/Message.js"
import { refuse } from "../core/Refusal.js"
import { type GrpcMessage, msOf, timeOf } from "./Protobuf.js"
import { unpackBody } from "./unpackBody.js"

export const messageType = { normal: 1, fifo: 2, delay: 3, transaction: 4 } as const

const [identityEncoding, gzipEncoding] = [1, 2]
/** With CRC32 the clients disagree about the text of the checksum. */
const md5Digest = 2

const systemNames = new Set(
  `TAGS KEYS UNIQ_KEY __SHARDINGKEY __BORNHOST TRACE_CONTEXT TRAN_MSG PGROUP DELAY TIMER_DELIVER_MS TIMER_DELAY_SEC TIMER_DELAY_MS
  DLQ_ORIGIN_TOPIC DLQ_ORIGIN_MESSAGE_ID RETRY_TOPIC ORIGIN_MESSAGE_ID`.split(/\s+/)
)

export const fromGrpc = ({
  body = Buffer.alloc(0),
  systemProperties: system = { keys: [] },
  userProperties
}: GrpcMessage): Message => {
  if ((system.messageType ?? 0) > messageType.transaction) refuse("unsupported", "lite and priority messages are not supported")
  const properties: Properties = new Map()
  let sizeBytes = 0
  const set = (name: string, value: string | undefined) => {
    if (value === undefined) return
    sizeBytes += Buffer.byteLength(name) + Buffer.byteLength(value) + 2
    if (sizeBytes > propertiesBytesMax) refuse("message", `the properties have more than ${propertiesBytesMax} bytes`)
    properties.set(name, value)
  }
  for (const { key = "", value = "" } of userProperties) {
    set(systemNames.has(key) ? refuse("message", `the property ${key} is the system's`) : key, value)
  }
  set("UNIQ_KEY", system.messageId || refuse("message", "a message needs an id"))
  set("TAGS", system.tag)
  set("KEYS", system.keys.join(" ") || undefined)
  set("__SHARDINGKEY", system.messageGroup || undefined)
  set("__BORNHOST", system.bornHost || undefined)
  set("TRACE_CONTEXT", system.traceContext || undefined)
  set("TIMER_DELIVER_MS", system.deliveryTimestamp && String(msOf(system.deliveryTimestamp)))
  set("TRAN_MSG", system.messageType === messageType.transaction ? "true" : undefined)
  const plain = system.bodyEncoding === gzipEncoding ? unpackBody("zlib", body) : body
  return { body: plain, properties, flag: 0, bornMs: msOf(system.bornTimestamp), retries: 0 }
}

/** Stops at the limit of a batch: each small body may unpack to that much. */
export const allFromGrpc = (given: ReadonlyArray<GrpcMessage>): ReadonlyArray<Message> => {
  let sizeBytes = 0
  return given.map((one) => {
    const message = fromGrpc(one)
    sizeBytes += message.body.length
    return sizeBytes <= bodyBytesMax ? message : refuse("tooLarge", `a message or batch has at most ${bodyBytesMax} bytes`)
  })
}

/** `more`: the system properties of this delivery. */
export const toGrpc = (topic: string, { body, bornHost, bornMs, properties }: Message, more: object): object => {
  const dueMs = Number.parseInt(properties.get("TIMER_DELIVER_MS") ?? "", 10)
  const messageGroup = properties.get("__SHARDINGKEY")
  const origin = properties.get("DLQ_ORIGIN_TOPIC")
  // Clients throw at a time that their calendar does not have.
  const isDelayed = dueMs > 0 && dueMs < 1e14
  return {
    topic: { name: topic },
    userProperties: [...properties].flatMap(([key, value]) => (systemNames.has(key) ? [] : [{ key, value }])),
    systemProperties: {
      tag: properties.get("TAGS"),
      keys: properties.get("KEYS")?.split(" "),
      messageId: properties.get("UNIQ_KEY"),
      bodyDigest: { type: md5Digest, checksum: createHash("md5").update(body).digest("hex").toUpperCase() },
      bodyEncoding: identityEncoding,
      messageType: isDelayed ? messageType.delay : messageGroup === undefined ? messageType.normal : messageType.fifo,
      bornTimestamp: timeOf(bornMs < 1e14 ? bornMs : 0),
      bornHost: properties.get("__BORNHOST") ?? bornHost?.slice(0, bornHost.lastIndexOf(":")),
      deliveryTimestamp: isDelayed ? timeOf(dueMs) : undefined,
      messageGroup,
      traceContext: properties.get("TRACE_CONTEXT"),
      deadLetterQueue: origin && { topic: origin, messageId: properties.get("DLQ_ORIGIN_MESSAGE_ID") },
      ...more
    },
    body
  }
}
