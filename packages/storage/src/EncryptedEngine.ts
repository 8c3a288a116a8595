/**
 * Encryption at rest for any engine: it gets batches as `Envelope` describes them, so its log, segments, indexes, objects, caches, tier and
 * backups hold no key, value or header of a record. See docs/architecture/storage.md#encryption-at-rest.
 */
import { byShardId, LargeWeakMap } from "@effectmq/runtime/collections/LargeWeakMap"
import { batchHeaderSizeBytes } from "@effectmq/schemas/record/RecordBatch"
import { tierTopic } from "@effectmq/schemas/ReservedTopics"
import { untilNextTurnOf } from "@effectmq/runtime/scheduler/turns"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { generationOf, isEncryptedBatch } from "./encryption/Envelope.js"
import { trimFrames } from "./batches/FrameMemory.js"
import { EncryptedShard } from "./engines/encrypted/EncryptedShard.js"
import { KeyIndexes } from "./engines/encrypted/KeySearch.js"
import { RecentBatches } from "./engines/encrypted/RecentBatches.js"
import { ShardCipher } from "./encryption/ShardCipher.js"
import { Keyring, type KeyringService, type RewriteProgress } from "./encryption/Keyring.js"
import type { Rewrite } from "./ports/Rewrite.js"
import type { Shard, ShardOptions } from "./Shard.js"
import { ShardEngine, type ShardEngineService } from "./ShardEngine.js"
import type { StorageError } from "./StorageError.js"
import { wrapEngine } from "./wrapEngine.js"

/** Keeps getters: `durability` may follow a setting. */
const withCipher = (options: ShardOptions, cipher: ShardCipher): ShardOptions =>
  Object.create(Object.getPrototypeOf(options), {
    ...Object.getOwnPropertyDescriptors(options),
    cipher: { value: cipher, enumerable: true }
  })

/** Work between two pauses of a rewrite. */
const sliceMs = 4

const trimMs = 10_000

const rewriteOf = (keyring: KeyringService, progress: RewriteProgress): Rewrite => {
  // The tier reads its journal below the encryption, also after a time in which it was off. It holds only names of objects.
  const isStale: Rewrite["isStale"] = (id, batch) =>
    id.topic !== tierTopic &&
    batch.length > batchHeaderSizeBytes &&
    (!isEncryptedBatch(batch) || generationOf(batch, batchHeaderSizeBytes) < progress.generation)
  let workedMs = 0
  return {
    ...progress,
    isStale,
    convert: async (id, batch) => {
      if (!isStale(id, batch)) return batch
      if (workedMs >= sliceMs) {
        await new Promise((resolve) => setTimeout(resolve, 2 * sliceMs))
        await progress.advance(0)
        await untilNextTurnOf("storage.key-rotation")
        workedMs = 0
      }
      const startMs = performance.now()
      const cipher = new ShardCipher(keyring, id)
      const converted = cipher.encrypt(cipher.decryptNow(batch) ?? (await cipher.decrypt(batch)))
      workedMs += performance.now() - startMs
      return converted
    }
  }
}

export const make = (engine: ShardEngineService) =>
  Effect.gen(function* () {
    const keyring = yield* Keyring
    const published = engine.keys === undefined ? Effect.void : yield* keyring.share(engine.keys)
    const indexes = new KeyIndexes()
    const recent = new RecentBatches()
    yield* Effect.sync(trimFrames).pipe(Effect.delay(trimMs), Effect.forever, Effect.interruptible, Effect.forkScoped)
    const wrappers = new LargeWeakMap<Shard, Shard>(byShardId)
    yield* keyring.register({
      name: engine.name,
      isShared: engine.keys !== undefined,
      rewrite: (progress) =>
        engine.rewrite?.(rewriteOf(keyring, progress)) ??
        Effect.fail({ message: `engine ${engine.name} cannot rewrite what it has stored: only new records get the new key` })
    })
    const open: ShardEngineService["open"] = (id, options) =>
      Effect.gen(function* () {
        yield* published
        const cipher = new ShardCipher(keyring, id)
        const stored = yield* engine.open(id, withCipher(options, cipher))
        // A journal's log is read only after a restart, so its entries would merely push other batches out.
        const isJournal = options.syncsAlone === true
        const shard = wrappers.get(stored) ?? new EncryptedShard(stored, cipher, indexes, isJournal ? undefined : recent)
        wrappers.set(stored, shard)
        return shard
      })
    return wrapEngine(engine, { open })
  })

/** The engine of another Layer, encrypted. A tier goes inside. */
export const layer = <E, R>(engine: Layer.Layer<ShardEngine, E, R>): Layer.Layer<ShardEngine, E | StorageError, R | Keyring> =>
  Layer.effect(
    ShardEngine,
    Effect.flatMap(Layer.build(Layer.fresh(engine)), (context) => make(Context.get(context, ShardEngine)))
  )
