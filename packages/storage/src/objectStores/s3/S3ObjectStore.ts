/**
 * An S3 bucket as an object store: AWS, MinIO, Ceph, R2 and others that know conditional puts.
 *
 * Invariants
 * - A conditional put whose answer was lost is sent again; where the object is there by then, its bytes say whose it is.
 * - An object in parts appears once it is complete; what failed on the way is given up, so that its parts cost nothing.
 */
import * as Clock from "effect/Clock"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { Disk } from "../../disk/Disk.js"
import { element, elements } from "./Answer.js"
import { S3Client, type S3ClientOptions } from "./S3Client.js"
import { afterConditionalPut, openConnections, plainFetch, StoreFailure, type StoreRequest } from "../StoreClient.js"
import * as NodeDisk from "../../disk/NodeDisk.js"
import {
  keyProblem,
  type ObjectSource,
  ObjectStore,
  ObjectStoreError,
  type ObjectStoreService,
  type ObjectVersion,
  type PutCondition
} from "../../ObjectStore.js"
import { credentialsProblem, KeyRing, type S3Credentials } from "./S3Credentials.js"

export interface S3ObjectStoreOptions {
  /** For instance `https://s3.eu-central-1.amazonaws.com` or `http://minio:9000`. */
  readonly endpoint: string
  /** `us-east-1` */
  readonly region?: string | undefined
  readonly bucket: string
  /** Keys begin with this and a slash; none: they lie at the top of the bucket. */
  readonly prefix?: string | undefined
  /** The bucket in the path, as MinIO and Ceph want it, not in the host name; true. */
  readonly isPathStyle?: boolean | undefined
  readonly credentials: S3Credentials
  /** A file with the certificates (PEM) of the authority that signed the server's. */
  readonly certificateAuthorityPath?: string | undefined
  /** For an answer to begin; what is large gets longer; 10 s. */
  readonly timeoutMs?: number | undefined
  /** How often a request is tried; 6. */
  readonly attemptsMax?: number | undefined
  /** First time between two attempts; 100 ms. */
  readonly retryMs?: number | undefined
  /** 32 */
  readonly connectionsMax?: number | undefined
  /** Numbers from 0 to 1, for the jitter between attempts. */
  readonly random?: (() => number) | undefined
}

const partBytesMin = 8 * 1024 * 1024
const partsMax = 10_000
const partsAtOnce = 4
const deletedAtOnceMax = 1000

const isConflict = ({ reason }: ObjectStoreError): boolean => reason === "conflict"
const isRefusal = ({ reason }: ObjectStoreError): boolean => reason === "refused"

/** The version without its quotes, as Ceph before release 18 wants it. */
const bare = (version: ObjectVersion): string => version.replaceAll('"', "")

class S3Bucket implements ObjectStoreService {
  private isBare = false

  constructor(
    private readonly client: S3Client,
    private readonly prefix: string
  ) {}

  /** The key in the bucket. */
  private named(key: string): Effect.Effect<string, ObjectStoreError> {
    const problem = keyProblem(key)
    return problem === undefined
      ? Effect.succeed(`${this.prefix}${key}`)
      : Effect.fail(new ObjectStoreError({ reason: "refused", message: problem }))
  }

  private send(key: string, request: Omit<StoreRequest, "key">) {
    return Effect.flatMap(this.named(key), (named) => this.client.request({ ...request, key: named }))
  }

  put(key: string, bytes: Uint8Array, condition?: PutCondition): Effect.Effect<ObjectVersion, ObjectStoreError> {
    if (condition === undefined) return this.putWith(key, bytes, {})
    if (condition === "absent") return this.putWith(key, bytes, { "if-none-match": "*" })
    const replaced = Effect.suspend(() => {
      const { isBare } = this
      const replace = (asBare: boolean) =>
        this.putWith(key, bytes, { "if-match": asBare ? bare(condition.version) : condition.version })
      return Effect.catchIf(replace(isBare), isConflict, (conflict) =>
        // A server that takes only the other form refuses each version in this one.
        replace(!isBare).pipe(
          Effect.tap(() => Effect.sync(() => (this.isBare = !isBare))),
          Effect.mapError((error) => (error.reason === "refused" ? conflict : error))
        )
      )
    })
    // MinIO ignores `If-Match` where there is no object: a former owner would bring a deleted manifest back.
    const exists = Effect.mapError(this.head(key), (error) =>
      error.reason === "absent" ? new ObjectStoreError({ reason: "conflict", message: error.message }) : error
    )
    return Effect.suspend(() => (this.client.isMinio ? Effect.andThen(exists, replaced) : replaced))
  }

  private putWith(
    key: string,
    bytes: Uint8Array,
    headers: Readonly<Record<string, string>>
  ): Effect.Effect<ObjectVersion, ObjectStoreError> {
    const put = Effect.map(this.send(key, { method: "PUT", body: bytes, headers }), (answer) => answer.headers["etag"] ?? "")
    return Object.keys(headers).length > 0 ? Effect.catch(put, afterConditionalPut(this, key, bytes)) : put
  }

  putLarge<E>(key: string, source: ObjectSource<E>): Effect.Effect<ObjectVersion, ObjectStoreError | E> {
    const { sizeBytes } = source
    if (sizeBytes <= partBytesMin) return Effect.flatMap(source.read(0, sizeBytes), (bytes) => this.put(key, bytes))
    const partBytes = Math.max(partBytesMin, Math.ceil(sizeBytes / partsMax))
    const starts = Array.from({ length: Math.ceil(sizeBytes / partBytes) }, (_, index) => index * partBytes)
    const sendPart = (uploadId: string, start: number, index: number) =>
      Effect.flatMap(source.read(start, Math.min(start + partBytes, sizeBytes)), (body) => {
        const query = { partNumber: String(index + 1), uploadId }
        return Effect.map(this.send(key, { method: "PUT", query, body }), ({ headers }) => headers["etag"] ?? "")
      })
    const upload = (uploadId: string) =>
      Effect.forEach(starts, (start, index) => sendPart(uploadId, start, index), { concurrency: partsAtOnce }).pipe(
        Effect.flatMap((tags) => this.complete(key, uploadId, tags, sizeBytes)),
        Effect.onError(() => Effect.ignore(this.send(key, { method: "DELETE", query: { uploadId } })))
      )
    return this.send(key, { method: "POST", query: { uploads: "" } }).pipe(
      Effect.flatMap(({ body }) => {
        const uploadId = element(body.toString(), "UploadId")
        return uploadId === undefined
          ? Effect.fail(new ObjectStoreError({ reason: "refused", message: `POST ${key}: the answer names no upload` }))
          : upload(uploadId)
      })
    )
  }

  private complete(
    key: string,
    uploadId: string,
    tags: ReadonlyArray<string>,
    sizeBytes: number
  ): Effect.Effect<ObjectVersion, ObjectStoreError> {
    const parts = tags.map((tag, index) => `<Part><PartNumber>${index + 1}</PartNumber><ETag>${tag}</ETag></Part>`)
    const body = Buffer.from(`<CompleteMultipartUpload>${parts.join("")}</CompleteMultipartUpload>`)
    return this.send(key, { method: "POST", query: { uploadId }, body }).pipe(
      Effect.flatMap((answer) => {
        const xml = answer.body.toString()
        // An error may come behind the status of a success [CompleteMultipartUpload].
        const message = `POST ${key}: ${element(xml, "Code") ?? "no answer"}, ${element(xml, "Message") ?? ""}`
        return xml.includes("<Error>")
          ? Effect.fail(new ObjectStoreError({ reason: "unreachable", message }))
          : Effect.map(this.head(key), ({ version }) => version)
      }),
      Effect.catchIf(
        (error) => error.reason === "absent" && error instanceof StoreFailure && error.attempts > 1,
        (error) =>
          // The upload is gone where an earlier attempt has completed it.
          Effect.flatMap(this.head(key), (found) =>
            found.sizeBytes === sizeBytes ? Effect.succeed(found.version) : Effect.fail(error)
          )
      )
    )
  }

  get(key: string, range?: { readonly start: number; readonly end: number }) {
    const isEmpty = range !== undefined && range.end <= range.start
    const headers = range === undefined ? {} : { range: `bytes=${range.start}-${isEmpty ? range.start : range.end - 1}` }
    const expectedBytes = range === undefined ? partBytesMin : range.end - range.start
    return Effect.map(this.send(key, { method: "GET", headers, expectedBytes, statuses: [416] }), (answer) => {
      const whole = /\/(\d+)$/.exec(answer.headers["content-range"] ?? "")?.[1]
      const isBeyond = answer.status === 416 || isEmpty
      const bytes = isBeyond ? Buffer.alloc(0) : answer.body
      return { bytes, version: answer.headers["etag"] ?? "", sizeBytes: whole === undefined ? bytes.length : Number(whole) }
    })
  }

  head(key: string) {
    // The response to a HEAD has no body, so only a GET can tell why the store refuses.
    const explained = Effect.catchIf(this.send(key, { method: "HEAD" }), isRefusal, (refusal) =>
      this.get(key, { start: 0, end: 1 }).pipe(
        Effect.mapError((error) => (isRefusal(error) ? error : refusal)),
        Effect.andThen(Effect.fail(refusal))
      )
    )
    return Effect.map(explained, ({ headers }) => ({
      key,
      sizeBytes: Number(headers["content-length"] ?? 0),
      modifiedMs: Date.parse(headers["last-modified"] ?? ""),
      version: headers["etag"] ?? ""
    }))
  }

  list(
    prefix: string,
    { after, countMax }: { readonly after?: string | undefined; readonly countMax?: number | undefined } = {}
  ) {
    const query: Record<string, string> = {
      "list-type": "2",
      prefix: `${this.prefix}${prefix}`,
      "max-keys": String(Math.min(countMax ?? deletedAtOnceMax, deletedAtOnceMax))
    }
    if (after !== undefined) query["start-after"] = `${this.prefix}${after}`
    return Effect.map(this.page(query), (xml) => {
      const objects = elements(xml, "Contents").map((one) => ({
        key: (element(one, "Key") ?? "").slice(this.prefix.length),
        sizeBytes: Number(element(one, "Size")),
        modifiedMs: Date.parse(element(one, "LastModified") ?? "")
      }))
      const isCut = element(xml, "IsTruncated") === "true"
      return { objects, next: isCut ? objects[objects.length - 1]?.key : undefined }
    })
  }

  /** The next page with objects, or the last. A server that passes over many deleted keys sends empty pages on the way. */
  private page(query: Readonly<Record<string, string>>): Effect.Effect<string, ObjectStoreError> {
    return Effect.flatMap(this.client.request({ method: "GET", query }), ({ body }) => {
      const xml = body.toString()
      if (element(xml, "IsTruncated") !== "true" || xml.includes("<Contents>")) return Effect.succeed(xml)
      const token = element(xml, "NextContinuationToken")
      return token === undefined || token === query["continuation-token"]
        ? Effect.fail(new ObjectStoreError({ reason: "refused", message: `the listing of ${query["prefix"]} does not go on` }))
        : this.page({ ...query, "continuation-token": token })
    })
  }

  deleteMany(keys: ReadonlyArray<string>): Effect.Effect<void, ObjectStoreError> {
    const runs = Array.from({ length: Math.ceil(keys.length / deletedAtOnceMax) }, (_, index) =>
      keys.slice(index * deletedAtOnceMax, (index + 1) * deletedAtOnceMax)
    )
    return Effect.forEach(runs, (run) => this.deleteRun(run), { discard: true })
  }

  private deleteRun(keys: ReadonlyArray<string>): Effect.Effect<void, ObjectStoreError> {
    return Effect.flatMap(
      Effect.forEach(keys, (key) => this.named(key)),
      (named) => {
        const objects = named.map((key) => `<Object><Key>${key}</Key></Object>`).join("")
        const body = Buffer.from(`<Delete><Quiet>true</Quiet>${objects}</Delete>`)
        return Effect.flatMap(this.client.request({ method: "POST", query: { delete: "" }, body }), (answer) => {
          const wrong = elements(answer.body.toString(), "Error").find((one) => element(one, "Code") !== "NoSuchKey")
          if (wrong === undefined) return Effect.void
          const message = `deleting ${element(wrong, "Key")}: ${element(wrong, "Code")}, ${element(wrong, "Message") ?? ""}`
          return Effect.fail(new ObjectStoreError({ reason: "refused", message }))
        })
      }
    )
  }
}

/** The bucket; its connections end with the scope. */
export const make = (options: S3ObjectStoreOptions) =>
  Effect.gen(function* () {
    const disk = yield* Disk
    const clock = yield* Clock.Clock
    const refused = (message: string) => new ObjectStoreError({ reason: "refused", message })
    if (!URL.canParse(options.endpoint)) return yield* Effect.fail(refused(`invalid S3 endpoint: ${options.endpoint}`))
    const problem = credentialsProblem(options.credentials)
    if (problem !== undefined) return yield* Effect.fail(refused(problem))
    const { timeoutMs = 10_000 } = options
    const http = yield* openConnections(timeoutMs, options.connectionsMax ?? 32, options.certificateAuthorityPath)
    const now = () => clock.currentTimeMillisUnsafe()
    const run = Effect.runForkWith(yield* Effect.context<never>())
    const warn = (error: unknown) =>
      run(Effect.logWarning(`the S3 credentials cannot be renewed, so the present ones stay in use: ${String(error)}`))
    const ring = new KeyRing(options.credentials, disk, plainFetch(http, timeoutMs), now, warn)
    const clientOptions: S3ClientOptions = {
      endpoint: options.endpoint,
      region: options.region ?? "us-east-1",
      bucket: options.bucket,
      isPathStyle: options.isPathStyle ?? true,
      timeoutMs,
      attemptsMax: options.attemptsMax ?? 6,
      retryMs: options.retryMs ?? 100
    }
    const client = new S3Client(clientOptions, http, ring, { now, random: options.random ?? Math.random })
    const prefix = options.prefix === undefined || options.prefix === "" ? "" : `${options.prefix.replace(/^\/+|\/+$/g, "")}/`
    return new S3Bucket(client, prefix)
  })

export const layer = (options: S3ObjectStoreOptions): Layer.Layer<ObjectStore, ObjectStoreError> =>
  Layer.effect(ObjectStore, make(options)).pipe(Layer.provide(NodeDisk.layer))
