/**
 * Gives an engine a `SharedTier`, in which the replicas of a shard group keep one copy of their old records.
 *
 * It wraps a `TieredEngine` that has `writers`, above its encryption. Groups use that engine's own tier until they begin to share one.
 */
import assert from "node:assert"
import { liveOf, type Options } from "@effectmq/schemas/config/Live"
import { inTurns } from "@effectmq/runtime/scheduler/FairQueue"
import { sharedTierTopic } from "@effectmq/schemas/ReservedTopics"
import { nodeClock } from "@effectmq/runtime/clock/NodeClock"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Scope from "effect/Scope"
import { StoreAvailability } from "./objectStores/StoreAvailability.js"
import { StoreCalls } from "./objectStores/StoreCalls.js"
import { storedKeys } from "./objects/StoredKeys.js"
import { NodeTier } from "./tier/shared/NodeTier.js"
import { type TierKeys, TierObjects } from "./tier/shared/TierObjects.js"
import { tierLimitsOf, usesTier } from "./tier/tierPolicy.js"
import type { EncryptedStore, KeyringService } from "./encryption/Keyring.js"
import type { KeyStore } from "./ports/KeyStore.js"
import { ObjectStore } from "./ObjectStore.js"
import { ShardEngine, type ShardEngineService } from "./ShardEngine.js"
import type { StorageError } from "./StorageError.js"
import type { TieredEngineOptions } from "./TieredEngine.js"
import { copyMarkerName } from "./tier/writerMarks.js"
import { definiteError } from "./WriteOutcome.js"
import { wrapEngine } from "./wrapEngine.js"

export interface SharedTierOptions extends Omit<TieredEngineOptions, "takeSweepRequest" | "writers"> {
  /** Whether groups begin to share their tier. Without it, the engine only continues the groups that have begun. Default false. */
  readonly isEnabled?: boolean | undefined
  /** The keyring of the engine below. Without it, objects are not encrypted. */
  readonly keyring?: KeyringService | undefined
  /** How fast a node reads the objects of the groups that it leads, to find damage. 0 turns that off. Default 2 MiB. */
  readonly scrubBytesPerSecond?: number | undefined
  /** The pause of the scrub when no object is due. Default 1 minute. */
  readonly scrubIntervalMs?: number | undefined
}

const mebibyte = 1024 * 1024

/** A rotation wraps every stored key anew. If a copy did so with another master key, its original could no longer unwrap them. */
const keepingOriginalKeys = (store: KeyStore, isCopy: () => boolean): KeyStore => ({
  list: store.list,
  put: (key) =>
    Effect.gen(function* () {
      if (isCopy() && (yield* store.list).some(({ id }) => id === key.id)) {
        const advice = `delete shards/${copyMarkerName} on all running nodes once the original is retired`
        const message = `this cluster is a copy, and cannot rotate the keys in the shared tier while its original may use them; ${advice}`
        return yield* definiteError({ reason: "unsupported", message })
      }
      yield* store.put(key)
    })
})

/** Keys are shared only once a group needs them, because nodes that share no tier may have different master keys. */
const keysOf = (keyring: KeyringService, store: KeyStore, rewrite: EncryptedStore["rewrite"], scope: Scope.Scope): TierKeys => {
  let publish: Effect.Effect<void, StorageError> | undefined
  const first = Effect.gen(function* () {
    if (publish !== undefined) return publish
    const shared = yield* keyring.share(store)
    yield* keyring.register({ name: "tier", isShared: true, rewrite })
    publish = shared
    return shared
  }).pipe(Scope.provide(scope), inTurns(1))
  return { keyring, share: Effect.suspend(() => (publish === undefined ? first : Effect.succeed(publish))) }
}

export const make = (inner: ShardEngineService, given: Options<SharedTierOptions> = {}) =>
  Effect.gen(function* () {
    const live = liveOf(given)
    const { isEnabled = false, keyring } = live.current
    const writers = inner.tierWriters
    assert(writers !== undefined, "a shared tier needs a TieredEngine with writers below it")
    const [store, clock, scope] = [yield* ObjectStore, yield* nodeClock, yield* Effect.scope]
    const calls = yield* Effect.acquireRelease(
      Effect.map(Effect.context<never>(), (services) => new StoreCalls(new StoreAvailability(store, scope).store, services)),
      (calls) => Effect.sync(() => calls.stop())
    )
    const keyStore = keepingOriginalKeys(storedKeys(calls), () => tier.isCopy())
    const keys = keyring && keysOf(keyring, keyStore, (progress) => tier.rewrite(progress), scope)
    let objectCount = 0
    const tier: NodeTier = new NodeTier({
      calls,
      objects: new TierObjects(calls, keys, () => live.current.cacheBytes ?? 64 * mebibyte),
      writers,
      isEnabled,
      limits: () => tierLimitsOf(live.current),
      usesTier: (options) => usesTier(options, live.current.isUsual),
      now: () => clock.nowMs(),
      nextObjectName: () => `${Math.floor(clock.nowMs()).toString(36)}-${(objectCount++).toString(36)}-${writers.current}`,
      intervalMs: live.current.cleanIntervalMs ?? 10_000,
      scrubPace: () => ({
        bytesPerSecond: live.current.scrubBytesPerSecond ?? 2 * mebibyte,
        intervalMs: live.current.scrubIntervalMs ?? 60_000
      })
    })
    // A key rotation can begin right after the start, and must wrap the keys in the store anew too.
    if (keys !== undefined && (isEnabled || (yield* inner.list).some(({ topic }) => topic === sharedTierTopic))) yield* keys.share
    return wrapEngine(inner, { sharedTier: tier, tierFault: () => inner.tierFault?.() ?? tier.fault() })
  })

/** The engine of another layer, with an object store that all nodes use. */
export const layer = <E, R>(
  engine: Layer.Layer<ShardEngine, E, R>,
  options: Options<SharedTierOptions> = {}
): Layer.Layer<ShardEngine, E | StorageError, R | ObjectStore> =>
  Layer.effect(
    ShardEngine,
    Effect.flatMap(Layer.build(Layer.fresh(engine)), (context) => make(Context.get(context, ShardEngine), options))
  )
