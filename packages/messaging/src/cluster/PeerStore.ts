/**
 * What a tenant must know of other groups after a restart, kept in the compacted topic `__peers`: where each stands in this group's log,
 * and the stored subscriptions and handled wills of those that are offline.
 * `PeerState` of the schemas lists the keys and their values.
 */
import { jsonCodec } from "@effectmq/eventsource/tables/StateCodec"
import { StateTable } from "@effectmq/eventsource/tables/StateTable"
import { type Heard, peerStateSchema } from "@effectmq/schemas/state/PeerState"
import { inSteps } from "@effectmq/runtime/scheduler/inSteps"
import type { Shard } from "@effectmq/storage/Shard"
import type { OffsetOutOfRange, StorageError } from "@effectmq/storage/StorageError"
import * as Effect from "effect/Effect"
import { LargeMap } from "@effectmq/runtime/collections/LargeMap"
import type { Time } from "@effectmq/runtime/clock/Time"
import { StoredFilters } from "./routes/StoredFilters.js"
import { WillRecords, type WillRecordsLimit } from "./wills/WillRecords.js"

export type { Heard }

/** Only a node of a cluster has this topic. */
export const peersTopic = "__peers"

export type Place = readonly [source: number, offset: number]

export class PeerStore {
  readonly wills: WillRecords
  /** Filled when the store opens. `OfflineFilters` keeps it up to date. */
  readonly storedFilters = new StoredFilters()
  private readonly table: StateTable<unknown>
  private readonly found = new LargeMap<string, unknown>()

  private constructor(
    shard: Shard,
    time: Time,
    private readonly newName: () => string,
    willsLimit: WillRecordsLimit | undefined
  ) {
    this.table = new StateTable(shard, time, jsonCodec(peerStateSchema), this.found)
    this.wills = new WillRecords(this.table, this.found, willsLimit)
  }

  static open(
    shard: Shard,
    time: Time,
    newName: () => string,
    history?: string,
    willsLimit?: WillRecordsLimit
  ): Effect.Effect<PeerStore, StorageError | OffsetOutOfRange> {
    return Effect.gen(function* () {
      const store = new PeerStore(shard, time, newName, willsLimit)
      yield* store.table.replay()
      // A restored log may be shorter than what the others have read. Under a new name they count anew.
      const isRestored = (store.found.get("history") ?? history) !== history
      yield* inSteps("messaging.peer-store", () => store.wills.open(isRestored))
      yield* inSteps("messaging.peer-store", () => store.storedFilters.open(store.filters()))
      store.replace("history", history)
      if (store.log === undefined || isRestored) store.table.set("log", newName())
      return store
    })
  }

  get log(): string {
    return this.found.get("log") as string
  }

  get isIdle(): boolean {
    return this.table.isIdle
  }

  /** Gives the log a new name, under which the other groups count its offsets anew. */
  rename(): void {
    this.table.set("log", this.newName())
    this.flush()
  }

  /** Stored subscriptions: group, filter and since when. */
  *filters(): Generator<readonly [groupId: number, filter: string, since: ReadonlyArray<number>]> {
    for (const [key, value] of this.found) {
      const [, groupId, filter] = /^filter\/(\d+)\/(.*)$/s.exec(key) ?? []
      if (filter !== undefined) yield [Number(groupId), filter, value as ReadonlyArray<number>]
    }
  }

  /** Where a group stood. */
  position(groupId: number): ReadonlyArray<number> | undefined {
    return this.found.get(positionKey(groupId)) as ReadonlyArray<number> | undefined
  }

  setFilter(groupId: number, filter: string, since: ReadonlyArray<number> | undefined): void {
    this.table.set(`filter/${groupId}/${filter}`, since)
  }

  setPosition(groupId: number, positions: ReadonlyArray<number> | undefined): void {
    this.replace(positionKey(groupId), positions)
  }

  /** The outage of the group during which its stored filters are complete. */
  outage(groupId: number): string | undefined {
    return this.found.get(outageKey(groupId)) as string | undefined
  }

  setOutage(groupId: number, outage: string | undefined): void {
    this.replace(outageKey(groupId), outage)
  }

  /** Since when some group has been offline or has not handed over its retained messages. */
  get incompleteSinceMs(): number | undefined {
    return this.found.get("incomplete") as number | undefined
  }

  set incompleteSinceMs(sinceMs: number | undefined) {
    this.replace("incomplete", sinceMs)
  }

  /** Removes a row that earlier releases stored while every group kept all retained messages. */
  removeCopied(groupId: number): void {
    this.replace(copiedKey(groupId), undefined)
  }

  /** Where this group's own log is to be looked through; undefined where nobody has said so yet. */
  get heardFrom(): ReadonlyArray<number> | undefined {
    return this.found.get("heard") as ReadonlyArray<number> | undefined
  }

  set heardFrom(offsets: ReadonlyArray<number>) {
    this.replace("heard", offsets)
  }

  heard(groupId: number): Heard | undefined {
    return this.found.get(heardKey(groupId)) as Heard | undefined
  }

  setHeard(groupId: number, heard: Heard | undefined): void {
    this.replace(heardKey(groupId), heard)
  }

  /** Calls back when all that was written until now is durable. After a lost change the gate stays shut, because opening it could lose messages. */
  whenWritten(open: () => void): void {
    this.table.whenDurable((error) => error === undefined && open())
  }

  flush(): void {
    this.table.flush()
  }

  /** Writes what is small, where it has changed. */
  private replace(key: string, value: unknown): void {
    if (JSON.stringify(this.found.get(key)) !== JSON.stringify(value)) this.table.set(key, value)
  }
}

const positionKey = (groupId: number): string => `position/${groupId}`
const outageKey = (groupId: number): string => `outage/${groupId}`
const copiedKey = (groupId: number): string => `copied/${groupId}`
const heardKey = (groupId: number): string => `heard/${groupId}`
