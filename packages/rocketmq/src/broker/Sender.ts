/**
 * The way of a sent message, for both protocols: limits, interceptors, then its partition or the held records.
 */
import { waitForRate } from "@effectmq/security/rates/core/waitForRate"
import { randomInt } from "node:crypto"
import type { Consumers } from "../consumers/Consumers.js"
import { type LogRecord, packRecord } from "@effectmq/topics/LogRecord"
import type { Appended, PartitionWriters } from "@effectmq/topics/PartitionWriters"
import { RecordDraft } from "@effectmq/messaging/pipeline/RecordDraft"
import type { PublishRules } from "@effectmq/messaging/topics/core/PublishRules"
import type { Pipeline } from "@effectmq/messaging/pipeline/Pipeline"
import type { Refusal as DraftRefusal } from "@effectmq/messaging/pipeline/Draft"
import { systemTime } from "@effectmq/runtime/clock/Time"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import { type CallOf, placeOf, type RecordOwner } from "@effectmq/schemas/rpc/ConsumerRpcs"
import { agreedNowMs } from "@effectmq/runtime/clock/NodeClock"
import * as Effect from "effect/Effect"
import type { Client } from "./Clients.js"
import { bodyBytesMax, dueMsOf, fromRecord, type Message, toRecord } from "../core/Message.js"
import { replyTopic } from "../core/names.js"
import { Refusal, refusalOf, refuse, sendRefusalOf } from "../core/Refusal.js"

export interface Sending {
  readonly client: Client
  /** The client may write it. */
  readonly topic: Topic
  readonly partition: number
  readonly messages: ReadonlyArray<Message>
  /** Of the bodies that came compressed: the memory budget has only counted the request. */
  readonly unpackedBytes: number
  /** The client expects no answer. */
  readonly isOneWay?: boolean
  /** Who is asked about a transaction. */
  producer(): string
}

export interface Sent {
  /** Of the first message; 0 unless it is in its partition. */
  readonly offset: number
  /** Of a held message. */
  readonly heldId?: number
  readonly isTransaction?: boolean
}

export interface SenderParts {
  readonly writers: PartitionWriters
  readonly consumers: Consumers
  readonly pipeline: Pipeline
  readonly received: { value: number }
  recordRules(): PublishRules
  run(effect: Effect.Effect<void>): void
}

/** An open transaction is rolled back after this. */
const transactionMsMax = 12 * 3600 * 1000
const ratePause = 1 << 2
const kinds = { invalid: "message", denied: "denied", "too-large": "tooLarge", failed: "unavailable" } as const

const refuseDraft = ({ code, reason, summary }: DraftRefusal): never => refuse(kinds[code], reason, summary)

/** On whose rights a delayed message depends until it is due. */
const ownerOf = ({ clientId, login, user }: Client): RecordOwner | undefined => {
  const { external, superuser } = login.subject.principal
  return user === undefined || superuser ? undefined : { user, clientId, external }
}

const checkSize = ({ login }: Client, bodyBytes: number): void => {
  const tooLarge = login.account.sizeRefusal(bodyBytes)
  if (tooLarge !== undefined) refuse("tooLarge", tooLarge)
}

/** A producer must not escape its pause by connecting again, so its first message is refused while the tenant is further behind than this. */
const firstWaitMsMax = 1000

export class Sender {
  /** How many waits for its rate each client has. A client that has never sent has no entry. */
  private readonly waitCounts = new WeakMap<Client, number>()

  constructor(private readonly parts: SenderParts) {}

  /** Throws the `Refusal` that is known at once. Else `done` follows. */
  send(sending: Sending, done: (result: Sent | Refusal) => void): void {
    let takenBytes = sending.unpackedBytes
    if (takenBytes === 0) return this.pass(sending, done)
    const { memory } = sending.client.connection.budget
    if (!memory.take(takenBytes)) refuse("busy", "no memory for the unpacked body")
    const giveMemory = () => {
      memory.give(takenBytes)
      takenBytes = 0
    }
    try {
      this.pass(sending, (result) => {
        giveMemory()
        done(result)
      })
    } catch (error) {
      giveMemory()
      throw error
    }
  }

  private pass(sending: Sending, done: (result: Sent | Refusal) => void): void {
    const { client, messages, partition, topic } = sending
    const nowMs = agreedNowMs()
    let dueMs = 0
    let isTransaction = false
    let sizeBytes = 0
    for (const message of messages) {
      dueMs = Math.max(dueMs, dueMsOf(message, nowMs))
      isTransaction ||= message.properties.get("TRAN_MSG") === "true"
      sizeBytes += message.body.length
    }
    const isHeld = isTransaction || dueMs > nowMs
    if (messages.length === 0) refuse("message", "a batch needs a message")
    if (sizeBytes > bodyBytesMax) refuse("tooLarge", `a message or batch has at most ${bodyBytesMax} bytes`)
    if (isHeld && messages.length > 1) refuse("message", "delayed and transactional messages cannot be sent in a batch")
    if (isTransaction && dueMs > nowMs) refuse("message", "a transactional message cannot be delayed")
    const { account } = client.login
    for (const { body } of messages) checkSize(client, body.length)
    const noRoom = account.storageRefusal(sizeBytes)
    if (noRoom !== undefined) refuse("busy", noRoom)
    this.throttle(client, messages.length, sizeBytes)
    const drafts = this.admit(sending, nowMs, dueMs > nowMs)
    account.received(messages.length, sizeBytes)
    this.parts.received.value += messages.length

    const records: Array<LogRecord> = []
    const diverted: Array<Promise<unknown>> = []
    for (const draft of drafts) {
      if (draft.refusal?.divert === undefined) records.push(draft.result())
      else diverted.push(draft.refusal.divert())
    }
    const store = () => {
      const [first] = records
      if (first === undefined) return done({ offset: 0 })
      if (!isHeld) {
        const appended: Appended = (error, offset) => done(error ? sendRefusalOf(error) : { offset })
        if (sending.isOneWay === true) return this.parts.writers.appendUnawaited(topic, partition, records, appended)
        return this.parts.writers.append(topic, partition, records, appended)
      }
      const held = isTransaction
        ? this.hold(client, topic, partition, first, nowMs + transactionMsMax, { producer: sending.producer(), isNew: true })
        : this.hold(client, topic, partition, first, dueMs, { owner: ownerOf(client), isNew: true })
      this.parts.run(Effect.match(held, { onFailure: done, onSuccess: (heldId) => done({ offset: 0, heldId, isTransaction }) }))
    }
    if (diverted.length === 0) store()
    else Promise.all(diverted).then(store, () => done(new Refusal("unavailable", "a diverted message was not stored")))
  }

  /** Answers the id, which fits where remoting clients keep an offset. */
  hold(
    client: Client,
    topic: Topic,
    partition: number,
    record: LogRecord,
    dueMs: number,
    more: Pick<CallOf<"Hold">, "producer" | "owner" | "isNew"> = {}
  ) {
    const id = randomInt(1, 2 ** 31) * 2 ** 22 + randomInt(2 ** 22)
    const call = {
      ...placeOf(topic, partition),
      id: String(id),
      record: packRecord(record),
      dueMs,
      user: client.user ?? "",
      ...more
    }
    return Effect.mapBoth(this.parts.consumers.Hold(call), { onFailure: sendRefusalOf, onSuccess: () => id })
  }

  /** A check-back and the producer itself may both end it, so only a commit that stores nothing is refused. */
  endTransaction(client: Client, id: string, isCommitted: boolean): Effect.Effect<void, Refusal> {
    const reason = `transaction ${id} is not open: it has expired, was rolled back, or belongs to another user`
    return Effect.flatMap(
      this.resolve(client, id, isCommitted),
      (isDone): Effect.Effect<void, Refusal> =>
        isDone || !isCommitted ? Effect.void : Effect.fail(new Refusal("transaction", reason))
    )
  }

  /** False: it is not held, or another user's. */
  private resolve({ tenant, user = "" }: Client, id: string, isCommitted: boolean): Effect.Effect<boolean, Refusal> {
    if (!/^\d{1,19}$/.test(id)) refuse("transaction", `invalid transaction id or recall handle "${id}"`)
    return Effect.mapError(this.parts.consumers.Resolve({ tenant, id, user, isCommitted }), refusalOf)
  }

  /** Answers the message's id. */
  recall(client: Client, handle: string): Effect.Effect<string, Refusal> {
    const [id = "", ...messageId] = handle.split(" ")
    return Effect.flatMap(this.resolve(client, id, false), (wasHeld) =>
      wasHeld ? Effect.succeed(messageId.join(" ")) : Effect.fail(new Refusal("notHeld", "the message is not waiting any more"))
    )
  }

  /** A reply passes limits and interceptors as a message to the reply topic. undefined: an interceptor has diverted it. */
  admitReply(client: Client, requestTopic: Topic, message: Message): Effect.Effect<Message | undefined, Refusal> {
    if (message.body.length > bodyBytesMax) refuse("tooLarge", `a message has at most ${bodyBytesMax} bytes`)
    checkSize(client, message.body.length)
    this.throttle(client, 1, message.body.length)
    const { mqttFilter: _, ...unbound } = requestTopic
    const topic: Topic = { ...unbound, name: replyTopic, cleanup: "delete" }
    const [draft] = this.admit({ client, messages: [message], topic }, agreedNowMs(), false) as [RecordDraft]
    this.parts.received.value++
    client.login.account.received(1, message.body.length)
    const divert = draft.refusal?.divert
    if (divert === undefined) return Effect.succeed(fromRecord(draft.result()))
    const notStored = () => new Refusal("unavailable", "a diverted message was not stored")
    return Effect.as(Effect.tryPromise({ try: divert, catch: notStored }), undefined)
  }

  /** To interceptors a stored topic is Kafka's, as it is for the outputs of rules. */
  private admit(
    { client, messages, topic }: Pick<Sending, "client" | "messages" | "topic">,
    nowMs: number,
    isDelayed: boolean
  ): ReadonlyArray<RecordDraft> {
    const { pipeline, recordRules } = this.parts
    const { clientId, permissions, tenant, user } = client
    const mayPublish = (mqttTopic: string) => recordRules().judge(mqttTopic, { permissions }).refusal === undefined
    const drafts = messages.map((message) => new RecordDraft(topic, toRecord(message, nowMs, client.host), mayPublish))
    for (const draft of drafts) {
      const refusal = draft.check()
      if (refusal !== undefined) refuseDraft(refusal)
    }
    if (!pipeline.isActive) return drafts
    const cause = isDelayed ? "delayed" : "publish"
    const source = {
      tenant,
      protocol: "kafka",
      clientProtocol: "rocketmq",
      cause,
      destination: topic.name,
      clientId,
      user
    } as const
    const refusal = pipeline.intercept(source, drafts)
    return refusal === undefined || refusal.divert !== undefined ? drafts : refuseDraft(refusal)
  }

  private throttle(client: Client, count: number, sizeBytes: number): void {
    const { connection, login } = client
    const { account, rate } = login
    if (rate === undefined || rate.unlimited) return
    const [nowMs, waitCount] = [systemTime.nowMs(), this.waitCounts.get(client)]
    if (waitCount === undefined && account.rate.take(nowMs, 0, 0) > firstWaitMsMax) {
      account.counts.refusedPublishes += count
      refuse("busy", "the tenant is over its rate of publishes")
    }
    const waitMs = rate.take(nowMs, count, sizeBytes)
    this.waitCounts.set(client, (waitCount ?? 0) + (waitMs > 0 ? 1 : 0))
    if (waitMs === 0) return
    account.counts.throttledPublishes += count
    connection.pause(ratePause)
    waitForRate({ rate, time: systemTime, waitMs, isOver: () => client.isClosed }, () => {
      const left = (this.waitCounts.get(client) ?? 1) - 1
      this.waitCounts.set(client, left)
      if (left === 0) connection.resume(ratePause)
    })
  }
}

export const recallHandleOf = ({ heldId, isTransaction }: Sent, { properties }: Message): string | undefined =>
  heldId === undefined || isTransaction === true ? undefined : `${heldId} ${properties.get("UNIQ_KEY") ?? ""}`
