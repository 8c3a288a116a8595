/**
 * A container of Azure Blob Storage as an object store. Objects are block blobs.
 *
 * Invariants
 * - A conditional put whose answer was lost is sent again. If the blob exists by then, its bytes say whose it is.
 * - A large object appears when its list of blocks is committed. Azure removes uncommitted blocks after a week.
 * - Azure continues a listing from its own markers, and not from a key. Without a known marker, the earlier keys are read and skipped.
 */
import * as Clock from "effect/Clock"
import { randomUUID } from "node:crypto"
import { LeastRecent } from "@effectmq/runtime/caches/LeastRecent"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { Disk } from "../../disk/Disk.js"
import * as NodeDisk from "../../disk/NodeDisk.js"
import {
  keyProblem,
  type ListOptions,
  type ObjectInfo,
  type ObjectPage,
  type ObjectSource,
  ObjectStore,
  ObjectStoreError,
  type ObjectStoreService,
  type ObjectVersion,
  type PutCondition
} from "../../ObjectStore.js"
import { type AzureCredentials, azureProblem } from "./AzureCredentials.js"
import { AzureClient } from "./AzureClient.js"
import { EntraToken } from "./EntraToken.js"
import { type Answer, element, elements } from "../s3/Answer.js"
import { afterConditionalPut, openConnections, plainFetch, type StoreRequest } from "../StoreClient.js"

export interface AzureObjectStoreOptions {
  /** For instance `https://account.blob.core.windows.net`, or `http://127.0.0.1:10000/account` for an emulator. */
  readonly endpoint: string
  readonly container: string
  /** Keys begin with this and a slash. By default they are at the top of the container. */
  readonly prefix?: string | undefined
  readonly credentials: AzureCredentials
  /** A file with the certificates (PEM) of the authority that signed the server's. */
  readonly certificateAuthorityPath?: string | undefined
  /** The time for an answer to begin. Large transfers get longer. Default 10 s. */
  readonly timeoutMs?: number | undefined
  /** How often a request is tried. Default 6. */
  readonly attemptsMax?: number | undefined
  /** The first pause between two attempts. Default 100 ms. */
  readonly retryMs?: number | undefined
  /**
   * Accepts an account with a hierarchical namespace (Data Lake Storage). Such an account lists keys in order only within one folder, so the
   * caller must not depend on the order of any other listing.
   */
  readonly acceptsHierarchy?: boolean | undefined
}

const blockBytesMin = 8 * 1024 * 1024
const blocksMax = 50_000
const blocksAtOnce = 4
const deletesAtOnce = 16
const connectionsMax = 32
const pageCountMax = 1000
/** The most that Azure lists in one response. */
const skippedCountMax = 5000
const accountCheckMsMax = 3000
const markerBytesMax = () => 256 * 1024

const refused = (message: string) => new ObjectStoreError({ reason: "refused", message })
const hierarchyRefused = () =>
  refused("an account with a hierarchical namespace (Data Lake Storage) is supported only for Parquet connectors")
const versionOf = ({ headers }: Answer): ObjectVersion => headers["etag"] ?? ""

class AzureContainer implements ObjectStoreService {
  /** The marker that follows a page, by the listing's prefix and the page's last key. */
  private readonly markersByPosition = new LeastRecent<string>(markerBytesMax)

  constructor(
    private readonly client: AzureClient,
    private readonly prefix: string,
    private readonly acceptsHierarchy: boolean
  ) {}

  private send(key: string, request: Omit<StoreRequest, "key">): Effect.Effect<Answer, ObjectStoreError> {
    const problem = keyProblem(key)
    return problem === undefined ? this.client.request({ ...request, key: this.prefix + key }) : Effect.fail(refused(problem))
  }

  put(key: string, body: Uint8Array, condition?: PutCondition): Effect.Effect<ObjectVersion, ObjectStoreError> {
    const conditions = condition === "absent" ? { "if-none-match": "*" } : condition && { "if-match": condition.version }
    const headers = { "x-ms-blob-type": "BlockBlob", ...conditions }
    const put = Effect.map(this.send(key, { method: "PUT", body, headers }), versionOf)
    return condition === undefined ? put : Effect.catch(put, afterConditionalPut(this, key, body))
  }

  putLarge<E>(key: string, source: ObjectSource<E>): Effect.Effect<ObjectVersion, ObjectStoreError | E> {
    return Effect.gen({ self: this }, function* () {
      const { sizeBytes } = source
      if (sizeBytes <= blockBytesMin) return yield* this.put(key, yield* source.read(0, sizeBytes))
      const blockBytes = Math.max(blockBytesMin, Math.ceil(sizeBytes / blocksMax))
      // The blocks of two uploads to one key must not mix, and all ids must have one length.
      const uploadId = randomUUID()
      const ids = Array.from({ length: Math.ceil(sizeBytes / blockBytes) }, (_, at) =>
        btoa(uploadId + String(at).padStart(6, "0"))
      )
      const sendBlock = (blockid: string, at: number) =>
        Effect.flatMap(source.read(at * blockBytes, Math.min((at + 1) * blockBytes, sizeBytes)), (body) =>
          this.send(key, { method: "PUT", query: { comp: "block", blockid }, body })
        )
      yield* Effect.forEach(ids, sendBlock, { concurrency: blocksAtOnce, discard: true })
      const list = `<?xml version="1.0" encoding="utf-8"?><BlockList>${ids.map((id) => `<Latest>${id}</Latest>`).join("")}</BlockList>`
      return versionOf(yield* this.send(key, { method: "PUT", query: { comp: "blocklist" }, body: Buffer.from(list) }))
    })
  }

  get(key: string, range?: { readonly start: number; readonly end: number }) {
    const nothing = Effect.map(this.head(key), ({ sizeBytes, version }) => ({ bytes: Buffer.alloc(0), version, sizeBytes }))
    if (range !== undefined && range.end <= range.start) return nothing
    const headers = range === undefined ? {} : { "x-ms-range": `bytes=${range.start}-${range.end - 1}` }
    const expectedBytes = range === undefined ? blockBytesMin : range.end - range.start
    return Effect.flatMap(this.send(key, { method: "GET", headers, expectedBytes, statuses: [416] }), (answer) => {
      if (answer.status === 416) return nothing
      const whole = /\/(\d+)$/.exec(answer.headers["content-range"] ?? "")?.[1]
      return Effect.succeed({ bytes: answer.body, version: versionOf(answer), sizeBytes: Number(whole ?? answer.body.length) })
    })
  }

  head(key: string) {
    return Effect.map(this.send(key, { method: "HEAD" }), (answer) => ({
      key,
      sizeBytes: Number(answer.headers["content-length"] ?? 0),
      modifiedMs: Date.parse(answer.headers["last-modified"] ?? ""),
      version: versionOf(answer)
    }))
  }

  list(prefix: string, { after, countMax = pageCountMax }: ListOptions = {}): Effect.Effect<ObjectPage, ObjectStoreError> {
    return Effect.gen({ self: this }, function* () {
      const count = Math.min(countMax, pageCountMax)
      // A marker may name the next key that there was at its time, so it serves only the listing that it came from, once.
      let marker = after === undefined ? "" : this.takeMarker(`${prefix} ${after}`)
      const isSkipping = marker === undefined
      for (;;) {
        const page = yield* this.page(prefix, marker ?? "", isSkipping ? skippedCountMax : count)
        const later = page.objects.filter(({ key }) => after === undefined || key > after)
        const objects = later.slice(0, count)
        const last = objects.at(-1)?.key
        if (later.length > count) return { objects, next: last }
        if (page.marker === "") return { objects, next: undefined }
        if (last !== undefined) {
          this.markersByPosition.set(`${prefix} ${last}`, page.marker, prefix.length + last.length + page.marker.length)
          return { objects, next: last }
        }
        if (page.marker === marker) return yield* refused(`the listing of ${prefix} does not go on`)
        marker = page.marker
      }
    })
  }

  private takeMarker(position: string): string | undefined {
    const marker = this.markersByPosition.get(position)
    this.markersByPosition.delete(position)
    return marker
  }

  private page(prefix: string, marker: string, count: number) {
    const query = { restype: "container", comp: "list", prefix: this.prefix + prefix, maxresults: String(count) }
    return Effect.flatMap(
      this.client.request({ method: "GET", query: marker === "" ? query : { ...query, marker } }),
      ({ body }) => {
        const xml = body.toString()
        if (!xml.includes("</EnumerationResults>")) return Effect.fail(refused("the answer to a listing is not Azure's"))
        if (!this.acceptsHierarchy && xml.includes("<ResourceType>")) return Effect.fail(hierarchyRefused())
        const files = elements(xml, "Blob").filter((blob) => element(blob, "ResourceType") !== "directory")
        const objects: ReadonlyArray<ObjectInfo> = files.map((blob) => ({
          key: (element(blob, "Name") ?? "").slice(this.prefix.length),
          sizeBytes: Number(element(blob, "Content-Length")),
          modifiedMs: Date.parse(element(blob, "Last-Modified") ?? "")
        }))
        return Effect.succeed({ objects, marker: element(xml, "NextMarker") ?? "" })
      }
    )
  }

  deleteMany(keys: ReadonlyArray<string>): Effect.Effect<void, ObjectStoreError> {
    const remove = (key: string) =>
      Effect.catchIf(
        this.send(key, { method: "DELETE", headers: { "x-ms-delete-snapshots": "include" } }),
        ({ reason }) => reason === "absent",
        () => Effect.void
      )
    return Effect.forEach(keys, remove, { concurrency: deletesAtOnce, discard: true })
  }
}

/** The store must also open while Azure is unreachable. The first listing that has an entry then reveals the kind of the account. */
const hasHierarchy = (client: AzureClient): Effect.Effect<boolean> =>
  client
    .request({ method: "GET", query: { restype: "account", comp: "properties" } })
    .pipe(
      Effect.interruptible,
      Effect.timeout(accountCheckMsMax),
      Effect.match({ onSuccess: ({ headers }) => headers["x-ms-is-hns-enabled"] === "true", onFailure: () => false })
    )

const make = (options: AzureObjectStoreOptions) =>
  Effect.gen(function* () {
    const {
      acceptsHierarchy = false,
      attemptsMax = 6,
      container,
      credentials,
      endpoint,
      retryMs = 100,
      timeoutMs = 10_000
    } = options
    const parts = options.prefix?.split("/").filter(Boolean) ?? []
    const problem = azureProblem(endpoint, credentials) ?? keyProblem([container, ...parts].join("/"))
    if (problem !== undefined) return yield* refused(problem)
    const [disk, clock, run] = [yield* Disk, yield* Clock.Clock, Effect.runForkWith(yield* Effect.context<never>())]
    const http = yield* openConnections(timeoutMs, connectionsMax, options.certificateAuthorityPath)
    const now = () => clock.currentTimeMillisUnsafe()
    const onFailure = (error: unknown) =>
      run(Effect.logWarning(`the Azure token cannot be renewed, so the present one stays in use: ${String(error)}`))
    const login =
      credentials.source === "workload-identity"
        ? { token: new EntraToken(credentials, { disk, fetch: plainFetch(http, timeoutMs), now, onFailure }) }
        : credentials
    const client = new AzureClient({ endpoint, container, login, timeoutMs, attemptsMax, retryMs }, http, {
      now,
      random: Math.random
    })
    if (!acceptsHierarchy && (yield* hasHierarchy(client))) return yield* hierarchyRefused()
    return new AzureContainer(client, parts.map((part) => `${part}/`).join(""), acceptsHierarchy)
  })

export const layer = (options: AzureObjectStoreOptions): Layer.Layer<ObjectStore, ObjectStoreError> =>
  Layer.effect(ObjectStore, make(options)).pipe(Layer.provide(NodeDisk.layer))
