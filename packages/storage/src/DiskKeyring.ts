/**
 * A keyring whose node keys are stored in a directory, wrapped by the `MasterKey`. It makes its first key when it finds none.
 *
 * Invariants
 * - A key encrypts only once it is durable here, and in a shared store before anything is written there.
 * - If any stored key cannot be unwrapped, the Layer fails and has written nothing.
 * - The key of a generation exists only after all older keys were wrapped anew.
 */
import assert from "node:assert"
import { randomBytes } from "node:crypto"
import { inTurns } from "@effectmq/runtime/scheduler/FairQueue"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Option from "effect/Option"
import { Disk } from "./disk/Disk.js"
import { fileOfBytes } from "./ports/EngineBackup.js"
import { keyIdOf } from "./encryption/Envelope.js"
import { DataKeys } from "./encryption/DataKeys.js"
import { KeyDirectory, keyFileOf } from "./encryption/KeyDirectory.js"
import { keyBytes } from "./encryption/keyWrap.js"
import { type EncryptedStore, Keyring, type KeyringService, keysFolder } from "./encryption/Keyring.js"
import type { KeyStore, StoredKey } from "./ports/KeyStore.js"
import { MasterKey } from "./encryption/MasterKey.js"
import * as NodeDisk from "./disk/NodeDisk.js"
import type { StorageError } from "./StorageError.js"
import { definiteError } from "./WriteOutcome.js"

export interface DiskKeyringOptions {
  readonly directory: string
}

/** A node starts without a shared store that does not answer. */
const sharedWaitMsMax = 5000

const generationOfId = (id: string): number => Number.parseInt(id.slice(0, 8), 16)

const during = <A>(set: Set<A>, item: A) =>
  Effect.acquireRelease(
    Effect.sync(() => void set.add(item)),
    () => Effect.sync(() => set.delete(item))
  )

export const make = ({ directory }: DiskKeyringOptions) =>
  Effect.gen(function* () {
    const master = yield* MasterKey
    const local = new KeyDirectory(yield* Disk, directory)
    const keys = new DataKeys()
    const ownById = new Map<string, StoredKey>()
    const shared = new Set<KeyStore>()
    const stores = new Set<EncryptedStore>()
    const writing = inTurns(1)
    const fetching = inTurns(1)

    const load = (where: string) => (key: StoredKey) =>
      Effect.gen(function* () {
        const secret = keys.nodeKey(key.id) ?? (yield* master.unwrap(key.wrapped))
        keys.add(key.id, secret)
        return secret
      }).pipe(
        Effect.mapError((cause) => {
          const message = `the data is encrypted, and key ${key.id} of ${where} cannot be unwrapped: ${cause.message}`
          return definiteError({ reason: "io", message, cause })
        })
      )
    const loadShared = load("the object store")

    const keep = (key: StoredKey) => Effect.map(local.put(key), () => void ownById.set(key.id, key))

    /** Shared stores first: what is found on the disk after a crash is there too. */
    const create = (generation: number) =>
      Effect.gen(function* () {
        const secret = randomBytes(keyBytes)
        const id = generation.toString(16).padStart(8, "0") + randomBytes(8).toString("hex")
        const key = { id, wrapped: yield* master.wrap(secret) }
        // A token that may encrypt but not decrypt must be noticed now, not at the next start.
        if (!secret.equals(yield* master.unwrap(key.wrapped))) {
          return yield* definiteError({ reason: "io", message: "the master key does not give back what it has wrapped" })
        }
        for (const store of shared) yield* store.put(key)
        yield* keep(key)
        keys.add(id, secret)
        return id
      })

    for (const key of yield* local.list) {
      yield* load(directory)(key)
      ownById.set(key.id, key)
    }
    let rewritten = yield* local.rewritten
    const isNew = ownById.size === 0
    let usage: "none" | "used" | "discarded" = isNew ? "none" : "used"
    let currentId = [...ownById.keys()].at(-1) ?? (yield* create(1))
    keys.activate(currentId)
    const current = () => ({ ...(ownById.get(currentId) as StoredKey), generation: generationOfId(currentId) })

    const rewrap = (key: StoredKey) =>
      Effect.map(Effect.flatMap(loadShared(key), master.wrap.bind(master)), (wrapped) => ({ id: key.id, wrapped }))

    const fetch = (id: string) =>
      Effect.gen(function* () {
        for (const store of shared) {
          if (keys.nodeKey(id) !== undefined) return
          const key = (yield* store.list).find((one) => one.id === id)
          if (key !== undefined) yield* loadShared(key)
        }
      })

    const decrypt: KeyringService["decrypt"] = (context, envelope) =>
      Effect.gen(function* () {
        const id = keyIdOf(envelope)
        if (keys.nodeKey(id) === undefined) yield* fetching(fetch(id))
        const plain = yield* Effect.try({ try: () => keys.decrypt(context, envelope), catch: (error) => error as StorageError })
        if (plain !== undefined) return plain
        const message = `${Buffer.from(context)} is encrypted with key ${id}, which is not in ${directory}: restore it from a backup`
        return yield* definiteError({ reason: "io", message })
      })

    const service: KeyringService = {
      current,
      isNew,
      discardUnused: Effect.suspend(() => {
        if (usage !== "none") return Effect.void
        usage = "discarded"
        return local.remove(current())
      }),
      encrypt: (tenant, context, plain, headroom, memory) => {
        assert(usage !== "discarded", "a discarded key encrypts nothing")
        usage = "used"
        return keys.encrypt(tenant, context, plain, headroom, memory)
      },
      decryptNow: (context, envelope, mayOverwrite) => keys.decrypt(context, envelope, mayOverwrite),
      decrypt,
      share: (store) =>
        Effect.gen(function* () {
          const found = yield* Effect.option(Effect.timeout(store.list, sharedWaitMsMax))
          yield* Effect.forEach(
            Option.getOrElse(found, () => []),
            loadShared
          )
          yield* writing(during(shared, store))
          let isThere = false
          const publish = Effect.gen(function* () {
            const all = yield* store.list
            // A node with another master key must not write what the others cannot read.
            yield* Effect.forEach(all, loadShared)
            if (!all.some(({ id }) => id === currentId)) yield* store.put(current())
            isThere = true
          })
          const once = Effect.suspend(() => (isThere ? Effect.void : publish))
          return Effect.suspend(() => (isThere ? Effect.void : writing(once)))
        }),
      rotate: (generation) =>
        Effect.gen(function* () {
          if (generation <= generationOfId(currentId)) return
          for (const key of [...ownById.values()]) yield* Effect.flatMap(rewrap(key), keep)
          for (const store of shared) for (const key of yield* store.list) yield* store.put(yield* rewrap(key))
          currentId = yield* create(generation)
          keys.activate(currentId)
        }).pipe(writing),
      register: (store) => during(stores, store),
      stores: () => [...stores],
      rewritten: (name) => rewritten[name] ?? 0,
      noteRewritten: (name, generation) =>
        Effect.gen(function* () {
          const next = { ...rewritten, [name]: generation }
          yield* local.putRewritten(next)
          rewritten = next
        }).pipe(writing),
      files: () => Array.from(ownById.values(), keyFileOf).map(({ bytes, name }) => fileOfBytes(`${keysFolder}/${name}`, bytes))
    }
    return service
  })

/** On whatever disk is provided. */
export const layerDisk = (options: DiskKeyringOptions): Layer.Layer<Keyring, StorageError, MasterKey | Disk> =>
  Layer.effect(Keyring, make(options))

export const layer = (options: DiskKeyringOptions): Layer.Layer<Keyring, StorageError, MasterKey> =>
  Layer.provide(layerDisk(options), NodeDisk.layer)
