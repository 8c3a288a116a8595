/**
 * A `Rewrite` of the tier: object by object, of shards that are open and of those that are not.
 */
import type { InTurn } from "@effectmq/runtime/scheduler/FairQueue"
import { type ShardId, shardIdFromString } from "@effectmq/schemas/ShardId"
import * as Effect from "effect/Effect"
import type { Rewrite } from "../ports/Rewrite.js"
import { StorageError } from "../StorageError.js"
import { definiteError } from "../WriteOutcome.js"
import { type BlockReader, batchesOfRun, hasBatch } from "../objects/BlockReader.js"
import { type Run, runBytes } from "../objects/Run.js"
import { SegmentBuilder } from "../objects/Segment.js"
import { toStorageError } from "../objectStores/StoreCalls.js"
import type { TierUpkeep } from "./TierUpkeep.js"

interface Tier {
  readonly blocks: BlockReader
  readonly upkeep: TierUpkeep
  /** Copies to the tier take turns with this. */
  readonly inTurn: InTurn
  /** The runs of shards, by name. A shard changes its map when it is opened. */
  readonly holders: ReadonlyArray<ReadonlyMap<string, { runs: ReadonlyArray<Run> }>>
}

const converted = async (blocks: BlockReader, id: ShardId, run: Run, rewrite: Rewrite): Promise<SegmentBuilder | undefined> => {
  if (!(await hasBatch(blocks, id, run, rewrite.isStale))) return undefined
  const builder = new SegmentBuilder()
  for await (const batch of batchesOfRun(blocks, id, run)) builder.add(await rewrite.convert(id, batch))
  return builder
}

export const rewriteTier = ({ blocks, holders, inTurn, upkeep }: Tier, rewrite: Rewrite): Effect.Effect<void, StorageError> =>
  Effect.gen(function* () {
    const attempt = <A>(run: () => Promise<A>) =>
      Effect.tryPromise({ try: run, catch: (cause) => toStorageError("rewriting the tier", cause) })
    const listed = () => holders.flatMap((map) => [...map].flatMap(([name, { runs }]) => runs.map((run) => ({ name, run }))))
    const all = yield* inTurn(Effect.sync(listed))
    rewrite.plan(all.reduce((bytes, { run }) => bytes + runBytes(run), 0))
    for (const { name, run } of all) {
      const id = shardIdFromString(name) as ShardId
      const holderOf = (wanted: Run) => holders.map((map) => map.get(name)).find((holder) => holder?.runs.includes(wanted))
      const swap = (from: Run, to: Run) => {
        const holder = holderOf(from)
        if (holder !== undefined) holder.runs = holder.runs.map((each) => (each === from ? to : each))
        return holder !== undefined
      }
      const step = Effect.gen(function* () {
        const builder = holderOf(run) && (yield* attempt(() => converted(blocks, id, run, rewrite)))
        if (builder !== undefined) yield* upkeep.replace(id, run, builder, swap)
      })
      yield* inTurn(step)
      yield* attempt(() => rewrite.advance(runBytes(run)))
    }
    while (upkeep.hasLeftovers) yield* inTurn(upkeep.sweep)
  }).pipe(
    Effect.mapError((cause) =>
      cause instanceof StorageError
        ? cause
        : definiteError({ reason: "io", message: `rewriting the tier: ${cause.message}`, cause })
    )
  )
