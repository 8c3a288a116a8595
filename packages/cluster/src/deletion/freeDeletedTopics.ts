/**
 * Frees the space of deleted topics on a node whose disk is full.
 *
 * A replica normally removes a topic's shards when it applies the removal from its group's journal. That needs space for all earlier entries,
 * and a majority of replicas that can still write. So a node without space acts on the metadata instead, and trims its own copies to their ends.
 * The shards keep their offsets, and need no space for further batches, so the journal can apply the remaining entries and the removal.
 */
import { nameKey } from "@effectmq/metadata/core/image/Image"
import type { MetadataService } from "@effectmq/metadata/Metadata"
import type { ShardId } from "@effectmq/schemas/ShardId"
import type { EngineSpace } from "@effectmq/storage/ShardEngine"
import * as Effect from "effect/Effect"
import type { Scope } from "effect/Scope"
import { tenantOfStored } from "../engines/namespace.js"

export interface DeletedTopicsOptions {
  readonly metadata: Pick<MetadataService, "onChange" | "sync">
  readonly spaces: ReadonlyArray<EngineSpace>
  /** Whether the disk may soon be full. Otherwise the journal has room to apply a removal, and the deletion is not followed up. */
  readonly isLow: () => boolean
}

const keyOf = (id: ShardId): string => nameKey(tenantOfStored(id), id.topic)

export const freeDeletedTopics = ({ isLow, metadata, spaces }: DeletedTopicsOptions): Effect.Effect<void, never, Scope> =>
  Effect.gen(function* () {
    /** Names that this process has seen deleted. A name that is merely absent may belong to metadata that a restore has lost. */
    let deletedKeys = new Set<string>()
    let isRunning = false

    const trimOnce = Effect.gen(function* () {
      const found = spaces.flatMap((space) =>
        (space.prepareTrims?.((id) => deletedKeys.has(keyOf(id))) ?? []).map((shard) => ({ ...shard, space }))
      )
      deletedKeys = new Set(isLow() ? found.map(({ id }) => keyOf(id)) : [])
      const due = found.filter(({ space }) => space.isExhausted())
      if (due.length === 0) return
      // The journal can be ahead of this node's metadata, so the records may belong to a successor of the same name.
      // They cannot if the name is still free after their ends were noted.
      const { topicsByName } = yield* metadata.sync
      for (const { id, trim } of due) {
        if (topicsByName.has(keyOf(id))) deletedKeys.delete(keyOf(id))
        else trim()
      }
    })

    const follow = Effect.gen(function* () {
      // The first pass comes at once, because a producer may soon create the topic again.
      yield* Effect.yieldNow
      while (deletedKeys.size > 0) {
        yield* Effect.ignore(trimOnce)
        yield* Effect.sleep(1000)
      }
      isRunning = false
    })

    const [runtime, scope] = yield* Effect.all([Effect.context(), Effect.scope])
    const stop = metadata.onChange(({ topics }) => {
      if (topics.removed.size === 0 || !isLow()) return
      for (const { name, tenant } of topics.removed.values()) deletedKeys.add(nameKey(tenant, name))
      if (isRunning) return
      isRunning = true
      Effect.runForkWith(runtime)(Effect.forkIn(follow, scope, { startImmediately: true }))
    })
    yield* Effect.addFinalizer(() => Effect.sync(stop))
  })
