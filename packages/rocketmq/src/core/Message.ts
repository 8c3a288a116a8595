/**
 * A RocketMQ message as a record and back.
 *
 * | message                    | record                                                   |
 * | -------------------------- | -------------------------------------------------------- |
 * | body, uncompressed         | value                                                    |
 * | `KEYS`                     | key                                                      |
 * | `UNIQ_KEY`, the message id | header `message-id`                                      |
 * | other properties           | headers of the same name                                 |
 * | born time, flag, retries   | headers `emq-born`, `emq-flag`, `emq-retries`, if not 0  |
 * | born host                  | header `emq-born-host`: address, colon, port             |
 * | store time                 | timestamp                                                |
 */
import type { LogRecord } from "@effectmq/topics/LogRecord"
import { headerName, userHeaderFromStored, userHeaderToStored } from "@effectmq/schemas/record/Headers"
import type { RecordHeader } from "@effectmq/schemas/record/RecordHeaders"
import { refuse } from "./Refusal.js"

export type Properties = Map<string, string>

export interface Message {
  readonly body: Buffer
  readonly properties: Properties
  readonly flag: number
  readonly bornMs: number
  /** The address and port of the client that sent it. */
  readonly bornHost?: string | undefined
  /** How often it was sent back. */
  retries: number
}

/** Apache RocketMQ's limits. */
export const bodyBytesMax = 4 * 1024 * 1024
export const propertiesBytesMax = 32_767

const delayMsMax = 366 * 24 * 3600 * 1000
const levelSeconds = [1, 5, 10, 30, 60, 120, 180, 240, 300, 360, 420, 480, 540, 600, 1200, 1800, 3600, 7200]

/** They tell the broker what to do, or stand elsewhere in the record. */
const unstored = new Set(["KEYS", "WAIT", "DELAY", "TIMER_DELAY_SEC", "TIMER_DELAY_MS", "TRAN_MSG", "MIN_OFFSET", "MAX_OFFSET"])

const empty = Buffer.alloc(0)

/** From 1 on. */
export const delayMsOfLevel = (level: number): number => (levelSeconds[Math.min(level, levelSeconds.length) - 1] ?? 0) * 1000

/** When the message is to be delivered; not after `nowMs` if at once. */
export const dueMsOf = ({ properties }: Message, nowMs: number): number => {
  const number = (name: string) => Number(properties.get(name) ?? 0)
  const delayMs = delayMsOfLevel(number("DELAY")) || number("TIMER_DELAY_SEC") * 1000 || number("TIMER_DELAY_MS")
  const dueMs = delayMs === 0 ? number("TIMER_DELIVER_MS") : nowMs + delayMs
  return dueMs <= nowMs + delayMsMax ? Math.ceil(dueMs) : refuse("delay", "the delivery time must be within 366 days")
}

export const toRecord = (message: Message, nowMs: number, bornHost = message.bornHost): LogRecord => {
  const { body, bornMs, flag, properties, retries } = message
  const headers: Array<RecordHeader> = []
  for (const [name, value] of properties) {
    if (!unstored.has(name)) headers.push({ name: name === "UNIQ_KEY" ? headerName.messageId : userHeaderToStored(name), value })
  }
  if (bornMs !== 0) headers.push({ name: "emq-born", value: String(bornMs) })
  if (bornHost !== undefined) headers.push({ name: "emq-born-host", value: bornHost })
  if (flag !== 0) headers.push({ name: "emq-flag", value: String(flag) })
  if (retries !== 0) headers.push({ name: "emq-retries", value: String(retries) })
  const keys = properties.get("KEYS")
  return { timestampMs: nowMs, key: keys === undefined ? undefined : Buffer.from(keys), value: body, headers }
}

export const bornMsOf = (text: string): number => {
  const ms = Number.parseInt(text, 10)
  return Number.isSafeInteger(ms) ? Math.max(0, ms) : 0
}

export const flagOf = (text: string): number => Number(text) | 0

export const retriesOf = (text: string): number => Math.max(0, flagOf(text))

/** Any protocol may have written the record. */
export const fromRecord = ({ headers, key, timestampMs, value = empty }: LogRecord): Message => {
  const properties: Properties = new Map()
  let [bornMs, flag, retries] = [Math.max(0, timestampMs), 0, 0]
  let bornHost: string | undefined
  for (const header of headers) {
    const { name } = header
    const text = header.value?.toString() ?? ""
    if (name === "emq-born") bornMs = bornMsOf(text)
    else if (name === "emq-born-host") bornHost = text
    else if (name === "emq-flag") flag = flagOf(text)
    else if (name === "emq-retries") retries = retriesOf(text)
    else if (name === headerName.messageId) properties.set("UNIQ_KEY", text)
    else if (!name.startsWith("emq-")) properties.set(userHeaderFromStored(name) ?? name, text)
  }
  if (key !== undefined) properties.set("KEYS", key.toString())
  return { body: value, properties, flag, bornMs, bornHost, retries }
}

const hex = (value: number, digits: number) => value.toString(16).toUpperCase().padStart(digits, "0")

/** For a message without an id: the same at each delivery. */
export const idOf = (topicId: number, partition: number, offset: number): string =>
  hex(topicId, 12) + hex(partition, 4) + hex(offset, 16)

export const identified = (message: Message, topicId: number, partition: number, offset: number): Message => {
  if (!message.properties.has("UNIQ_KEY")) message.properties.set("UNIQ_KEY", idOf(topicId, partition, offset))
  return message
}
