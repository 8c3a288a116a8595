/**
 * An object store in memory: for tests, and gone with the process. As in S3, equal bytes have equal versions.
 */
import * as Clock from "effect/Clock"
import { createHash } from "node:crypto"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import {
  keyProblem,
  ObjectStore,
  ObjectStoreError,
  type ObjectStoreService,
  type ObjectVersion,
  type PutCondition
} from "./ObjectStore.js"

const pageCountMax = 1000

interface Held {
  readonly bytes: Buffer
  readonly version: ObjectVersion
  readonly modifiedMs: number
}

const absent = (key: string) => new ObjectStoreError({ reason: "absent", message: `there is no object ${key}` })

const isMet = (held: Held | undefined, condition: PutCondition | undefined): boolean =>
  condition === undefined || (condition === "absent" ? held === undefined : held?.version === condition.version)

export const make: Effect.Effect<ObjectStoreService> = Effect.map(Clock.Clock, (clock) => {
  const heldByKey = new Map<string, Held>()

  const put = (key: string, bytes: Uint8Array, condition?: PutCondition) =>
    Effect.suspend(() => {
      const problem = keyProblem(key)
      if (problem !== undefined) return Effect.fail(new ObjectStoreError({ reason: "refused", message: problem }))
      if (!isMet(heldByKey.get(key), condition))
        return Effect.fail(new ObjectStoreError({ reason: "conflict", message: `the object ${key} was changed concurrently` }))
      const version = createHash("md5").update(bytes).digest("hex")
      heldByKey.set(key, { bytes: Buffer.from(bytes), version, modifiedMs: clock.currentTimeMillisUnsafe() })
      return Effect.succeed(version)
    })

  const find = (key: string) =>
    Effect.suspend(() => {
      const held = heldByKey.get(key)
      return held === undefined ? Effect.fail(absent(key)) : Effect.succeed(held)
    })

  return {
    put,
    putLarge: (key, source) => Effect.flatMap(source.read(0, source.sizeBytes), (bytes) => put(key, bytes)),
    get: (key, range) =>
      Effect.map(find(key), ({ bytes, version }) => ({
        bytes: Buffer.from(range === undefined ? bytes : bytes.subarray(range.start, range.end)),
        version,
        sizeBytes: bytes.length
      })),
    head: (key) =>
      Effect.map(find(key), ({ bytes, version, modifiedMs }) => ({ key, sizeBytes: bytes.length, version, modifiedMs })),
    list: (prefix, { after = "", countMax = pageCountMax } = {}) =>
      Effect.sync(() => {
        // All characters of keys are ASCII: the order of strings is that of their bytes.
        const keys = [...heldByKey.keys()].filter((key) => key.startsWith(prefix) && key > after).sort()
        const page = keys.slice(0, Math.min(countMax, pageCountMax))
        const objects = page.map((key) => {
          const { bytes, modifiedMs } = heldByKey.get(key) as Held
          return { key, sizeBytes: bytes.length, modifiedMs }
        })
        return { objects, next: page.length < keys.length ? page.at(-1) : undefined }
      }),
    deleteMany: (keys) =>
      Effect.sync(() => {
        for (const key of keys) heldByKey.delete(key)
      })
  }
})

export const layer: Layer.Layer<ObjectStore> = Layer.effect(ObjectStore, make)
