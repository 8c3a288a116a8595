/**
 * Removes the objects that the journal does not name. A node that has set its files aside has begun a new journal, and would otherwise leave
 * the objects of the old one in the store for ever.
 *
 * An object without the mark of one of this data directory's writers stays, because it may belong to another cluster.
 */
import { shardIdFromString } from "@effectmq/schemas/ShardId"
import * as Effect from "effect/Effect"
import type { ObjectStoreService } from "../ObjectStore.js"
import { writerOf } from "./writerMarks.js"
import { objectKey, segmentFolder } from "../objects/ObjectNames.js"
import type { TierJournal } from "./TierJournal.js"

/** Nothing may be uploaded meanwhile. */
export const sweepOrphans = (store: ObjectStoreService, journal: TierJournal, writerIds: ReadonlySet<string>) =>
  Effect.gen(function* () {
    const named = new Set<string>()
    for (const [name, { abandoned, leftovers, runs }] of yield* journal.load) {
      const id = shardIdFromString(name)
      if (id !== undefined)
        for (const object of [...abandoned, ...leftovers, ...runs.map(({ object }) => object)]) named.add(objectKey(id, object))
    }
    let count = 0
    let unmarkedCount = 0
    let after: string | undefined
    do {
      const { next, objects } = yield* store.list(segmentFolder, { after })
      const unknown = objects.flatMap(({ key }) => (named.has(key) ? [] : [key]))
      const orphans = unknown.filter((key) => writerIds.has(writerOf(key)))
      unmarkedCount += unknown.length - orphans.length
      if (orphans.length > 0) yield* store.deleteMany(orphans)
      count += orphans.length
      after = next
    } while (after !== undefined)
    yield* Effect.annotateLogs(Effect.logInfo("removed the tier's objects that this node does not use"), { count })
    if (unmarkedCount === 0) return
    const kept = Effect.logWarning(
      "the tier has objects that this node does not use and cannot prove to be its own; they are kept"
    )
    yield* Effect.annotateLogs(kept, { count: unmarkedCount })
  })
