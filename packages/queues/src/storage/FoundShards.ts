/**
 * The shards of queues that were in the engines at the start, until their queues are open. An engine that is down holds up only its own.
 */
import { digestOf } from "@effectmq/schemas/digestOf"
import { type ShardId, shardIdToString } from "@effectmq/schemas/ShardId"
import { forEachInSteps, visitInSteps } from "@effectmq/runtime/scheduler/inSteps"
import type { ShardEngineService } from "@effectmq/storage/ShardEngine"
import type { StorageError } from "@effectmq/storage/StorageError"
import * as Effect from "effect/Effect"
import type { SettledJournal } from "./SettledJournal.js"
import type { ShardLane } from "./ShardLane.js"

export const keptPrefix = "__amqp."
export const passingPrefix = "__amqp-passing."

export interface FoundShard {
  readonly engine: ShardEngineService
  readonly id: ShardId
}

export const hashOf = (name: string): string => digestOf("sha256", name, "hex").slice(0, 32)
export const queueOf = ({ tenant, topic }: ShardId): string => `${tenant}/${topic}`
export const idSuffixOf = (queueId: string | undefined): string =>
  queueId === undefined ? "" : `_${hashOf(queueId).slice(0, 16)}`

const idSuffix = /_[0-9a-f]{16}$/

/** False only if the shard and the queue both have an id, and the ids differ. */
export const mayBelongTo = ({ topic }: ShardId, queueId: string | undefined): boolean =>
  !idSuffix.test(topic) || topic.endsWith(idSuffixOf(queueId))

const isOfQueue = ({ topic }: ShardId): boolean => topic.startsWith(keptPrefix) || topic.startsWith(passingPrefix)
/** Joining makes a flat string, which a map compares faster than a concatenated or sliced one. */
const keyOf = (tenant: string, name: string): string => [tenant, keptPrefix + hashOf(name)].join("/")
const keyOfShard = ({ tenant, topic }: ShardId): string => [tenant, topic.slice(0, topic.lastIndexOf("."))].join("/")
const createdAtMsOf = ({ topic }: ShardId): number => Number.parseInt(topic.slice(topic.lastIndexOf(".") + 1), 36)
const oldestFirst = (left: FoundShard, right: FoundShard): number => (left.id.topic < right.id.topic ? -1 : 1)
const queuesOf = (shards: ReadonlyArray<FoundShard>): ReadonlySet<string> => new Set(shards.map(({ id }) => queueOf(id)))

/** Whether the queues that the tenant had at this time have all been deleted. */
export type WasDeleted = (tenant: string, atMs: number) => boolean

export class FoundShards {
  private readonly shardsByKey = new Map<string, ReadonlyArray<FoundShard>>()
  /** The shards of transient queues that may be opened again after a move, by the suffix of their queue's id. */
  private readonly transientBySuffix = new Map<string, ReadonlyArray<FoundShard>>()
  private readonly claimedKeys = new Set<string>()
  private readonly unlisted = new Set<ShardEngineService>()

  constructor(
    private readonly usual: ShardEngineService,
    private readonly journal: SettledJournal,
    private readonly run: (effect: Effect.Effect<void>) => void
  ) {}

  /** Finds the shards of queues; finishes removals that had begun, and removes what does not outlive a process. */
  find(
    engines: ReadonlyArray<ShardEngineService>,
    keepsTransient = false,
    wasDeleted?: WasDeleted
  ): Effect.Effect<void, StorageError> {
    const { journal, usual } = this
    return Effect.gen({ self: this }, function* () {
      const all: Array<FoundShard> = []
      for (const engine of new Set([usual, ...engines])) {
        const listed = yield* Effect.result(engine.list)
        if (listed._tag === "Success")
          yield* visitInSteps("queues.found-shards", listed.success, (id) => isOfQueue(id) && all.push({ engine, id }))
        else if (engine === usual) return yield* listed.failure
        else this.unlisted.add(engine)
      }
      const dead: Array<FoundShard> = []
      const ofDeletedHosts: Array<FoundShard> = []
      yield* visitInSteps("queues.found-shards", all, (shard) => {
        const { id } = shard
        journal.markFound(shardIdToString(id))
        if (!this.isRemoved(id) && wasDeleted?.(id.tenant, createdAtMsOf(id)) === true) return void ofDeletedHosts.push(shard)
        this.add(shard)
        const isTransient = id.topic.startsWith(passingPrefix)
        const suffix = isTransient && keepsTransient ? idSuffix.exec(id.topic)?.[0] : undefined
        if (this.isRemoved(id) || (isTransient && suffix === undefined)) dead.push(shard)
        else if (suffix !== undefined) this.transientBySuffix.set(suffix, [...(this.transientBySuffix.get(suffix) ?? []), shard])
      })
      yield* this.erase(dead, this.unlisted.size === 0 ? [...journal.removedQueues] : [], [])
      if (this.unlisted.size === 0) yield* journal.clear()
      if (ofDeletedHosts.length === 0) return
      const tenants = [...new Set(ofDeletedHosts.map(({ id }) => id.tenant))]
      yield* Effect.annotateLogs(Effect.logInfo("removing the queues of deleted virtual hosts"), {
        tenants,
        shards: ofDeletedHosts.length
      })
      this.run(Effect.ignoreCause(this.remove(ofDeletedHosts), { log: "Debug" }))
    })
  }

  /** Takes the shards of a transient queue off the list. */
  takeTransient(queueId: string | undefined): ReadonlyArray<FoundShard> {
    if (this.transientBySuffix.size === 0) return []
    const suffix = idSuffixOf(queueId)
    const shards = this.transientBySuffix.get(suffix) ?? []
    this.transientBySuffix.delete(suffix)
    return shards.toSorted(oldestFirst)
  }

  takeAllTransient(): ReadonlyArray<FoundShard> {
    const shards = [...this.transientBySuffix.values()].flat()
    this.transientBySuffix.clear()
    return shards
  }

  private isRemoved(id: ShardId): boolean {
    const { removedQueues } = this.journal
    return removedQueues.size > 0 && removedQueues.has(queueOf(id))
  }

  private add(shard: FoundShard): void {
    if (!shard.id.topic.startsWith(keptPrefix) || this.isRemoved(shard.id)) return
    const key = keyOfShard(shard.id)
    this.shardsByKey.set(key, this.shardsByKey.get(key)?.concat(shard) ?? [shard])
  }

  /** All under that name, the oldest first. Fails while an engine that may have some cannot be listed. `claims`: a queue opens with them. */
  of(
    tenant: string,
    name: string,
    engineName: string | undefined,
    claims = false
  ): Effect.Effect<ReadonlyArray<FoundShard>, StorageError> {
    return Effect.suspend(() => {
      if (this.shardsByKey.size + this.unlisted.size === 0) return Effect.succeed([])
      const key = keyOf(tenant, name)
      const look = () => {
        const shards = this.shardsByKey.get(key)
        if (claims && shards !== undefined) this.claimedKeys.add(key)
        return shards?.toSorted(oldestFirst) ?? []
      }
      return this.unlisted.size === 0 ? Effect.succeed(look()) : Effect.map(this.listAgain(key, engineName), look)
    })
  }

  /** Lists the engines that were down at the start and may have shards under the key. */
  private listAgain(key: string, engineName: string | undefined): Effect.Effect<void, StorageError> {
    return Effect.gen({ self: this }, function* () {
      for (const engine of this.unlisted) {
        if (engine.name !== engineName && (this.shardsByKey.has(key) || !this.journal.knows(key))) continue
        const ids = yield* engine.list
        if (this.unlisted.delete(engine)) for (const id of ids) this.add({ engine, id })
      }
    })
  }

  /** The names of queues that have shards and are not open. */
  get count(): number {
    return this.shardsByKey.size
  }

  /** False only if it is certain that nothing is stored under that name. */
  mayHave(tenant: string, name: string): boolean {
    return this.unlisted.size > 0 || (this.shardsByKey.size > 0 && this.shardsByKey.has(keyOf(tenant, name)))
  }

  isClaimed(tenant: string, name: string): boolean {
    return this.claimedKeys.has(keyOf(tenant, name))
  }

  /** Takes those under that name off the list, and answers them. */
  take(tenant: string, name: string, which: (shard: FoundShard) => boolean = () => true): ReadonlyArray<FoundShard> {
    if (this.shardsByKey.size === 0) return []
    const key = keyOf(tenant, name)
    const all = this.shardsByKey.get(key) ?? []
    const rest = all.filter((shard) => !which(shard))
    if (rest.length === 0) {
      this.shardsByKey.delete(key)
      this.claimedKeys.delete(key)
    } else this.shardsByKey.set(key, rest)
    return all.filter(which)
  }

  setLeftover(shards: ReadonlyArray<FoundShard>, isLeftover: boolean): Effect.Effect<void, StorageError> {
    return Effect.forEach(queuesOf(shards), (queue) => this.journal.setLeftover(queue, isLeftover), { discard: true })
  }

  /** Done when no restart would bring them back. */
  remove(shards: ReadonlyArray<FoundShard>, lanes: ReadonlyArray<ShardLane> = []): Effect.Effect<void, StorageError> {
    const queues = [...queuesOf(shards)]
    const marked = Effect.forEach(queues, (queue) => this.journal.markRemoved(queue))
    return Effect.andThen(marked, this.erase(shards, queues, lanes))
  }

  /** Nobody waits for another engine than the usual one. What fails there is done at the next start. */
  private erase(shards: ReadonlyArray<FoundShard>, queues: ReadonlyArray<string>, lanes: ReadonlyArray<ShardLane>) {
    const erased = Effect.andThen(
      forEachInSteps("queues.found-shards", shards, ({ engine, id }) => engine.remove(id)),
      Effect.forEach(queues, (queue) => this.journal.forget(queue, lanes), { discard: true })
    )
    if (shards.every(({ engine }) => engine === this.usual)) return erased
    const warn = ({ message }: StorageError) => Effect.logWarning("a deleted queue's space is freed at the next start", message)
    return Effect.sync(() => this.run(Effect.catch(erased, warn)))
  }
}
