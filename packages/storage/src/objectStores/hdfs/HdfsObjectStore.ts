/**
 * HDFS as an object store, over WebHDFS or HttpFS.
 *
 * An object is a folder `<key>@` with one file for each time that it was put, `1`, `2` and so on: the greatest number counts. A file is
 * written under a passing name and renamed once it is whole. HDFS renames nothing onto a file that is there, so of two that replace the
 * same version one succeeds. The number of a replaced file is free again, so a put counts only if it is the newest after its rename.
 *
 * Who a node is is said by a user name. Kerberos is not spoken.
 */
import { nodeClock, postponedMs } from "@effectmq/runtime/clock/NodeClock"
import * as HttpClient from "effect/http/HttpClient"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { httpClient } from "./httpClient.js"
import { type HdfsFile, WebHdfs, type WebHdfsOptions } from "./WebHdfs.js"
import {
  keyProblem,
  type ObjectContent,
  type ObjectInfo,
  type ObjectSource,
  ObjectStore,
  ObjectStoreError,
  type ObjectStoreService,
  type ObjectVersion,
  type PutCondition
} from "../../ObjectStore.js"

export interface HdfsObjectStoreOptions extends WebHdfsOptions {
  /** Folder of all objects, `/effectmq` for instance. */
  readonly folder: string
  /** Numbers from 0 to 1, for names that no other node has. */
  readonly random?: (() => number) | undefined
}

const pageCountMax = 1000
const renamesMax = 100
const passingPrefix = "new-"
/** After this nobody writes to a file with a passing name any more. */
const passingMsMax = 24 * 3_600_000
/** Files whose place is remembered, for reads by range: such objects are never replaced. */
const knownMax = 10_000

interface Found {
  readonly number: number
  readonly file: HdfsFile
}

interface Placed extends Found {
  /** Of the object's folder. */
  readonly path: string
}

const absent = (key: string) => new ObjectStoreError({ reason: "absent", message: `there is no object ${key}` })
const conflict = (key: string) =>
  new ObjectStoreError({ reason: "conflict", message: `the object ${key} was changed concurrently` })

const notStored = (key: string, why: string) =>
  new ObjectStoreError({ reason: "unreachable", message: `HDFS: the object ${key} was not stored: ${why}` })

const isAbsent = ({ reason }: ObjectStoreError): boolean => reason === "absent"

/** A folder that was removed and made again has other times. */
const versionOf = ({ file, number }: Found): ObjectVersion => `${number}.${file.modifiedMs}.${file.sizeBytes}`

class HdfsFolder implements ObjectStoreService {
  private readonly known = new Map<string, HdfsFile>()

  constructor(
    private readonly hdfs: WebHdfs,
    private readonly folder: string,
    private readonly random: () => number,
    private readonly now: () => number
  ) {}

  /** The path of an object's folder. */
  private named(key: string): Effect.Effect<string, ObjectStoreError> {
    const problem = keyProblem(key)
    return problem === undefined
      ? Effect.succeed(`${this.folder}/${key}@`)
      : Effect.fail(new ObjectStoreError({ reason: "refused", message: problem }))
  }

  private files(path: string): Effect.Effect<ReadonlyArray<HdfsFile>, ObjectStoreError> {
    return Effect.catchIf(this.hdfs.list(path), isAbsent, () => Effect.succeed([]))
  }

  private newest(files: ReadonlyArray<HdfsFile>): Found | undefined {
    let found: Found | undefined
    for (const file of files) {
      const number = /^\d+$/.test(file.name) ? Number(file.name) : 0
      if (number > (found?.number ?? 0)) found = { number, file }
    }
    return found
  }

  /** In one piece: what is appended to a file is not synced. */
  putLarge<E>(key: string, source: ObjectSource<E>): Effect.Effect<ObjectVersion, ObjectStoreError | E> {
    return Effect.flatMap(source.read(0, source.sizeBytes), (bytes) => this.put(key, bytes))
  }

  /** Writes a file under a passing name, then makes it the newest. */
  put(key: string, bytes: Uint8Array, condition?: PutCondition): Effect.Effect<ObjectVersion, ObjectStoreError> {
    return Effect.gen({ self: this }, function* () {
      const path = yield* this.named(key)
      const before = condition === undefined ? undefined : this.newest(yield* this.files(path))
      if (condition !== undefined) {
        const isMet =
          condition === "absent" ? before === undefined : before !== undefined && versionOf(before) === condition.version
        if (!isMet) return yield* Effect.fail(conflict(key))
      }
      const passing = `${path}/${passingPrefix}${Math.floor(this.random() * 2 ** 48).toString(36)}`
      return yield* Effect.gen({ self: this }, function* () {
        yield* this.hdfs.create(passing, bytes)
        const file = yield* this.hdfs.status(passing)
        if (file.sizeBytes !== bytes.length) return yield* notStored(key, `${file.sizeBytes} of ${bytes.length} bytes arrived`)
        for (let count = 0; count < renamesMax; count++) {
          const last = condition === undefined ? this.newest(yield* this.files(path)) : before
          const number = (last?.number ?? 0) + 1
          const isRenamed = yield* this.hdfs.rename(passing, `${path}/${number}`)
          this.known.delete(key)
          // The listing decides: a rename that is repeated answers false.
          const files = yield* this.files(path)
          const newest = this.newest(files)?.number ?? 0
          const isWaiting = files.some(({ name }) => `${path}/${name}` === passing)
          const target = files.find(({ name }) => name === String(number))
          const isPlaced = target?.identity === file.identity ? isRenamed || !isWaiting : isRenamed && newest > number
          if (isPlaced) yield* this.removeOld(path, files, newest)
          if (isPlaced && (condition === undefined || newest === number)) return versionOf({ number, file })
          if (condition !== undefined && newest >= number) return yield* conflict(key)
          if (!isWaiting) return yield* notStored(key, "its file was removed before the rename")
        }
        return yield* notStored(key, `${renamesMax} renames were refused`)
      }).pipe(
        Effect.mapError((error) => (isAbsent(error) ? notStored(key, error.message) : error)),
        Effect.tapError(() => Effect.ignore(this.hdfs.remove(passing)))
      )
    })
  }

  /** What was replaced goes, and what somebody began long ago and never ended. What stays is removed the next time. */
  private removeOld(path: string, files: ReadonlyArray<HdfsFile>, number: number): Effect.Effect<void> {
    const old = files.filter(({ modifiedMs, name }) =>
      name.startsWith(passingPrefix) ? modifiedMs < this.now() - postponedMs() - passingMsMax : Number(name) < number
    )
    return Effect.forEach(old, ({ name }) => Effect.ignore(this.hdfs.remove(`${path}/${name}`)), { discard: true })
  }

  private find(key: string): Effect.Effect<Placed, ObjectStoreError> {
    return Effect.flatMap(this.named(key), (path) =>
      Effect.flatMap(this.files(path), (files) => {
        const found = this.newest(files)
        return found === undefined ? Effect.fail(absent(key)) : Effect.succeed({ ...found, path })
      })
    )
  }

  get(key: string, range?: { readonly start: number; readonly end: number }): Effect.Effect<ObjectContent, ObjectStoreError> {
    const read = ({ file, number, path }: Placed): Effect.Effect<ObjectContent, ObjectStoreError> => {
      const { sizeBytes } = file
      const start = Math.min(range?.start ?? 0, sizeBytes)
      const end = Math.min(range?.end ?? sizeBytes, sizeBytes)
      const bytes = start >= end ? Effect.succeed(Buffer.alloc(0)) : this.hdfs.open(`${path}/${number}`, start, end - start)
      return Effect.map(bytes, (bytes) => ({ bytes, sizeBytes, version: versionOf({ file, number }) }))
    }
    const found = Effect.map(this.find(key), (placed) => {
      if (range !== undefined) this.remember(key, placed.file)
      return placed
    })
    // It was replaced or removed between the two.
    const anew = Effect.retry(Effect.flatMap(found, read), { times: 3, while: (error) => isAbsent(error) })
    const known = range === undefined ? undefined : this.known.get(key)
    if (known === undefined) return anew
    return Effect.flatMap(this.named(key), (path) =>
      Effect.catchIf(read({ path, file: known, number: Number(known.name) }), isAbsent, () => {
        this.known.delete(key)
        return anew
      })
    )
  }

  private remember(key: string, file: HdfsFile): void {
    this.known.set(key, file)
    if (this.known.size <= knownMax) return
    for (const oldest of this.known.keys()) {
      this.known.delete(oldest)
      return
    }
  }

  head(key: string) {
    return Effect.map(this.find(key), (found) => ({ ...infoOf(key, found), version: versionOf(found) }))
  }

  list(
    prefix: string,
    { after = "", countMax = pageCountMax }: { readonly after?: string | undefined; readonly countMax?: number | undefined } = {}
  ) {
    const wanted = Math.min(countMax, pageCountMax)
    return Effect.gen({ self: this }, function* () {
      const keys: Array<string> = []
      yield* this.walk(prefix.slice(0, prefix.lastIndexOf("/") + 1), prefix, after, wanted + 1, keys)
      const page = keys.slice(0, wanted)
      const found = yield* Effect.forEach(
        page,
        (key) =>
          this.find(key).pipe(
            Effect.map((one) => [infoOf(key, one)]),
            Effect.catchIf(isAbsent, () => Effect.succeed([]))
          ),
        { concurrency: 8 }
      )
      return { objects: found.flat(), next: keys.length > page.length ? page.at(-1) : undefined }
    })
  }

  /** Gathers keys below a folder in the order of their bytes, until there are enough. */
  private walk(
    folder: string,
    prefix: string,
    after: string,
    countMax: number,
    keys: Array<string>
  ): Effect.Effect<void, ObjectStoreError> {
    return Effect.gen({ self: this }, function* () {
      const files = yield* this.files(`${this.folder}/${folder}`.replace(/\/$/, ""))
      const names = files
        .filter(({ isFolder }) => isFolder)
        .map(({ name }) => (name.endsWith("@") ? name.slice(0, -1) : `${name}/`))
      for (const name of names.sort()) {
        const key = `${folder}${name}`
        if (keys.length >= countMax) return
        if (name.endsWith("/")) {
          const isWanted = key.startsWith(prefix) || prefix.startsWith(key)
          if (isWanted && (key > after || after.startsWith(key))) yield* this.walk(key, prefix, after, countMax, keys)
        } else if (key.startsWith(prefix) && key > after) keys.push(key)
      }
    })
  }

  deleteMany(keys: ReadonlyArray<string>) {
    return Effect.forEach(
      keys,
      (key) =>
        Effect.flatMap(this.named(key), (path) => {
          this.known.delete(key)
          return this.hdfs.remove(path)
        }),
      { concurrency: 8, discard: true }
    )
  }
}

const infoOf = (key: string, { file }: Found): ObjectInfo => ({ key, sizeBytes: file.sizeBytes, modifiedMs: file.modifiedMs })

/** A folder of HDFS, by whatever client is provided. */
export const make = (
  options: HdfsObjectStoreOptions
): Effect.Effect<ObjectStoreService, ObjectStoreError, HttpClient.HttpClient> =>
  Effect.gen(function* () {
    const refused = (message: string) => Effect.fail(new ObjectStoreError({ reason: "refused", message }))
    if (!URL.canParse(options.url)) return yield* refused(`invalid WebHDFS address: ${options.url}`)
    if (!/^(\/[A-Za-z0-9._=-]+)+$/.test(options.folder)) return yield* refused(`invalid HDFS folder: ${options.folder}`)
    const client = yield* HttpClient.HttpClient
    const clock = yield* nodeClock
    const hdfs = new WebHdfs(client, options)
    return new HdfsFolder(hdfs, options.folder, options.random ?? Math.random, () => clock.nowMs())
  })

export const layer = (options: HdfsObjectStoreOptions): Layer.Layer<ObjectStore, ObjectStoreError> =>
  Layer.effect(ObjectStore, make(options)).pipe(Layer.provide(Layer.effect(HttpClient.HttpClient, httpClient)))
