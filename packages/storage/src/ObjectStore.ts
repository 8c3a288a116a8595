/**
 * The port of an object store: whole objects under keys, read by range and replaced under a condition. Adapters:
 * `MemoryObjectStore.layer`, `S3ObjectStore.layer`, `AzureObjectStore.layer`, `HdfsObjectStore.layer`.
 *
 * Invariants
 * - An object is there whole or not at all. Whoever reads after a `put` has succeeded reads what it put, and so does `list`.
 * - Of several puts under the same condition at most one succeeds. An adapter that lost the answer of a conditional put finds out
 *   whether it was the one: `conflict` always means that the object is another's.
 * - An adapter repeats what may be repeated and gives each call a time limit. What it reports has lasted.
 * - A key is 1 to 900 characters of `A-Za-z0-9._=-`, in parts divided by `/`; no part is empty, `.` or `..`. One key is never the
 *   beginning of another's path: beside `a/b` there is no `a/b/c`.
 */
import * as Context from "effect/Context"
import * as Data from "effect/Data"
import type * as Effect from "effect/Effect"

/**
 * - `absent`: no such object. `conflict`: the condition of a put does not hold. `throttled`: the store asks for patience, also after
 *   the adapter had some. `refused`: it will not do this: rights, a bad name, no room. `unreachable`: no whole answer came; a put
 *   may have happened or may still happen.
 */
export type ObjectStoreErrorReason = "absent" | "conflict" | "throttled" | "refused" | "unreachable"

export class ObjectStoreError extends Data.TaggedError("ObjectStoreError")<{
  readonly reason: ObjectStoreErrorReason
  /** What was being done and what the store said, in words a log reader understands. */
  readonly message: string
  readonly cause?: unknown
}> {}

/** What the store calls this content of an object. Equal bytes may have equal versions: what is compared must differ in its bytes. */
export type ObjectVersion = string

export interface ObjectInfo {
  readonly key: string
  readonly sizeBytes: number
  /** When it was put, by the clock of the store; ms since 1970. */
  readonly modifiedMs: number
}

export interface ObjectContent {
  readonly bytes: Buffer
  readonly version: ObjectVersion
  /** Of the whole object. */
  readonly sizeBytes: number
}

/** `absent`: only where there is none. A version: only in place of that one. */
export type PutCondition = "absent" | { readonly version: ObjectVersion }

/** The bytes of a large object, which an adapter reads in parts: several at once, and one again where it has to be sent again. */
export interface ObjectSource<E> {
  readonly sizeBytes: number
  /** Exactly the bytes from `start` up to `end`. */
  read(start: number, end: number): Effect.Effect<Uint8Array, E>
}

export interface ListOptions {
  /** Goes on after this key. */
  readonly after?: string | undefined
  /** Most objects of a page; 1000, which is also the most. */
  readonly countMax?: number | undefined
}

export interface ObjectPage {
  /** In the order of their keys' bytes. */
  readonly objects: ReadonlyArray<ObjectInfo>
  /** What to give as `after` for the next page; undefined after the last. */
  readonly next: string | undefined
}

export interface ObjectStoreService {
  /** Stores an object in one request: up to some MiB. Without a condition it replaces what is there. */
  put(key: string, bytes: Uint8Array, condition?: PutCondition): Effect.Effect<ObjectVersion, ObjectStoreError>
  /** Stores a large object in parts; it replaces what is there once all of it has arrived. */
  putLarge<E>(key: string, source: ObjectSource<E>): Effect.Effect<ObjectVersion, ObjectStoreError | E>
  /** The object, or its bytes from `start` up to `end`, as many of them as there are. */
  get(key: string, range?: { readonly start: number; readonly end: number }): Effect.Effect<ObjectContent, ObjectStoreError>
  head(key: string): Effect.Effect<ObjectInfo & { readonly version: ObjectVersion }, ObjectStoreError>
  /** The objects whose keys begin with `prefix`, page by page. */
  list(prefix: string, options?: ListOptions): Effect.Effect<ObjectPage, ObjectStoreError>
  /** Any number of them; one that is not there is no error. */
  deleteMany(keys: ReadonlyArray<string>): Effect.Effect<void, ObjectStoreError>
}

export class ObjectStore extends Context.Service<ObjectStore, ObjectStoreService>()("@effectmq/storage/ObjectStore") {}

/** Why `key` names no object; undefined where it does. */
export const keyProblem = (key: string): string | undefined => {
  if (key.length < 1 || key.length > 900) return "a key has 1 to 900 characters"
  if (!/^[A-Za-z0-9._=-]+(\/[A-Za-z0-9._=-]+)*$/.test(key)) return "a key has parts of A-Za-z0-9._=- divided by /"
  return key.split("/").some((part) => part === "." || part === "..") ? "no part of a key is . or .." : undefined
}
