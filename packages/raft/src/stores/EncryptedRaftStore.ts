/**
 * Encryption at rest for any Raft store: the data of commands and the chunks of snapshots are stored as envelopes. Terms, votes and
 * membership stay plain. What was stored before encryption was turned on is read as it is, until a `KeyRotation` has replaced it.
 */
import * as Semaphore from "effect/Semaphore"
import type { Entry } from "@effectmq/schemas/raft/Entry"
import type { SnapshotMeta } from "@effectmq/schemas/raft/SnapshotMeta"
import { envelopeOverheadBytes, generationOf, isEnvelope } from "@effectmq/storage/encryption/Envelope"
import { Keyring } from "@effectmq/storage/encryption/Keyring"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { RaftStore, RaftStoreError, type RaftStoreService } from "../RaftStore.js"

const entryContext = ({ index, term }: Entry) => Buffer.from(`raft entry ${index} of term ${term}`)
const chunkContext = (index: number, chunk: number) => Buffer.from(`chunk ${chunk} of raft snapshot ${index}`)

const resized = (snapshot: SnapshotMeta, sign: 1 | -1): SnapshotMeta => ({
  ...snapshot,
  bytes: snapshot.bytes + sign * snapshot.chunks * envelopeOverheadBytes
})

export const make = (store: RaftStoreService) =>
  Effect.gen(function* () {
    const keyring = yield* Keyring
    const snapshotting = (yield* Semaphore.make(1)).withPermits(1)

    const decrypt = (context: Uint8Array, bytes: Uint8Array): Effect.Effect<Uint8Array, RaftStoreError> =>
      isEnvelope(bytes)
        ? Effect.mapError(
            keyring.decrypt(context, bytes),
            (cause) =>
              new RaftStoreError({ reason: cause.reason === "corrupt" ? "damaged" : "io", message: cause.message, cause })
          )
        : Effect.succeed(bytes)

    const { stored } = store
    const entries = yield* Effect.forEach(stored.entries, (entry) =>
      entry.kind === "command"
        ? Effect.map(decrypt(entryContext(entry), entry.data), (data): Entry => ({ ...entry, data }))
        : Effect.succeed(entry)
    )
    let { snapshot } = stored
    if (snapshot !== undefined) {
      const first = yield* store.readSnapshotChunk(snapshot.index, 0)
      yield* decrypt(chunkContext(snapshot.index, 0), first)
      if (isEnvelope(first)) snapshot = resized(snapshot, -1)
    }
    let lastIndex = Math.max(entries.at(-1)?.index ?? 0, snapshot?.index ?? 0)
    let isStaging = false
    /** The last entry that may have an older key than this generation. */
    let stale = { generation: 0, lastIndex }

    const encrypted = (entry: Entry): Entry =>
      entry.kind === "command" ? { ...entry, data: keyring.encrypt("", entryContext(entry), entry.data) } : entry

    const read = (index: number, chunk: number) =>
      Effect.flatMap(store.readSnapshotChunk(index, chunk), (bytes) => decrypt(chunkContext(index, chunk), bytes))

    const stage = (wanted: SnapshotMeta, chunk: number, data: Uint8Array) =>
      Effect.suspend(() =>
        store.stageSnapshotChunk(resized(wanted, 1), chunk, keyring.encrypt("", chunkContext(wanted.index, chunk), data))
      )

    /** A snapshot that was taken, or begun, before the key changed. */
    const renew = (old: SnapshotMeta, generation: number) =>
      Effect.gen(function* () {
        if (generationOf(yield* store.readSnapshotChunk(old.index, 0)) >= generation) return
        for (let chunk = 0; chunk < old.chunks; chunk++) yield* stage(old, chunk, yield* read(old.index, chunk))
        yield* store.completeSnapshot(resized(old, 1), "keep")
      })

    const service: RaftStoreService = {
      stored: { ...stored, entries, snapshot },
      persist: (write) =>
        Effect.suspend(() => {
          lastIndex = write.entries?.at(-1)?.index ?? lastIndex
          // A new leader may cut the log, and an idle cluster never reaches the old end again.
          stale.lastIndex = Math.min(stale.lastIndex, lastIndex)
          return store.persist({ ...write, entries: write.entries?.map(encrypted) })
        }),
      stageSnapshotChunk: (wanted, chunk, data) =>
        snapshotting(
          Effect.suspend(() => {
            isStaging = true
            return stage(wanted, chunk, data)
          })
        ),
      completeSnapshot: (wanted, log) =>
        snapshotting(
          Effect.map(store.completeSnapshot(resized(wanted, 1), log), () => {
            snapshot = wanted
            isStaging = false
          })
        ),
      readSnapshotChunk: read,
      compact: (index) => store.compact(index),
      ...(store.vacuum && { vacuum: store.vacuum }),
      ...(store.scrub && { scrub: store.scrub })
    }

    let takeSnapshot: Effect.Effect<unknown, { readonly message: string }> = Effect.void
    yield* keyring.register({
      name: "metadata",
      useSnapshots: (given) => {
        takeSnapshot = given
      },
      rewrite: ({ generation }) =>
        Effect.gen(function* () {
          if (stale.generation !== generation) stale = { generation, lastIndex }
          yield* takeSnapshot
          const replace = Effect.gen(function* () {
            if (snapshot === undefined || snapshot.index < stale.lastIndex || isStaging) {
              return yield* new RaftStoreError({ reason: "locked", message: "the metadata wait for their next snapshot" })
            }
            yield* renew(snapshot, generation)
            yield* store.compact(snapshot.index)
            yield* store.vacuum ?? Effect.void
          })
          yield* snapshotting(replace)
          return {}
        })
    })
    return service
  })

/** The store of another Layer, encrypted. */
export const layer = <E, R>(store: Layer.Layer<RaftStore, E, R>): Layer.Layer<RaftStore, E | RaftStoreError, R | Keyring> =>
  Layer.effect(
    RaftStore,
    Effect.flatMap(Layer.build(Layer.fresh(store)), (context) => make(Context.get(context, RaftStore)))
  )
