/**
 * One consumer group in one topic, whose members compete for single records: reads the partitions for them, and keeps their `Leases`.
 *
 * Invariants
 * - Nothing is given out before the group's first offset is durable, and no record is confirmed as settled before that is.
 * - A record that is given up is settled only once its dead letter is stored.
 * - Leases follow a planned move. After a failover all that is not settled is given out again, with the deliveries that had failed.
 */
import { awaitCallback } from "@effectmq/runtime/scheduler/awaitCallback"
import { type DeliveredRun, Leases } from "@effectmq/queues/core/Leases"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import {
  type CallOf,
  type ConsumerRefused,
  placeOf,
  type Receipt,
  refused,
  unavailable
} from "@effectmq/schemas/rpc/ConsumerRpcs"
import type { CarriedLeases } from "@effectmq/schemas/rpc/Handover"
import type { Budget } from "@effectmq/runtime/memory/MemoryBudget"
import { noteCopied } from "@effectmq/runtime/memory/allocations"
import * as Effect from "effect/Effect"
import { noRoom } from "./noRoom.js"

import { systemTime } from "@effectmq/runtime/clock/Time"
import { type ConsumerPorts, endsOnly } from "./ConsumerPorts.js"
import { deadLetterIdOf } from "./deadLetterIdOf.js"
import { type Cursor, type Cursors, moveCursor } from "./Cursors.js"
import { filterTurn, type LogRecord, packRecord, recordAt, visitRecords } from "@effectmq/topics/LogRecord"
import { inTurns } from "@effectmq/runtime/scheduler/FairQueue"

export interface Delivery {
  readonly receipt: Receipt
  readonly record: Uint8Array
}

/** What one turn of a `receive` has found. */
interface Harvest {
  readonly deliveries: Array<Delivery>
  sizeBytes: number
  /** Records were passed over: there may be more behind them. */
  hasMoved: boolean
  readonly mayFilterOn: (record: LogRecord) => boolean
  /** It has enough records, or the filter has had its turn. */
  isOver: boolean
  failure: ConsumerRefused | undefined
}

/** Each call whose client stops reading holds an answer, so a small node gives shorter ones. */
const answerBytesMaxNow = ({ of }: Budget): number => of.pullAnswer.capped(2 * 1024 * 1024)
const readBytesMax = 256 * 1024
/** About what an unsettled record takes in `Leases`. */
export const leaseBytes = 256
/** However many records others leave unsettled, a group may have so many in each partition. */
export const outstandingMin = 32
const watchMs = 10_000
const againMs = 500
const deadLetterMsMax = 30_000
const moved = refused("elsewhere", "the group has moved")
const uptimeMs = () => performance.now()

export class SharedReader {
  private readonly inTurn = inTurns(1)
  /** By partition, the offset at which there is nothing to read yet. */
  private readonly watched = new Map<number, number>()
  private readonly sleepers = new Set<() => void>()
  private wakeCount = 0
  private turn = 0
  /** The records that have been leased for a `receive` that has not been answered yet. */
  private unanswered: ReadonlyArray<Delivery> = []
  private hasLeft = false

  constructor(
    /** Replaced when it changes. */
    public topic: Topic,
    private readonly group: string,
    private readonly cursors: Cursors,
    private readonly ports: ConsumerPorts,
    /** Tells its receipts from those of earlier readers, unless it continues their leases. */
    private readonly life = Math.floor(Math.random() * 2 ** 31)
  ) {}

  receive(call: CallOf<"Receive">): Effect.Effect<ReadonlyArray<Delivery>, ConsumerRefused> {
    return Effect.gen({ self: this }, function* () {
      const untilMs = uptimeMs() + call.waitMs
      const matches = this.ports.rules.filterOf(call.filter)
      for (;;) {
        const { wakeCount } = this
        const { deliveries, failure, hasMoved } = yield* this.inTurn(this.harvest(call, matches))
        if (this.hasLeft) return yield* Effect.fail(moved)
        if (this.unanswered === deliveries) this.unanswered = []
        if (deliveries.length > 0) return deliveries
        if (uptimeMs() >= untilMs) return failure === undefined ? deliveries : yield* Effect.fail(failure)
        if (hasMoved || wakeCount !== this.wakeCount)
          yield* Effect.callback<void>((resume) => systemTime.afterTick(() => resume(Effect.void)))
        else yield* this.sleep(wakeCount, failure === undefined ? untilMs : Math.min(untilMs, uptimeMs() + againMs))
      }
    })
  }

  settle({ leaseMs, outcome, receipts }: CallOf<"Settle">): Effect.Effect<ReadonlyArray<boolean>, ConsumerRefused> {
    return Effect.gen({ self: this }, function* () {
      if (this.hasLeft) return yield* Effect.fail(moved)
      const changed = new Set<Cursor>()
      const results: Array<boolean> = []
      for (const { deliveryCount, life, offset, partition } of receipts) {
        const cursor = this.cursors.find(this.placeOf(partition))
        const leases = cursor?.leases
        const isLeased = life === this.life && leases?.isLeased(offset, deliveryCount) === true
        results.push(isLeased)
        if (!isLeased || cursor === undefined) continue
        if (outcome === "reject") yield* this.bury(cursor, leases, offset, yield* this.recordAt(partition, offset))
        else leases.replace(offset, outcome === "accept" ? undefined : { holder: "", dueMs: uptimeMs() + leaseMs })
        if (outcome !== "extend") changed.add(cursor)
      }
      this.wake()
      yield* this.cursors.save(changed)
      return results
    })
  }

  /** A member has left. */
  release(holder: string): void {
    for (const leases of this.allLeases()) if (leases.releaseAll(holder)) this.wake()
  }

  /** The shard group moves. Yields the leases of each partition for the next owner, and refuses calls from now on. */
  *leave(): Generator<CarriedLeases> {
    this.hasLeft = true
    const { group, life, unanswered } = this
    const { name: topic, partitions, tenant, topicId } = this.topic
    for (let partition = 0; partition < partitions; partition++) {
      const byOffset = this.cursors.find(this.placeOf(partition))?.leases?.leasesByOffset()
      for (const { receipt } of unanswered) if (receipt.partition === partition) byOffset?.delete(receipt.offset)
      if (byOffset === undefined || byOffset.size === 0) continue
      const nowMs = uptimeMs()
      const leases = Array.from(byOffset, ([offset, { dueMs, holder }]) => [offset, holder, Math.ceil(dueMs - nowMs)] as const)
      yield { tenant, group, topic, topicId, partition, life, leases }
    }
  }

  /** Continues the leases of the previous owner. The time of the move does not count, because consumers could not settle records during it. */
  continueLeases({ leases, partition }: CarriedLeases): void {
    const cursor = this.cursors.find(this.placeOf(partition))
    if (cursor === undefined || cursor.state.end < 0) return
    const nowMs = uptimeMs()
    const byOffset = new Map(leases.map(([offset, holder, leftMs]) => [offset, { holder, dueMs: nowMs + leftMs }]))
    cursor.leases = new Leases(cursor.state, this.limitsOf(cursor), byOffset)
  }

  private placeOf(partition: number) {
    return { group: this.group, ...placeOf(this.topic, partition) }
  }

  /** The delivery limit is applied here, since `Leases` would drop the record. */
  private limitsOf(cursor: Cursor) {
    const allBytesMax = this.ports.budget.of.leases.bytesMax
    const room = Math.max(outstandingMin, allBytesMax / leaseBytes - this.cursors.outstandingBeside(cursor))
    return { deliveryCountMax: Number.POSITIVE_INFINITY, outstandingMax: Math.min(room, this.unacknowledgedMax) }
  }

  private get unacknowledgedMax(): number {
    return this.ports.rules.unacknowledgedMax()
  }

  private allLeases(): ReadonlyArray<Leases> {
    return this.cursors.of(this.group).flatMap(({ leases, topicId }) => (topicId === this.topic.topicId && leases) || [])
  }

  private wake(): void {
    this.wakeCount++
    for (const sleeper of [...this.sleepers]) sleeper()
  }

  private sleep(wakeCount: number, untilMs: number): Effect.Effect<void> {
    return awaitCallback((resume) => {
      if (wakeCount !== this.wakeCount) return resume(Effect.void)
      const stop = () => {
        stopTimer()
        this.sleepers.delete(wake)
      }
      const wake = () => {
        stop()
        resume(Effect.void)
      }
      const atMs = Math.min(untilMs, ...this.allLeases().map(({ wakeMs }) => wakeMs))
      const stopTimer = systemTime.after(Math.ceil(atMs - uptimeMs()), wake)
      this.sleepers.add(wake)
      return Effect.sync(stop)
    })
  }

  /** A partition that cannot be read does not hold up the others. */
  private harvest(call: CallOf<"Receive">, matches: (record: LogRecord) => boolean): Effect.Effect<Harvest> {
    return Effect.gen({ self: this }, function* () {
      const mayFilterOn = filterTurn(call.filter)
      const harvest: Harvest = { deliveries: [], sizeBytes: 0, hasMoved: false, mayFilterOn, isOver: false, failure: undefined }
      if (this.hasLeft) return harvest
      this.unanswered = harvest.deliveries
      const { partitions } = this.topic
      const first = this.turn++
      for (let at = 0; at < partitions && !harvest.isOver; at++) {
        const result = yield* Effect.result(this.take((first + at) % partitions, call, matches, harvest))
        if (result._tag === "Failure") harvest.failure = result.failure
        // A further read may have to wait, and leased records must not wait until their client has given up.
        if (harvest.deliveries.length > 0 && this.ports.budget.intake.isLimited) break
      }
      // Other members sleep until a time that does not count with the new leases.
      if (harvest.deliveries.length > 0) this.wake()
      return harvest
    })
  }

  private open(partition: number): Effect.Effect<readonly [Cursor, Leases], ConsumerRefused> {
    return Effect.gen({ self: this }, function* () {
      const cursor = this.cursors.findOrAdd(this.placeOf(partition))
      if (cursor === undefined) return yield* noRoom.forOffset
      if (cursor.leases !== undefined) return [cursor, cursor.leases] as const
      const ends = yield* this.ports.Read({ ...placeOf(this.topic, partition), ...endsOnly })
      if (cursor.state.end < 0)
        moveCursor(cursor, this.cursors.isAdded(cursor) ? ends.startOffset : this.ports.rules.firstOffset(ends))
      cursor.topicPartitions ??= this.topic.partitions
      // The log has lost its end, or, in memory, all of it.
      if (cursor.state.end > ends.endOffset) moveCursor(cursor, ends.startOffset)
      yield* this.cursors.save([cursor])
      cursor.leases = new Leases(cursor.state, this.limitsOf(cursor))
      return [cursor, cursor.leases] as const
    })
  }

  private take(partition: number, call: CallOf<"Receive">, matches: (record: LogRecord) => boolean, harvest: Harvest) {
    return Effect.gen({ self: this }, function* () {
      const [cursor, leases] = yield* this.open(partition)
      const { deliveryCountMax, isOrdered } = this.ports.rules.policyOf(this.topic.tenant, this.group)
      if (leases.expire(uptimeMs())) this.cursors.saveLazily(cursor)
      leases.limits = this.limitsOf(cursor)
      const from = leases.nextOffset()
      if (from === undefined)
        this.ports.rules.onTooManyUnacknowledged(this.topic.tenant, leases.outstandingCount < this.unacknowledgedMax)
      if (from === undefined || this.watched.get(partition) === from || (isOrdered && leases.leasedCount > 0)) return
      const answerBytesMax = answerBytesMaxNow(this.ports.budget)
      const bytesMax = Math.min(readBytesMax, answerBytesMax)
      const read = yield* this.ports.Read({ ...placeOf(this.topic, partition), from, bytesMax, waitMs: 0 })
      if (cursor.leases !== leases || this.hasLeft) return
      // Other groups may have taken leases during the read.
      leases.limits = this.limitsOf(cursor)
      if (from > read.endOffset) return void Object.assign(cursor, { state: leases.state(), leases: undefined })
      if (from >= read.startOffset && read.nextOffset === from) return this.watch(partition, from)
      leases.skip(0, read.startOffset)
      const lease = { holder: call.holder, dueMs: uptimeMs() + call.leaseMs }
      let passed = from
      const isAll = visitRecords(read.batches, from, (record, offset) => {
        leases.skip(passed, offset)
        passed = offset + 1
        const runs: Array<DeliveredRun> = []
        if (!matches(record)) leases.skip(offset, passed)
        else if (leases.acquire(offset, passed, 1, lease, runs) > 0) {
          const { deliveryCount } = runs[0] as DeliveredRun
          if (deliveryCount > deliveryCountMax)
            this.ports.run(Effect.ignoreCause(this.bury(cursor, leases, offset, record), { log: "Debug" }))
          else {
            const packed = packRecord(record)
            harvest.deliveries.push({ receipt: { partition, offset, deliveryCount, life: this.life }, record: packed })
            harvest.sizeBytes += packed.length
            noteCopied(packed.length)
          }
        }
        const isFull = harvest.deliveries.length >= call.countMax || harvest.sizeBytes >= answerBytesMax
        harvest.isOver = isFull || !harvest.mayFilterOn(record)
        return !harvest.isOver
      })
      if (isAll) leases.skip(passed, read.nextOffset)
      harvest.hasMoved = true
      this.cursors.saveLazily(cursor)
    })
  }

  /** One read waits at the end of a partition for all members. */
  private watch(partition: number, from: number): void {
    this.watched.set(partition, from)
    const read = this.ports.Read({ ...placeOf(this.topic, partition), from, bytesMax: 0, waitMs: watchMs })
    const ended = Effect.sync(() => {
      if (this.watched.get(partition) === from) this.watched.delete(partition)
      this.wake()
    })
    this.ports.run(
      Effect.ensuring(
        Effect.catch(read, () => Effect.sleep(againMs)),
        ended
      )
    )
  }

  private recordAt(partition: number, offset: number): Effect.Effect<LogRecord | undefined, ConsumerRefused> {
    const read = this.ports.Read({ ...placeOf(this.topic, partition), from: offset, bytesMax: 1, waitMs: 0 })
    return Effect.map(read, ({ batches }) => recordAt(batches, offset))
  }

  /** If it fails, the record returns when this lease ends. `record` is undefined where retention has removed it. */
  private bury(cursor: Cursor, leases: Leases, offset: number, record: LogRecord | undefined) {
    return Effect.gen({ self: this }, function* () {
      leases.replace(offset, { holder: "", dueMs: uptimeMs() + deadLetterMsMax })
      if (record !== undefined) {
        const sourceId = deadLetterIdOf(this.topic, { ...cursor, offset }, record)
        yield* Effect.mapError(this.ports.rules.deadLetter(this.topic, this.group, record, sourceId), unavailable)
      }
      leases.replace(offset, undefined)
      this.cursors.saveLazily(cursor)
      this.wake()
    })
  }
}
