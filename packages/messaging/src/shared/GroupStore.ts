/**
 * What durable shared groups must know after a restart, kept in the compacted topic `__groups` (`shared/core/GroupRecords`): how far a
 * group has read, what of that is not done, and which messages it has begun to give at QoS 2, and to whom.
 *
 * A snapshot of a group is written every few seconds, so that a crash can repeat what was acknowledged since at QoS 1. Every
 * hand-out at QoS 2 is written behind it, all of one tick in one record, and is told when that is durable.
 *
 * Invariants
 * - A write that failed is made good by a snapshot, before any other hand-out of that group.
 * - A group that has no members keeps a record that says that nothing before it matters, until it is certain that no session comes
 *   back as its member.
 */
import { keyOf as recordKeyOf, replayState } from "@effectmq/eventsource/tables/replayState"
import { type ChangedState, StateWriter } from "@effectmq/eventsource/tables/StateWriter"
import type { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import type { Shard } from "@effectmq/storage/Shard"
import type { OffsetOutOfRange, StorageError } from "@effectmq/storage/StorageError"
import { definiteError } from "@effectmq/storage/WriteOutcome"
import { awaitCallback } from "@effectmq/runtime/scheduler/awaitCallback"
import * as Effect from "effect/Effect"
import {
  decodeHandOuts,
  decodeSnapshot,
  encodeHandOuts,
  encodeSnapshot,
  handOutsKey,
  placeKey,
  readGroupKey,
  snapshotKey,
  type StoredSnapshot
} from "./core/GroupRecords.js"
import { limitedSnapshot, type StoredGroup } from "./core/StoredGroup.js"
import type { GroupPlace, Holder } from "../subscribers/GroupSnapshot.js"
import type { HandOutJournal, SharedGroup } from "../subscribers/SharedGroup.js"
import type { Time } from "@effectmq/runtime/clock/Time"

/** Hand-outs behind one snapshot: past them another is written. */
const handOutsMax = 4096

interface Loaded {
  generation: number
  positions: ReadonlyArray<number> | undefined
  backlog?: StoredGroup["backlog"]
  readonly placesByKey: Map<string, GroupPlace>
  /** One past the highest number of its hand-outs. */
  numbers: number
}

/** One group's part of the topic. */
class GroupLog {
  /** What there is to write; undefined removes everything. */
  snapshot: (() => StoredSnapshot) | undefined
  isDirty = true
  handOuts: Array<GroupPlace> = []
  /** To be called when what is dirty is durable. */
  gates: Array<() => void> = []
  /** Hand-outs since the snapshot. */
  handOutCount = 0
  nextNumber = 0
  generation = 0
  /** The newest snapshot; undefined where it may not be stored. */
  saved: Buffer | undefined
  /** Members whose leaving is being written. */
  leaving = 0
  isRetired = false

  constructor(
    readonly key: string,
    /** One past the highest number that stands in the topic. */
    public numbers: number
  ) {}
}

interface Written {
  readonly log: GroupLog
  readonly isRemoval: boolean
  readonly gates: ReadonlyArray<() => void>
}

const storedOf = (loaded: Loaded | undefined): StoredGroup | undefined =>
  loaded?.positions && { positions: loaded.positions, placesByKey: loaded.placesByKey, backlog: loaded.backlog }

const load = (loaded: Loaded, snapshot: StoredSnapshot | undefined): void => {
  loaded.positions = snapshot?.positions
  loaded.backlog = snapshot?.backlog
  loaded.placesByKey.clear()
  for (const place of snapshot?.places ?? []) loaded.placesByKey.set(placeKey(place.source, place.offset), place)
}

const notFitted = definiteError({
  reason: "io",
  message: "the MQTT log has lost its last records, and the corrected positions of shared subscriptions cannot be stored"
})

const keyOf = (group: SharedGroup): string => snapshotKey(group.name, group.filter)

export class GroupStore implements HandOutJournal, ChangedState<Written> {
  private readonly loadedByKey = new Map<string, Loaded>()
  private readonly logsByKey = new Map<string, GroupLog>()
  private marked = new Set<GroupLog>()
  private generation = 0
  private readonly writer: StateWriter<Written>

  private constructor(shard: Shard, time: Time) {
    this.writer = new StateWriter(shard, time, this)
  }

  /** `logEnds` has the end of each source of the log, which must not grow meanwhile. */
  static open(
    shard: Shard,
    time: Time,
    logEnds: ReadonlyArray<number>
  ): Effect.Effect<GroupStore, StorageError | OffsetOutOfRange> {
    return Effect.gen(function* () {
      const store = new GroupStore(shard, time)
      yield* replayState(shard, (record) => store.take(recordKeyOf(record), record.value))
      yield* store.fitToLog(logEnds)
      return store
    })
  }

  private fitToLog(logEnds: ReadonlyArray<number>): Effect.Effect<void, StorageError> {
    for (const [key, loaded] of this.loadedByKey) {
      const stored = storedOf(loaded)
      const limited = stored && limitedSnapshot(stored, logEnds)
      if (limited === undefined) continue
      load(loaded, limited)
      const log = this.log(key, loaded.numbers)
      log.snapshot = () => limited
      this.mark(log)
    }
    return awaitCallback((resume) =>
      this.writer.whenWritten((isWritten) => {
        // No group is kept yet. A store that fails to open must not repeat the write either.
        this.logsByKey.clear()
        this.marked.clear()
        resume(isWritten ? Effect.void : Effect.fail(notFitted))
      })
    )
  }

  /** The group as it was stored before the start; undefined where it was not. */
  stored(group: SharedGroup): StoredGroup | undefined {
    return storedOf(this.loadedByKey.get(keyOf(group)))
  }

  /** The groups that were stored before the start. */
  storedNames(): ReadonlyArray<{ readonly name: string; readonly filter: string }> {
    return [...this.loadedByKey].flatMap(([key, { positions }]) => {
      const [name, filter] = key.split("\u0000")
      return positions === undefined ? [] : { name, filter }
    })
  }

  /** The groups that go on from before the start are kept: what is stored of others goes. */
  started(): void {
    for (const [key, { numbers }] of this.loadedByKey) {
      if (!this.logsByKey.has(key)) this.mark(this.log(key, numbers))
    }
    this.loadedByKey.clear()
  }

  /** From now on the group is kept. */
  keep(group: SharedGroup, snapshot: () => StoredSnapshot): void {
    const key = keyOf(group)
    const log = this.log(key, this.loadedByKey.get(key)?.numbers ?? 0)
    log.snapshot = snapshot
    log.isRetired = false
    log.saved = undefined
    this.save(group)
  }

  /** A snapshot, where it differs from the last. */
  save(group: SharedGroup): void {
    const log = this.logsByKey.get(keyOf(group))
    if (log === undefined || log.isRetired) return
    log.isDirty = true
    this.mark(log)
  }

  handedOut(group: SharedGroup, source: number, offset: number, holder: Holder | undefined, durable?: () => void): void {
    const log = this.logsByKey.get(keyOf(group))
    if (log === undefined || log.isRetired) {
      durable?.()
      return
    }
    log.handOuts.push({ source, offset, holder })
    if (durable !== undefined) log.gates.push(durable)
    this.mark(log)
  }

  /** The group has no members any more. */
  retire(group: SharedGroup, ends: ReadonlyArray<number>): void {
    const log = this.logsByKey.get(keyOf(group))
    if (log === undefined) return
    log.isRetired = true
    log.isDirty = true
    log.snapshot = () => ({ positions: ends, places: [] })
    this.forgetRetired(log)
    this.mark(log)
  }

  /** A member leaves; the answer, to be called when no restart brings it back, lets a group that has no members be forgotten. */
  leaving(group: SharedGroup): () => void {
    const log = this.logsByKey.get(keyOf(group))
    if (log === undefined) return () => {}
    log.leaving++
    return () => {
      log.leaving--
      this.forgetRetired(log)
    }
  }

  /** It has no groups and no pending writes. */
  get isIdle(): boolean {
    return this.loadedByKey.size + this.logsByKey.size === 0 && this.writer.isIdle
  }

  /** The last thing before the engine closes. */
  flush(): void {
    if (this.hasChanged) this.writer.flush()
  }

  // --- ChangedState

  get hasChanged(): boolean {
    return this.marked.size > 0
  }

  *records(builder: RecordBatchBuilder, nowMs: number): Generator<Written> {
    const { marked } = this
    this.marked = new Set()
    for (const log of marked) {
      const { gates } = log
      log.gates = []
      const isRemoval = log.snapshot === undefined
      this.encode(log, builder, nowMs)
      yield { log, isRemoval, gates }
    }
  }

  written(writes: ReadonlyArray<Written>): void {
    for (const { log, isRemoval, gates } of writes) {
      if (isRemoval && log.snapshot === undefined) this.logsByKey.delete(log.key)
      for (const open of gates) open()
    }
  }

  /** Who waits goes on waiting. */
  refused(writes: ReadonlyArray<Written>): void {
    for (const { log, gates } of writes) {
      log.saved = undefined
      log.gates.unshift(...gates)
      this.marked.add(log)
    }
  }

  private encode(log: GroupLog, builder: RecordBatchBuilder, nowMs: number): void {
    const { key, snapshot, handOuts } = log
    log.handOuts = []
    if (snapshot === undefined) {
      for (let number = 0; number < log.numbers; number++) builder.append(nowMs, handOutsKey(key, number), undefined)
      builder.append(nowMs, key, undefined)
      return
    }
    const handOutCount = log.handOutCount + handOuts.length
    if (!log.isDirty && log.saved !== undefined && handOutCount <= handOutsMax) {
      log.handOutCount = handOutCount
      const number = log.nextNumber++
      log.numbers = Math.max(log.numbers, log.nextNumber)
      builder.append(nowMs, handOutsKey(key, number), encodeHandOuts(log.generation, handOuts))
      return
    }
    log.isDirty = false
    const now = snapshot()
    if (handOutCount === 0 && log.saved?.equals(encodeSnapshot(log.generation, now)) === true) return
    log.generation = ++this.generation
    log.saved = encodeSnapshot(log.generation, now)
    log.handOutCount = 0
    log.nextNumber = 0
    builder.append(nowMs, key, log.saved)
  }

  private log(key: string, numbers: number): GroupLog {
    let log = this.logsByKey.get(key)
    if (log === undefined) {
      log = new GroupLog(key, numbers)
      this.logsByKey.set(key, log)
    }
    return log
  }

  private forgetRetired(log: GroupLog): void {
    if (!log.isRetired || log.leaving > 0) return
    log.snapshot = undefined
    this.mark(log)
  }

  private mark(log: GroupLog): void {
    this.marked.add(log)
    this.writer.schedule()
  }

  private take(recordKey: string, value: Uint8Array | undefined): void {
    const { group, number } = readGroupKey(recordKey)
    let loaded = this.loadedByKey.get(group)
    if (loaded === undefined) {
      loaded = { generation: -1, positions: undefined, placesByKey: new Map(), numbers: 0 }
      this.loadedByKey.set(group, loaded)
    }
    if (number !== undefined) {
      loaded.numbers = Math.max(loaded.numbers, number + 1)
      const handOuts = value === undefined ? undefined : decodeHandOuts(value)
      if (handOuts === undefined || handOuts.generation !== loaded.generation) return
      for (const place of handOuts.places) loaded.placesByKey.set(placeKey(place.source, place.offset), place)
      return
    }
    const snapshot = value === undefined ? undefined : decodeSnapshot(value)
    load(loaded, snapshot)
    loaded.generation = snapshot?.generation ?? -1
    this.generation = Math.max(this.generation, loaded.generation)
  }
}
