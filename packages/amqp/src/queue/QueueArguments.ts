/**
 * Arguments and policies of queues: which there are, for which type, and what they make a queue do. A policy's keys are the names without
 * `x-`. Where both say a number the lower counts; otherwise the argument does, save for the overflow of quorum queues.
 *
 * An argument of another type of queue and a wrong value are refused; one that nobody knows is kept and ignored.
 */
import type { QueueDeclaration } from "@effectmq/queues/Queue"
import type { Overflow, QueueKind, QueueSettings } from "@effectmq/queues/QueueSettings"
import { EngineName } from "@effectmq/schemas/Ids"
import { rabbitProfile } from "@effectmq/schemas/RabbitProfile"
import * as Schema from "effect/Schema"
import { emptyTable, type Field, type FieldTable } from "../codec/FieldTable.js"
import { AmqpError } from "../codec/ReplyCode.js"
import { isSharedTable } from "../codec/storedTables.js"

/** Ten years: the longest time that RabbitMQ takes. */
const durationMsMax = 315_360_000_000
const quorumPriorityMax = 31

interface Reader {
  /** undefined: the value is wrong. */
  (field: Field): string | number | boolean | undefined
  /** What it takes, in words. */
  readonly wants: string
}

const reader = (wants: string, read: (field: Field) => ReturnType<Reader>): Reader => Object.assign(read, { wants })

const whole = (min: number, max = Number.MAX_SAFE_INTEGER): Reader =>
  reader(`a whole number from ${min}${max === Number.MAX_SAFE_INTEGER ? "" : ` to ${max}`}`, ({ type, value }) =>
    "bBsuIilL".includes(type) && typeof value === "number" && value >= min && value <= max ? value : undefined
  )
const words = reader("text", ({ type, value }) => (type === "S" ? (value as string) : undefined))
const oneOf = (...values: ReadonlyArray<string>): Reader =>
  reader(`one of ${values.join(", ")}`, (field) => values.find((value) => value === words(field)))
const truth = reader("true or false", ({ type, value }) => (type === "t" ? (value as boolean) : undefined))

/** Without `x-`, as policies name it. */
export const engineArgument = "effectmq-engine"
const isEngineName = Schema.is(EngineName)
const engineName = reader("the name of a storage engine", (field) => (isEngineName(words(field)) ? words(field) : undefined))

const ageUnitMs = { Y: 365 * 86_400_000, M: 30 * 86_400_000, D: 86_400_000, h: 3_600_000, m: 60_000, s: 1000 } as const

const age = reader("a number from 1 and one of the units Y, M, D, h, m, s, such as 7D", (field) => {
  const parts = /^(\d{1,9})([YMDhms])$/.exec(String(words(field)))
  return parts === null ? undefined : Number(parts[1]) * ageUnitMs[parts[2] as keyof typeof ageUnitMs]
})

interface Argument {
  readonly kinds: ReadonlyArray<QueueKind>
  readonly read: Reader
}

const all: ReadonlyArray<QueueKind> = ["classic", "quorum", "stream"]
const queues: ReadonlyArray<QueueKind> = ["classic", "quorum"]
const overflows = ["drop-head", "reject-publish", "reject-publish-dlx"]

const argumentByKey: Readonly<Record<string, Argument>> = {
  "queue-type": { kinds: all, read: oneOf("classic", "quorum", "stream") },
  "message-ttl": { kinds: queues, read: whole(0, durationMsMax) },
  expires: { kinds: queues, read: whole(1, durationMsMax) },
  "max-length": { kinds: queues, read: whole(0) },
  "max-length-bytes": { kinds: all, read: whole(0) },
  overflow: { kinds: queues, read: oneOf(...overflows) },
  "dead-letter-exchange": { kinds: queues, read: words },
  "dead-letter-routing-key": { kinds: queues, read: words },
  "dead-letter-strategy": { kinds: ["quorum"], read: oneOf("at-most-once", "at-least-once") },
  "max-priority": { kinds: queues, read: whole(0, 255) },
  "single-active-consumer": { kinds: queues, read: truth },
  "delivery-limit": { kinds: ["quorum"], read: whole(-1) },
  // Clients of RabbitMQ 3.12 and later give it to classic queues too. There it counts only if the broker has a consumer timeout.
  "consumer-timeout": { kinds: queues, read: whole(0) },
  "delayed-retry-type": { kinds: ["quorum"], read: oneOf("disabled", "all", "failed", "returned") },
  "delayed-retry-min": { kinds: ["quorum"], read: whole(1, durationMsMax) },
  "delayed-retry-max": { kinds: ["quorum"], read: whole(1, durationMsMax) },
  "max-age": { kinds: ["stream"], read: age },
  "stream-max-segment-size-bytes": { kinds: ["stream"], read: whole(1) },
  "stream-filter-size-bytes": { kinds: ["stream"], read: whole(16, 255) },
  "queue-leader-locator": { kinds: all, read: words },
  "quorum-initial-group-size": { kinds: ["quorum"], read: whole(1) },
  "initial-cluster-size": { kinds: ["stream"], read: whole(1) },
  "effectmq-recover": { kinds: queues, read: truth },
  [engineArgument]: { kinds: all, read: engineName }
}

const fixedAtDeclaration = ["queue-type", "max-priority", "single-active-consumer"]

/** Why a new policy cannot say this of queues; undefined where it can. */
export const queuePolicyProblem = (key: string, field: Field): string | undefined => {
  const read = Object.hasOwn(argumentByKey, key) ? argumentByKey[key]?.read : undefined
  if (read === undefined) return `${key} is not a key of policies${key.startsWith("x-") ? ": they are written without x-" : ""}`
  if (fixedAtDeclaration.includes(key)) return `a policy cannot set ${key}: declare the queue with x-${key}`
  const value = read(field)
  if (value !== undefined && (read !== age || value !== 0)) return undefined
  return `${key} must be ${read.wants}${field.type === "S" ? `, not the text '${field.value}'` : ""}`
}

/** Of two limits. -1 is no limit. */
export const stricter = (left: number, right: number): number =>
  left < 0 || right < 0 ? Math.max(left, right) : Math.min(left, right)

export interface QueueArgumentsOf {
  readonly name: string
  readonly durable: boolean
  readonly autoDelete: boolean
  readonly arguments: FieldTable
}

type Values = ReadonlyMap<string, string | number | boolean>

const refuse = (what: string): never => {
  throw new AmqpError("preconditionFailed", what)
}

const readArguments = (name: string, kind: QueueKind, fields: FieldTable): Values => {
  const values = new Map<string, string | number | boolean>()
  for (const [argument, field] of fields) {
    const key = argument.startsWith("x-") ? argument.slice(2) : ""
    const known = Object.hasOwn(argumentByKey, key) ? argumentByKey[key] : undefined
    if (known === undefined) continue
    if (!known.kinds.includes(kind)) refuse(`invalid arg '${argument}' for queue '${name}' of queue type ${kind}`)
    const value = known.read(field)
    if (value === undefined) {
      refuse(`invalid arg '${argument}' for queue '${name}': ${String(field.value)} of type '${field.type}'`)
    } else values.set(key, value)
  }
  return values
}

/** What does not fit the type has no effect. Nor has what is wrong: earlier releases stored such policies. */
const readPolicy = (kind: QueueKind, fields: FieldTable): Values => {
  const values = new Map<string, string | number | boolean>()
  for (const [key, field] of fields) {
    const known = Object.hasOwn(argumentByKey, key) ? argumentByKey[key] : undefined
    const value = known?.kinds.includes(kind) === true ? known.read(field) : undefined
    if (value !== undefined) values.set(key, value)
  }
  return values
}

const kindOf = (name: string, fields: FieldTable): QueueKind => {
  const field = fields.get("x-queue-type")
  if (field === undefined || field.type === "V") return "classic"
  const kind = argumentByKey["queue-type"]?.read(field)
  return (kind as QueueKind | undefined) ?? refuse(`invalid arg 'x-queue-type' for queue '${name}': ${String(field.value)}`)
}

const consumerTimeoutOf = (kind: QueueKind, ownMs: number | undefined, brokerMs: number | undefined): number | undefined => {
  if (kind === "stream" || (kind === "classic" && brokerMs === undefined)) return undefined
  return ownMs ?? (brokerMs === 0 ? undefined : (brokerMs ?? rabbitProfile.consumerTimeoutMs))
}

const settingsOf = (kind: QueueKind, values: Values, policy: Values, brokerTimeoutMs: number | undefined): QueueSettings => {
  const number = (key: string): number | undefined => {
    const said = [values.get(key), policy.get(key)].filter((value) => typeof value === "number")
    return said.length === 0 ? undefined : said.reduce(stricter)
  }
  const word = (key: string): string | undefined => (values.get(key) ?? policy.get(key)) as string | undefined
  const isQuorum = kind === "quorum"
  const overflow = (isQuorum ? (policy.get("overflow") ?? values.get("overflow")) : word("overflow")) as Overflow | undefined
  const deliveryLimit = number("delivery-limit") ?? rabbitProfile.deliveryLimit
  const retryAfter = word("delayed-retry-type") as "disabled" | "all" | "failed" | "returned" | undefined
  const retryMinMs = number("delayed-retry-min")
  return {
    messageTtlMs: number("message-ttl"),
    expiresMs: number("expires"),
    lengthMax: number("max-length"),
    lengthBytesMax: number("max-length-bytes"),
    overflow: overflow ?? "drop-head",
    deadLetterExchange: word("dead-letter-exchange"),
    deadLetterRoutingKey: word("dead-letter-routing-key"),
    // Only what refuses new messages can keep the old ones until they have arrived.
    deadLetterAtLeastOnce: word("dead-letter-strategy") === "at-least-once" && overflow === "reject-publish",
    priorityMax: isQuorum ? quorumPriorityMax : Number(values.get("max-priority") ?? 0),
    singleActiveConsumer: values.get("single-active-consumer") === true,
    deliveryLimit: isQuorum && deliveryLimit !== -1 ? deliveryLimit : undefined,
    retryDelay:
      retryAfter === undefined || retryAfter === "disabled" || retryMinMs === undefined
        ? undefined
        : { after: retryAfter, minMs: retryMinMs, maxMs: number("delayed-retry-max") ?? durationMsMax },
    consumerTimeoutMs: consumerTimeoutOf(kind, number("consumer-timeout"), brokerTimeoutMs),
    ageMaxMs: number("max-age"),
    segmentBytes: number("stream-max-segment-size-bytes"),
    recoversLeftovers: (values.get("effectmq-recover") ?? policy.get("effectmq-recover")) as boolean | undefined,
    engine: word(engineArgument)
  }
}

/** Queues that share their arguments and their policy share their settings too. */
const settingsByArguments = new WeakMap<
  FieldTable,
  WeakMap<FieldTable, { readonly settings: QueueSettings; readonly brokerTimeoutMs: number | undefined }>
>()

/** How a queue with these arguments behaves under a policy and the broker's consumer timeout. @throws AmqpError 406 where they make no sense */
export const declarationOf = (
  queue: QueueArgumentsOf,
  policy: FieldTable = emptyTable,
  brokerTimeoutMs?: number
): QueueDeclaration => {
  const { name, durable, autoDelete } = queue
  const kind = kindOf(name, queue.arguments)
  if (kind !== "classic") {
    if (!durable) refuse(`invalid property 'non-durable' for queue '${name}'`)
    if (autoDelete) refuse(`invalid property 'auto-delete' for queue '${name}'`)
  }
  const known = settingsByArguments.get(queue.arguments)?.get(policy)
  if (known !== undefined && known.brokerTimeoutMs === brokerTimeoutMs)
    return { name, kind, durable, autoDelete, settings: known.settings }
  const values = readArguments(name, kind, queue.arguments)
  if (values.has("dead-letter-routing-key") && !values.has("dead-letter-exchange")) {
    refuse(`invalid arg 'x-dead-letter-routing-key' for queue '${name}': there is no x-dead-letter-exchange`)
  }
  if (kind === "quorum" && values.get("overflow") === "reject-publish-dlx") {
    refuse(`invalid arg 'x-overflow' with value 'reject-publish-dlx' for queue '${name}'`)
  }
  const settings = settingsOf(kind, values, readPolicy(kind, policy), brokerTimeoutMs)
  if (isSharedTable(queue.arguments)) {
    const byPolicy = settingsByArguments.get(queue.arguments) ?? new WeakMap()
    settingsByArguments.set(queue.arguments, byPolicy.set(policy, { settings, brokerTimeoutMs }))
  }
  return { name, kind, durable, autoDelete, settings }
}
