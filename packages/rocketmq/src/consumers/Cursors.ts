/**
 * Where the consumer groups of one tenant are in their partitions, in one shard group. Kept in the compacted topic `__effectmq_cursors`.
 *
 * `CursorState` of the schemas describes its records.
 * A cursor is written once per tick however often it changes, as it is by then.
 */
import type { StateCodec } from "@effectmq/eventsource/tables/StateCodec"
import { StateTable } from "@effectmq/eventsource/tables/StateTable"
import { awaitCallback } from "@effectmq/runtime/scheduler/awaitCallback"
import { parseChecked } from "@effectmq/schemas/json/CheckedJson"
import { CursorState } from "@effectmq/schemas/state/CursorState"
import type { Leases, LeasesState } from "@effectmq/queues/core/Leases"
import { type ConsumerRefused, unavailable } from "@effectmq/schemas/rpc/ConsumerRpcs"
import type { Shard } from "@effectmq/storage/Shard"
import type { StorageError } from "@effectmq/storage/StorageError"
import * as Effect from "effect/Effect"
import { systemTime } from "@effectmq/runtime/clock/Time"

export interface CursorPlace {
  readonly group: string
  readonly topic: string
  readonly topicId: number
  readonly partition: number
}

export interface Cursor extends CursorPlace {
  readonly key: string
  /** `end` is -1 while the group has no position. Outdated while there are `leases`. */
  state: LeasesState
  leases: Leases | undefined
  /** Its part of the total that `outstandingBeside` uses. */
  countedLeases: number
  lockedBy: string | undefined
  /** Uptime of the lock's last renewal. */
  lockedAtMs: number
  /** Part of the source ids of its dead letters, so that a record which the group reads again can become a dead letter again. */
  pass?: number | undefined
  /** The number of partitions that the topic had when the group got its first position here. */
  topicPartitions?: number | undefined
}

type Done = (error: StorageError | undefined) => void

const noPosition: LeasesState = { end: -1, runs: [] }

/** The unsettled records of all open `Cursors` of the process. Only a process with a memory budget acts on it. */
let outstandingCount = 0

const keyOf = ({ group, partition, topicId }: CursorPlace) => `${topicId}/${partition}:${group}`

export const stateOf = (cursor: Cursor): LeasesState => cursor.leases?.state() ?? cursor.state

/** Sets the position, and drops what was leased. */
export const moveCursor = (cursor: Cursor, offset: number): Cursor => {
  const { end } = stateOf(cursor)
  if (end < 0 || offset < end) cursor.pass = 1 + Math.floor(Math.random() * 2 ** 48)
  return Object.assign(cursor, { state: { end: offset, runs: [] }, leases: undefined })
}

const newCursor = ({ group, partition, topic, topicId }: CursorPlace): Cursor => {
  const place = { group, topic, topicId, partition }
  return {
    ...place,
    key: keyOf(place),
    state: noPosition,
    leases: undefined,
    countedLeases: 0,
    lockedBy: undefined,
    lockedAtMs: 0
  }
}

const codec: StateCodec<Cursor> = {
  append: (builder, key, cursor, nowMs) => {
    const { lockedBy, pass, topic, topicPartitions } = cursor
    const value: typeof CursorState.Type = { topic, ...stateOf(cursor), lockedBy, pass, topicPartitions }
    builder.append(nowMs, key, Buffer.from(JSON.stringify(value)))
  },
  read: ({ value }, key) => {
    const { end, lockedBy, pass, runs, topic, topicPartitions } = parseChecked(CursorState, value as Buffer)
    const colon = key.indexOf(":")
    const [topicId, partition] = key.slice(0, colon).split("/").map(Number) as [number, number]
    const cursor = newCursor({ group: key.slice(colon + 1), topic, topicId, partition })
    return Object.assign(cursor, { state: { end, runs }, lockedBy, lockedAtMs: performance.now(), pass, topicPartitions })
  }
}

export class Cursors {
  /** How often `findOrAdd` has found no room. The reader resets it. */
  refusedCount = 0
  private isClosed = false
  private readonly byKey = new Map<string, Cursor>()
  private readonly byGroup = new Map<string, Set<Cursor>>()
  private readonly waitingByKey = new Map<string, Array<Done>>()
  private readonly lazyKeys = new Set<string>()
  private readonly table: StateTable<Cursor>

  private constructor(
    shard: Shard,
    private readonly countMax: () => number
  ) {
    this.table = new StateTable(shard, systemTime, codec, {
      get: (key) => this.byKey.get(key),
      set: (_key, cursor) => this.add(cursor),
      delete: (key) => this.forget(key)
    })
  }

  static open(shard: Shard, countMax: () => number = () => Number.POSITIVE_INFINITY) {
    const cursors = new Cursors(shard, countMax)
    return Effect.as(cursors.table.replay(), cursors)
  }

  groups(): Iterable<string> {
    return this.byGroup.keys()
  }

  all(): Iterable<Cursor> {
    return this.byKey.values()
  }

  of(group: string): ReadonlyArray<Cursor> {
    return [...(this.byGroup.get(group) ?? [])]
  }

  find(place: CursorPlace): Cursor | undefined {
    return this.byKey.get(keyOf(place))
  }

  /** Whether the partition was added after the group had begun to read the topic. All its records are then new to the group. */
  isAdded(place: CursorPlace): boolean {
    for (let partition = 0; partition < place.partition; partition++) {
      const count = this.find({ ...place, partition })?.topicPartitions
      if (count !== undefined && count <= place.partition) return true
    }
    return false
  }

  /** undefined: there is no room for another. */
  findOrAdd(place: CursorPlace): Cursor | undefined {
    const known = this.find(place)
    if (known !== undefined) return known
    if (this.byKey.size < this.countMax()) return this.add(newCursor(place))
    this.refusedCount++
    return undefined
  }

  /** The unsettled records in the leases of all other cursors of the process, as of their latest `save` or `saveLazily`. */
  outstandingBeside(cursor: Cursor): number {
    this.count(cursor)
    return outstandingCount - cursor.countedLeases
  }

  /** Its leases no longer count in `outstandingBeside`. */
  close(): void {
    this.isClosed = true
    for (const cursor of this.byKey.values()) this.count(cursor)
  }

  /** Takes effect with the next `save`. */
  remove(cursor: Cursor): void {
    cursor.leases = undefined
    this.count(cursor)
    this.byKey.delete(cursor.key)
    const others = this.byGroup.get(cursor.group)
    if (others?.delete(cursor) === true && others.size === 0) this.byGroup.delete(cursor.group)
  }

  /** Waits until these cursors are stored as they are now, or later. */
  save(cursors: Iterable<Cursor>): Effect.Effect<void, ConsumerRefused> {
    return awaitCallback((resume) => {
      let left = 0
      const done: Done = (error) => {
        if (error !== undefined) resume(Effect.fail(unavailable(error)))
        else if (--left === 0) resume(Effect.void)
      }
      for (const cursor of cursors) {
        left++
        this.count(cursor)
        this.enqueue(cursor.key).push(done)
      }
      if (left === 0) resume(Effect.void)
    })
  }

  /** It is stored with the next `flush`. */
  saveLazily(cursor: Cursor): void {
    this.count(cursor)
    this.lazyKeys.add(cursor.key)
  }

  flush(): void {
    for (const key of this.lazyKeys) this.enqueue(key)
    this.lazyKeys.clear()
    this.write()
  }

  private count(cursor: Cursor): void {
    const count = !this.isClosed && this.byKey.get(cursor.key) === cursor ? (cursor.leases?.outstandingCount ?? 0) : 0
    outstandingCount += count - cursor.countedLeases
    cursor.countedLeases = count
  }

  private enqueue(key: string): Array<Done> {
    if (this.waitingByKey.size === 0) systemTime.afterTick(() => this.write())
    const waiting = this.waitingByKey.get(key) ?? []
    this.waitingByKey.set(key, waiting)
    return waiting
  }

  private write(): void {
    const changed = [...this.waitingByKey]
    this.waitingByKey.clear()
    for (const [key, waiting] of changed) {
      const done: Done = (error) => {
        for (const one of waiting) one(error)
      }
      this.table.write({ key, value: this.byKey.get(key), done })
    }
    this.table.flush()
  }

  private add(cursor: Cursor): Cursor {
    this.forget(cursor.key)
    this.byKey.set(cursor.key, cursor)
    this.byGroup.set(cursor.group, (this.byGroup.get(cursor.group) ?? new Set<Cursor>()).add(cursor))
    return cursor
  }

  private forget(key: string): void {
    const known = this.byKey.get(key)
    if (known !== undefined) this.remove(known)
  }
}
