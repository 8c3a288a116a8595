/**
 * Gives the partitions of one shard group their `PartitionHistory`. `PartitionGuard` calls `check` for each opening, because a fork has to be
 * recorded between the opening of a partition and its first append.
 */
import { reductionOf } from "@effectmq/metadata/core/cluster/histories"
import { topicWithId } from "@effectmq/metadata/core/image/Image"
import { topicsWithIds } from "@effectmq/metadata/core/image/topicSummaries"
import { Metadata } from "@effectmq/metadata/Metadata"
import { parseChecked } from "@effectmq/schemas/json/CheckedJson"
import { PartitionForks } from "@effectmq/schemas/state/PartitionForks"
import type { Shard } from "@effectmq/storage/Shard"
import type { ShardEngineService } from "@effectmq/storage/ShardEngine"
import type { StorageError } from "@effectmq/storage/StorageError"
import * as Effect from "effect/Effect"
import * as Schedule from "effect/Schedule"
import { ForkTable } from "./ForkTable.js"
import type { ActiveGroup } from "../ShardGroupsPort.js"
import { StoredHistory, unforked } from "./StoredHistory.js"

const keyOf = (topicId: number, partition: number): string => `${topicId}/${partition}`

const retryMs = 1000

const isFull = ({ reason }: StorageError): boolean => reason === "full"

export type Group = Pick<ActiveGroup, "carry" | "groupId">

/** `home` is the engine that stores the forks. */
export const make = (group: Group, home: ShardEngineService) =>
  Effect.gen(function* () {
    const metadata = yield* Metadata
    const table = new ForkTable(home, group.groupId)
    const historiesByKey = new Map<string, StoredHistory>()
    const image = () => metadata.image()

    // A topic's id is the version of the metadata that created it, so an older image proves no deletion.
    const forgetDeleted = () => {
      const { version } = image()
      const topicIdOf = (key: string) => Number.parseInt(key, 10)
      const topicsById = topicsWithIds(image(), new Set(Array.from(table.keys(), topicIdOf)))
      for (const key of table.keys()) if (topicIdOf(key) <= version && !topicsById.has(topicIdOf(key))) table.remove(key)
    }
    /** The first deletion also removes the rows of topics that were deleted while the group was not served. */
    let isSwept = false
    const stop = metadata.onChange(({ topics }) => {
      for (const { partitions, topicId } of topics.removed.values()) {
        for (let partition = 0; partition < partitions; partition++) {
          historiesByKey.delete(keyOf(topicId, partition))
          table.remove(keyOf(topicId, partition))
        }
      }
      if (topics.removed.size === 0 || table.isEmpty() || isSwept) return
      isSwept = true
      forgetDeleted()
    })
    yield* Effect.addFinalizer(() => Effect.sync(stop))

    const scope = yield* Effect.scope
    const waitingForSpace = new Set<StoredHistory>()

    const storeWhenThereIsSpace = (shard: Shard, history: StoredHistory, isPending: () => boolean) =>
      Effect.suspend(() => {
        if (waitingForSpace.has(history)) return Effect.void
        waitingForSpace.add(history)
        const warn = Effect.logWarning("a partition takes no records until there is space to store its new history")
        const store = Effect.ignore(Effect.when(history.store(), Effect.sync(isPending))).pipe(
          Effect.repeat({ while: isPending, schedule: Schedule.spaced(retryMs) }),
          Effect.ensuring(Effect.sync(() => waitingForSpace.delete(history)))
        )
        return Effect.andThen(Effect.annotateLogs(warn, { ...shard.id }), Effect.forkIn(store, scope))
      }).pipe(Effect.uninterruptible)

    /** If the disk is full, the opening still succeeds. `refuseWhile` must then keep records out of the shard until the fork is durable. */
    const check = (engine: ShardEngineService, shard: Shard, topicId: number, refuseWhile: (isPending: () => boolean) => void) =>
      Effect.flatMap(table.load(), () => {
        const { partition, tenant, topic: name } = shard.id
        const topic = topicWithId(image(), tenant, name, topicId)
        if (topic === undefined) return Effect.void
        const key = keyOf(topicId, partition)
        const history = historiesByKey.get(key) ?? new StoredHistory(table, key, image, group.groupId)
        historiesByKey.set(key, history)
        return Effect.catchIf(history.check(topic, shard, engine.isShared === true), isFull, () => {
          const isPending = () => history.isForkPending && historiesByKey.get(key) === history
          if (!isPending()) return Effect.void
          refuseWhile(isPending)
          return storeWhenThereIsSpace(shard, history, isPending)
        })
      })

    group.carry?.("forks", {
      save: ({ topicId }, partition) =>
        Effect.map(table.load(), () => {
          const row = table.get(keyOf(topicId, partition))
          return row && Buffer.from(JSON.stringify(row))
        }),
      load: ({ topicId }, partition, state) =>
        Effect.gen(function* () {
          const row = yield* Effect.try({
            try: () => state && parseChecked(PartitionForks, state),
            catch: (error) => ({ message: `the history of the partition cannot be read: ${(error as SyntaxError).message}` })
          })
          yield* table.load()
          // The partition has lost nothing in the earlier reductions of its new group.
          const reduction = reductionOf(image(), group.groupId, { topicId })
          const isCurrent = reduction === (row?.reduction ?? 0)
          yield* table.store(keyOf(topicId, partition), isCurrent ? row : { ...(row ?? unforked), reduction })
          historiesByKey.delete(keyOf(topicId, partition))
        })
    })

    return { check, historyOf: (topicId: number, partition: number) => historiesByKey.get(keyOf(topicId, partition)) }
  })
