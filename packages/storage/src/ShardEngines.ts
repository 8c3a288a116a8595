/**
 * The port that finds the engine a topic asked for: one engine of each name, composed from their layers.
 */
import type { EngineName } from "@effectmq/schemas/Ids"
import type { Options } from "@effectmq/schemas/config/Live"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as FileEngine from "./FileEngine.js"
import { ShardMoves } from "./moves/ShardMoves.js"
import * as MemoryEngine from "./MemoryEngine.js"
import type { PartitionHistory } from "./ports/PartitionHistory.js"
import type { ShardOptions } from "./Shard.js"
import { ShardEngine, type ShardEngineService } from "./ShardEngine.js"
import type { StorageError } from "./StorageError.js"
import { definiteError } from "./WriteOutcome.js"

export interface ShardEnginesService {
  /** Fails with `no-engine` where this deployment does not have it. */
  engine(name: EngineName): Effect.Effect<ShardEngineService, StorageError>
  readonly all: ReadonlyArray<ShardEngineService>
  /** Removes the shards of deleted topics of that name, and none of a topic that has the name now. Absent where the two cannot be told apart. */
  removeDeleted?(tenant: string, name: string): Effect.Effect<void, StorageError>
  /** The partitions of a topic that an engine has, without a listing of all its shards. undefined if only a listing can tell. */
  partitionsOf?(engine: EngineName, tenant: string, topic: string): Effect.Effect<ReadonlyArray<number>, StorageError> | undefined
  /** The history of a partition that was opened through these engines. Absent where no histories are recorded. */
  historyOf?(topicId: number, partition: number): PartitionHistory | undefined
  /** The sizes of the tenant's open shards that hold messages. Absent outside a shard group. */
  messageSizesOf?(tenant: string): Iterable<number>
}

export class ShardEngines extends Context.Service<ShardEngines, ShardEnginesService>()("@effectmq/storage/ShardEngines") {}

/** Says what there is instead, and where to look. */
export const noEngine = (name: EngineName, present: ReadonlyArray<EngineName>): StorageError =>
  definiteError({
    reason: "no-engine",
    message: `this node has no storage engine ${name}, only ${present.join(", ")}: see the settings storage.${name}.*`
  })

/** Why no topic can be kept so: the engine is not there, or cannot promise this. undefined: it can. */
export const problemOf = (engines: ShardEnginesService, name: EngineName, options: ShardOptions): StorageError | undefined => {
  const engine = engines.all.find((one) => one.name === name)
  if (engine === undefined) return noEngine(name, [...engines.all.map((one) => one.name)])
  const problem =
    options.tier?.isOn === true && engine.hasTier !== true
      ? "has no tier, so remote.storage.enable cannot be true: storage.tier.store is for topics of engine file"
      : engine.unsupported?.(options)
  return problem === undefined ? undefined : definiteError({ reason: "unsupported", message: `engine ${name} ${problem}` })
}

/** Of several engines of one name the last counts. `run` is for what goes on in the background: shards on their way to another engine. */
export const make = (
  engines: ReadonlyArray<ShardEngineService>,
  run: (effect: Effect.Effect<void>) => void = Effect.runFork
): ShardEnginesService => {
  const moves = new ShardMoves(engines, run)
  const all = engines.map((engine) => moves.movable(engine))
  const engineByName = new Map(all.map((engine) => [engine.name, engine]))
  return {
    all,
    partitionsOf: (engine, tenant, topic) => moves.partitionsOf(engine, tenant, topic),
    engine: (name) => {
      const engine = engineByName.get(name)
      return engine === undefined ? Effect.fail(noEngine(name, [...engineByName.keys()])) : Effect.succeed(engine)
    }
  }
}

/** The engines of these layers, whatever adapters they are. */
export const layerOf = <E, R>(engines: ReadonlyArray<Layer.Layer<ShardEngine, E, R>>): Layer.Layer<ShardEngines, E, R> =>
  Layer.effect(
    ShardEngines,
    Effect.gen(function* () {
      const built = yield* Effect.forEach(engines, (engine) =>
        Effect.map(Layer.build(Layer.fresh(engine)), Context.get(ShardEngine))
      )
      const runFork = Effect.runForkWith(yield* Effect.context<never>())
      const scope = yield* Effect.scope
      return make(built, (effect) => void runFork(Effect.forkIn(effect, scope)))
    })
  )

/**
 * An engine whose module, with the packages that it needs, is loaded only when the layer is built: a start without it stays quick.
 *
 *     ShardEngines.lazy(async () => (await import("@effectmq/storage/RocksEngine")).layer({ directory }))
 */
export const lazy = <E, R>(load: () => Promise<Layer.Layer<ShardEngine, E, R>>): Layer.Layer<ShardEngine, E | StorageError, R> =>
  Layer.unwrap(
    Effect.tryPromise({
      try: load,
      catch: (cause) =>
        definiteError({ reason: "no-engine", message: `a storage engine's package cannot be loaded: ${String(cause)}`, cause })
    })
  )

/** Provides the engine `memory`, the engine `file` if a directory is given, and the engines in `others`. */
export const layer = <E = never, R = never>(options: {
  readonly memory?: Options<MemoryEngine.MemoryEngineOptions> | undefined
  readonly file?: Options<FileEngine.FileEngineOptions> | undefined
  readonly others?: ReadonlyArray<Layer.Layer<ShardEngine, E, R>> | undefined
}): Layer.Layer<ShardEngines, E | StorageError, R> =>
  layerOf<E | StorageError, R>([
    MemoryEngine.layer(options.memory),
    ...(options.file === undefined ? [] : [FileEngine.layer(options.file)]),
    ...(options.others ?? [])
  ])
