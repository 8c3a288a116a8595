/**
 * What the suites of the object engine share: small objects, and a store that fails when it is told to.
 */
import * as References from "effect/References"
import * as MemoryObjectStore from "@effectmq/storage/MemoryObjectStore"
import * as ObjectEngine from "@effectmq/storage/ObjectEngine"
import { ObjectStore, ObjectStoreError, type ObjectStoreService } from "@effectmq/storage/ObjectStore"
import type { ShardEngine } from "@effectmq/storage/ShardEngine"
import type { StorageError } from "@effectmq/storage/StorageError"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"

/** So small that a few kilobytes exercise every path. */
export const smallObjects = {
  name: "s3",
  gatherMs: 0,
  batchBytesMax: 4096,
  segmentBytes: 6000,
  cacheBytes: 20_000,
  readAheadBytes: 8000,
  checkpointObjects: 5,
  tombstoneRetentionMs: 0,
  retryMs: 1,
  reopenMs: 1
} as const

export const engineOver = (
  store: ObjectStoreService,
  options: Partial<ObjectEngine.ObjectEngineOptions> = {}
): Layer.Layer<ShardEngine, StorageError> =>
  ObjectEngine.layer({ ...smallObjects, ...options }).pipe(
    Layer.provide(Layer.succeed(ObjectStore, store)),
    Layer.provide(Layer.succeed(References.MinimumLogLevel, "None"))
  )

/**
 * How a call goes wrong. `error`: nothing happens; so it is with half a body. `lost`: it happens, and the answer is lost. `late`: no answer in time, and it
 * happens afterwards. `throttled`: the store asks for patience.
 */
export type StoreFault = "error" | "lost" | "late" | "throttled"

export const storeFaults: ReadonlyArray<StoreFault> = ["error", "lost", "late", "throttled"]

const unreachable = new ObjectStoreError({ reason: "unreachable", message: "no whole answer came" })

/** A store in memory whose calls `fault` is asked about, by their number. */
export const faultyStore = () => {
  const inner = Effect.runSync(MemoryObjectStore.make)
  const self = {
    callCount: 0,
    fault: (_call: number): StoreFault | undefined => undefined,
    inner,
    store: inner
  }
  const faulty = <A, E>(call: Effect.Effect<A, E>): Effect.Effect<A, E | ObjectStoreError> =>
    Effect.suspend((): Effect.Effect<A, E | ObjectStoreError> => {
      const fault = self.fault(++self.callCount)
      // Others get their turn in every call, as over a network.
      const slow = Effect.andThen(Effect.yieldNow, call)
      if (fault === undefined) return slow
      if (fault === "throttled") return Effect.fail(new ObjectStoreError({ reason: "throttled", message: "slow down" }))
      if (fault === "error") return Effect.fail(unreachable)
      if (fault === "lost") return Effect.andThen(Effect.ignore(slow), Effect.fail(unreachable))
      setImmediate(() => setImmediate(() => Effect.runFork(Effect.ignore(call))))
      return Effect.fail(unreachable)
    })
  self.store = {
    put: (...given) => faulty(inner.put(...given)),
    putLarge: (...given) => faulty(inner.putLarge(...given)) as ReturnType<typeof inner.putLarge<never>>,
    get: (...given) => faulty(inner.get(...given)),
    head: (...given) => faulty(inner.head(...given)),
    list: (...given) => faulty(inner.list(...given)),
    deleteMany: (...given) => faulty(inner.deleteMany(...given))
  } as ObjectStoreService
  return self
}

/** All keys, in order. */
export const keysOf = async (store: ObjectStoreService): Promise<ReadonlyArray<string>> =>
  (await Effect.runPromise(store.list(""))).objects.map(({ key }) => key)
