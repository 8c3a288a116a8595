/**
 * Records that wait outside their partition, in a `Delayed` of their own: until they are due, or until their producer resolves them.
 *
 * Invariants
 * - A record is removed here only after its partition has it. After a crash or a failover between the two it is sent again,
 *   and the partition recognises it by its source id.
 * - In a cluster, a due record is appended only after a proof of ownership that began after the record was due. A former owner would
 *   otherwise append the records that the new owner has delivered or recalled.
 */
import { crc32c } from "@effectmq/bytes/Crc32c"
import { type Ownership, requireOwnership, soleOwnership } from "@effectmq/cluster/ownership/Ownership"
import { sourceIdOf } from "@effectmq/eventsource/deduplication/SourceId"
import { topicWithId } from "@effectmq/metadata/core/image/Image"
import type { MetadataService } from "@effectmq/metadata/Metadata"
import { awaitCallback } from "@effectmq/runtime/scheduler/awaitCallback"
import { parseChecked } from "@effectmq/schemas/json/CheckedJson"
import type { KeyName } from "@effectmq/schemas/config/Settings"
import { FairQueue } from "@effectmq/runtime/scheduler/FairQueue"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import {
  type AnswerOf,
  type CallOf,
  ConsumerRefused,
  type RecordOwner,
  refused,
  unavailable
} from "@effectmq/schemas/rpc/ConsumerRpcs"
import { HeldTarget } from "@effectmq/schemas/state/DelayedState"
import { visitInSteps } from "@effectmq/runtime/scheduler/inSteps"
import { type AuthorizerService, deniesTopic } from "@effectmq/security/Authorizer"
import { isStillAllowed } from "@effectmq/security/login/isStillAllowed"
import type { Shard } from "@effectmq/storage/Shard"
import type { StorageError } from "@effectmq/storage/StorageError"
import { definiteError } from "@effectmq/storage/WriteOutcome"
import { reserveReached } from "@effectmq/storage/shards/withinReserve"
import { type LogRecord, unpackRecord } from "@effectmq/topics/LogRecord"
import type { PartitionWriters } from "@effectmq/topics/PartitionWriters"
import type { Allowance } from "@effectmq/runtime/memory/Allowance"
import { type Budget, MemoryBudget } from "@effectmq/runtime/memory/MemoryBudget"
import * as Effect from "effect/Effect"
import * as Latch from "effect/Latch"
import { Delayed, type DelayedEntry, delayedPrefix } from "./Delayed.js"
import { blockedByAcl, blockedLine } from "./Blocked.js"
import { dueAllowanceOf } from "./dueAllowanceOf.js"
import { Message } from "../messages/Message.js"
import type { Acknowledger } from "../routing/Publish.js"
import { systemTime } from "@effectmq/runtime/clock/Time"
import type { PublishRules } from "../topics/core/PublishRules.js"
import { streamTopicOf } from "../topics/core/StreamTopic.js"
import { streamKeyOf } from "../bound/StreamRecord.js"
import { mayWriteTopic } from "../topics/TopicRights.js"

export interface HeldRules {
  /** Whether the user who sent a delayed record may still write it. Absent: yes. */
  mayWrite?(topic: Topic, owner: RecordOwner, record: LogRecord): boolean
  /** Limits the memory that it takes to keep the records. */
  heldBytesMax(): number
  /** Absent: 1,000,000. */
  heldCountMax?(): number
  /** The settings of those two limits. A refusal names the one that is reached. */
  readonly heldSettings?: { readonly bytesMax: KeyName; readonly countMax: KeyName }
  /** When a producer is first asked about a held record, and how often afterwards. */
  checkTimes(): { readonly afterMs: number; readonly intervalMs: number }
}

export interface HeldPorts {
  readonly rules: Omit<HeldRules, "checkTimes"> & Partial<HeldRules>
  readonly metadata: MetadataService
  readonly writers: PartitionWriters
  /** Absent on a node without a cluster. */
  readonly ownership?: Ownership | undefined
  /** Until the shard group leaves. */
  run(effect: Effect.Effect<unknown>): void
}

/** Checks the rights of a record's owner when the record is due. As for a new record, the rewritten MQTT topic decides. */
export const mayWriteHeld =
  (authorizer: AuthorizerService, recordRules: () => PublishRules): NonNullable<HeldRules["mayWrite"]> =>
  (topic, owner, { key }) => {
    const { mqttFilter, name, tenant } = topic
    const mqttTopic = mqttFilter === undefined ? undefined : streamTopicOf(mqttFilter, name, streamKeyOf({ key }))
    return isStillAllowed(
      authorizer,
      { ...owner, tenant, user: owner.user },
      {
        isAllowed: (permissions) =>
          mayWriteTopic(permissions, topic) &&
          (mqttTopic === undefined || recordRules().judge(mqttTopic, { permissions }).refusal === undefined),
        isDenied: (permissions) => deniesTopic(permissions, "publish", mqttTopic ?? name)
      }
    )
  }

const defaultCountMax = 1_000_000
const committedMin = 10_000
/** Far fewer than a partition remembers, so that it recognises all those whose removal a crash loses. */
const appendingMax = 10_000
/** The fiber, the batch and the call of a commit take about this much, however small its message is. */
const commitBytesMin = 8000
const answerBytesMax = 2 * 1024 * 1024

const limitsOf = ({ rules }: HeldPorts, { of }: Budget) => ({
  countMax: rules.heldCountMax?.() ?? defaultCountMax,
  bytesMax: of.heldRecords.capped(rules.heldBytesMax())
})

/** The records of one batch have the same target. */
let latestTarget: { readonly text: string; readonly target: HeldTarget } | undefined

/** The target is stored in place of the delayed message's topic. The payload is the packed record. */
const targetOf = ({ topic: text }: Message): HeldTarget => {
  if (latestTarget?.text !== text) latestTarget = { text, target: parseChecked(HeldTarget, text) }
  return latestTarget.target
}

const sourceIdOfHeld = ({ origin = "", payload }: Message) => sourceIdOf("held", origin, crc32c(payload))
const stamped = (record: LogRecord): LogRecord => ({ ...record, timestampMs: systemTime.nowMs() })
const tryAgain = ({ message }: { readonly message: string }): StorageError => definiteError({ reason: "io", message })

interface DueRecord {
  readonly message: Message
  readonly acknowledger: Acknowledger
}

export class HeldRecords {
  /** Of those that have a producer, by id. */
  private readonly checks = new Map<string, { readonly producer: string; atMs: number }>()
  /** Ids of those that are being appended. */
  private readonly leaving = new Set<string>()
  /** Each opens when the commit or rollback of its record has ended, with or without success. */
  private readonly resolutionsById = new Map<string, Latch.Latch>()
  /** Records that are due, and whose appends have not begun. `Delayed` limits their memory. */
  private readonly due: Array<DueRecord> = []
  private willAppendDue = false
  private appendingCount = 0
  private isStopped = false
  /** A commit is a short request that makes the node copy a whole record, so a burst of commits takes turns. */
  private readonly commits = new FairQueue({ runningMax: () => (this.committing.isFull ? 0 : Number.POSITIVE_INFINITY) })
  private readonly committing: Allowance
  /** The latest commits as `id user`, in two generations, to tell a repeated commit from one that stores nothing. */
  private committed = new Set<string>()
  private committedBefore = new Set<string>()

  private constructor(
    private readonly tenant: string,
    readonly delayed: Delayed,
    private readonly ports: HeldPorts,
    private readonly budget: Budget
  ) {
    this.committing = dueAllowanceOf(budget)
  }

  /** Until the scope closes. */
  static open(tenant: string, shard: Shard, ports: HeldPorts) {
    return Effect.gen(function* () {
      const budget = yield* MemoryBudget
      const delayed = yield* Delayed.open(shard, systemTime, limitsOf(ports, budget), targetOf)
      const held = new HeldRecords(tenant, delayed, ports, budget)
      yield* visitInSteps("messaging.held-records", delayed.entries(), ({ id, message, scheduling }) =>
        held.expect(id, targetOf(message), scheduling?.receivedAtMs ?? 0)
      )
      delayed.onBlocked = ({ message, scheduling }, cause) => {
        const fields = { tenant, topic: targetOf(message).topic, user: scheduling?.user, cause }
        ports.run(Effect.annotateLogs(Effect.logWarning(blockedLine), fields))
      }
      delayed.start((message, acknowledger) => held.fire(message, acknowledger), new Set())
      yield* Effect.addFinalizer(() =>
        Effect.sync(() => {
          held.isStopped = true
          delayed.stop()
          delayed.flush()
        })
      )
      return held
    })
  }

  hold(call: CallOf<"Hold">): Effect.Effect<void, ConsumerRefused> {
    return this.holdAll([call])
  }

  /** There must be at least one call. It fails at the first refusal, and the records before that one may stay. */
  holdAll(calls: ReadonlyArray<CallOf<"Hold">>): Effect.Effect<void, ConsumerRefused> {
    return awaitCallback((resume) => {
      let [openCount, hasFailed] = [calls.length, false]
      const done = (refusal?: ConsumerRefused) => {
        if (hasFailed) return
        hasFailed = refusal !== undefined
        if (refusal !== undefined) resume(Effect.fail(refusal))
        else if (--openCount === 0) resume(Effect.void)
      }
      this.delayed.limits = limitsOf(this.ports, this.budget)
      for (let at = 0; at < calls.length && !hasFailed; at++) this.schedule(calls[at], done)
    })
  }

  private schedule(call: CallOf<"Hold">, done: (refusal?: ConsumerRefused) => void): void {
    const { dueMs, id, owner, partition, producer, record, topic, topicId, user } = call
    if (call.isNew === true && this.delayed.isAtReserve) return done(unavailable(reserveReached))
    const target: HeldTarget = { topic, topicId, partition, producer, owner }
    const bytes = Buffer.from(record.buffer, record.byteOffset, record.length)
    const nowMs = systemTime.nowMs()
    const message = new Message(JSON.stringify(target), bytes, 0, bytes.length, 1, false, undefined, nowMs, 0, "", id)
    const acknowledged: Acknowledger["acknowledged"] = (_, error) => {
      if (error?.reason === "too-large")
        return done(new ConsumerRefused({ reason: "full", message: error.message, isTooLarge: true }))
      if (error !== undefined) return done(unavailable(error))
      this.expect(delayedPrefix + id, target, nowMs)
      done()
    }
    if (this.delayed.schedule(message, dueMs, { acknowledged }, 0, user) === undefined) {
      const limit = this.delayed.count >= this.delayed.limits.countMax ? "countMax" : "bytesMax"
      const setting = this.ports.rules.heldSettings?.[limit]
      done(refused("full", `too many messages are waiting${setting === undefined ? "" : `: see ${setting}`}`))
    }
  }

  /** A producer that has reconnected may repeat a commit that is still under way. It gets its answer once that has ended. */
  resolve(call: CallOf<"Resolve">): Effect.Effect<boolean, ConsumerRefused> {
    const { id, isCommitted, user } = call
    return Effect.uninterruptibleMask((restore) => {
      const entry = this.delayed.get(delayedPrefix + id)
      const key = `${id} ${user}`
      if (entry === undefined) return Effect.succeed(isCommitted && (this.committed.has(key) || this.committedBefore.has(key)))
      if ((entry.scheduling?.user ?? "") !== user) return Effect.succeed(false)
      const earlier = this.resolutionsById.get(entry.id)
      if (earlier !== undefined) return restore(Effect.andThen(earlier.await, this.resolve(call)))
      if (this.leaving.has(entry.id)) return Effect.fail(refused("elsewhere", "the message is being delivered"))
      if (isCommitted && !this.checks.has(entry.id)) return Effect.succeed(false)
      const commit = Effect.map(this.commit(entry.message), () => this.noteCommit(key))
      const resolved = Effect.andThen(isCommitted ? commit : Effect.void, this.remove(entry))
      const resolution = Latch.makeUnsafe()
      this.resolutionsById.set(entry.id, resolution)
      const end = Effect.sync(() => {
        this.resolutionsById.delete(entry.id)
        resolution.openUnsafe()
      })
      return Effect.as(Effect.ensuring(this.leave(entry.id, resolved), end), true)
    })
  }

  unresolved(producers: ReadonlySet<string>): AnswerOf<"Unresolved"> {
    const nowMs = systemTime.nowMs()
    const found: Array<AnswerOf<"Unresolved">[number]> = []
    let sizeBytes = 0
    for (const [id, check] of this.checks) {
      if (check.atMs > nowMs || !producers.has(check.producer) || this.leaving.has(id)) continue
      const message = this.delayed.get(id)?.message
      if (message === undefined) continue
      check.atMs = nowMs + (this.ports.rules.checkTimes?.().intervalMs ?? 0)
      const { partition, topic, topicId } = targetOf(message)
      // A later topic or tenant of the same name is somebody else's.
      if (topicWithId(this.ports.metadata.image(), this.tenant, topic, topicId) === undefined) continue
      found.push({ id: id.slice(delayedPrefix.length), producer: check.producer, topic, partition, record: message.payload })
      sizeBytes += message.sizeBytes
      if (sizeBytes > answerBytesMax) break
    }
    return found
  }

  private commit(message: Message): Effect.Effect<void, ConsumerRefused> {
    const bytes = Math.max(message.sizeBytes, commitBytesMin)
    // The bytes count as soon as the turn is given, because the queue then asks whether the next commit may start too.
    const turn = awaitCallback<() => void>((resume) => {
      const leave: () => void = this.commits.enter({ tenant: this.tenant }, () => {
        this.committing.take(bytes)
        resume(Effect.succeed(() => leave()))
      })
    })
    const end = (leave: () => void) =>
      Effect.sync(() => {
        this.committing.release(bytes)
        leave()
      })
    const denial = refused("unavailable", "the ACL forbids the topic to the sender of the message, so its transaction stays open")
    const commit = Effect.flatMap(this.append(message), (isAllowed) => (isAllowed ? Effect.void : Effect.fail(denial)))
    return Effect.acquireUseRelease(turn, () => commit, end)
  }

  private noteCommit(key: string): void {
    if (this.committed.add(key).size < committedMin) return
    this.committedBefore = this.committed
    this.committed = new Set()
  }

  private expect(id: string, { producer }: HeldTarget, receivedAtMs: number): void {
    if (producer !== undefined)
      this.checks.set(id, { producer, atMs: receivedAtMs + (this.ports.rules.checkTimes?.().afterMs ?? 0) })
  }

  private leave<A, E>(id: string, effect: Effect.Effect<A, E>): Effect.Effect<A, E> {
    this.leaving.add(id)
    return Effect.ensuring(
      effect,
      Effect.sync(() => this.leaving.delete(id))
    )
  }

  private remove({ id }: DelayedEntry): Effect.Effect<void, ConsumerRefused> {
    return awaitCallback((resume) => {
      this.checks.delete(id)
      const done = (error: StorageError | undefined) =>
        resume(error === undefined ? Effect.void : Effect.fail(unavailable(error)))
      if (!this.delayed.cancel(id, done)) done(undefined)
    })
  }

  private fire(message: Message, acknowledger: Acknowledger): void {
    const id = message.origin ?? ""
    if (this.leaving.has(id)) return acknowledger.acknowledged(0, tryAgain({ message: "it is being resolved" }), 0, -1, -1)
    if (!this.checks.delete(id)) {
      this.leaving.add(id)
      this.due.push({ message, acknowledger })
      return this.appendDueSoon()
    }
    const line = Effect.logWarning("a transactional message is rolled back: no producer has resolved it")
    this.ports.run(Effect.annotateLogs(line, { tenant: this.tenant, topic: targetOf(message).topic }))
    acknowledger.acknowledged(0, undefined, 0, -1, -1)
  }

  private appendDueSoon(): void {
    if (this.willAppendDue || this.due.length === 0) return
    this.willAppendDue = true
    systemTime.afterTick(this.appendDue)
  }

  /** The records that have fallen due together share one proof of ownership, and one fiber. */
  private readonly appendDue = (): void => {
    this.willAppendDue = false
    const records = this.due.splice(0, appendingMax - this.appendingCount)
    if (this.isStopped || records.length === 0) return
    this.appendingCount += records.length
    const onFailure = (refusal: ConsumerRefused) => {
      for (const record of records) this.endAppend(record, tryAgain(refusal))
    }
    const onSuccess = () => {
      for (const record of records) this.beginAppend(record)
    }
    this.ports.run(Effect.match(this.confirmOwnership(), { onFailure, onSuccess }))
  }

  private beginAppend(due: DueRecord): void {
    const { message } = due
    const { owner, partition, topic: name, topicId } = targetOf(message)
    const topic = topicWithId(this.ports.metadata.image(), this.tenant, name, topicId)
    const record = unpackRecord(message.payload)
    if (topic !== undefined && !this.isDenied(topic, owner, record)) {
      const done = (error: StorageError | undefined) => this.endAppend(due, error && tryAgain(unavailable(error)))
      return this.ports.writers.append(topic, partition, [stamped(record)], done, sourceIdOfHeld(message))
    }
    // Only a record that seems to have no destination may have to wait for newer metadata.
    const onFailure = (refusal: ConsumerRefused) => this.endAppend(due, tryAgain(refusal))
    const onSuccess = (isAllowed: boolean) => this.endAppend(due, isAllowed ? undefined : blockedByAcl)
    this.ports.run(Effect.match(this.append(message), { onFailure, onSuccess }))
  }

  private endAppend({ acknowledger, message }: DueRecord, error: StorageError | undefined): void {
    this.appendingCount--
    this.leaving.delete(message.origin ?? "")
    if (this.isStopped) return
    acknowledger.acknowledged(0, error, 0, -1, -1)
    this.appendDueSoon()
  }

  private isDenied(topic: Topic, owner: RecordOwner | undefined, record: LogRecord): boolean {
    return owner !== undefined && this.ports.rules.mayWrite?.(topic, owner, record) === false
  }

  private confirmOwnership(): Effect.Effect<void, ConsumerRefused> {
    return Effect.mapError(requireOwnership(this.ports.ownership ?? soleOwnership, "confirmed"), unavailable)
  }

  /** Returns false if the ACL forbids the topic to the record's owner. The record of a deleted topic goes with its topic. */
  private append(message: Message): Effect.Effect<boolean, ConsumerRefused> {
    return Effect.gen({ self: this }, function* () {
      const { metadata, writers } = this.ports
      const { owner, partition, topic: name, topicId } = targetOf(message)
      const record = unpackRecord(message.payload)
      let topic = topicWithId(metadata.image(), this.tenant, name, topicId)
      if (topic === undefined || this.isDenied(topic, owner, record)) {
        if (topic !== undefined && this.delayed.blockedBy(message.origin ?? "") !== undefined) return false
        // Old metadata would make a new topic look deleted, and a new user or right look revoked.
        topic = topicWithId(yield* metadata.sync, this.tenant, name, topicId)
        if (topic === undefined) return true
        if (this.isDenied(topic, owner, record)) return false
      }
      yield* writers.appendOne(topic, partition, stamped(record), sourceIdOfHeld(message))
      return true
    }).pipe(Effect.mapError(unavailable))
  }
}
