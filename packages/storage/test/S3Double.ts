/**
 * A small S3 server on loopback, over an object store in memory, that misbehaves when it is told to.
 */
import { createHash } from "node:crypto"
import { createServer, type IncomingMessage, type Server, type ServerResponse } from "node:http"
import type { AddressInfo } from "node:net"
import * as MemoryObjectStore from "@effectmq/storage/MemoryObjectStore"
import type { ObjectStoreError, PutCondition } from "@effectmq/storage/ObjectStore"
import * as Effect from "effect/Effect"

/**
 * `slow`: asks for patience. `error`: status 500. `cut`: ends the answer in the middle of its body. `lost`: does what was asked, and
 * ends the connection without an answer. `gone`: ends it without having done anything. `expired`: says that the keys have.
 * `unrouted`: the 404 of a proxy that has no server behind it. `empty`: a page of a listing that has only passed over deleted keys.
 * `silent`: never answers.
 */
export type S3Fault = "slow" | "error" | "cut" | "lost" | "gone" | "expired" | "unrouted" | "empty" | "silent"

const bodyOf = async (request: IncomingMessage): Promise<Buffer> => {
  const chunks: Array<Buffer> = []
  for await (const chunk of request) chunks.push(chunk as Buffer)
  return Buffer.concat(chunks)
}

interface Reply {
  readonly status: number
  readonly headers?: Record<string, string>
  readonly body?: Buffer | string
}

const statusOf: Record<ObjectStoreError["reason"], readonly [number, string]> = {
  absent: [404, "NoSuchKey"],
  conflict: [412, "PreconditionFailed"],
  refused: [400, "InvalidRequest"],
  throttled: [503, "SlowDown"],
  unreachable: [500, "InternalError"]
}

const errorReply = (status: number, code: string): Reply => ({ status, body: `<Error><Code>${code}</Code></Error>` })

const replyByFault: Partial<Record<S3Fault, Reply>> = {
  slow: errorReply(503, "SlowDown"),
  error: errorReply(500, "InternalError"),
  expired: errorReply(400, "ExpiredToken"),
  unrouted: { status: 404, body: "404 page not found" },
  empty: {
    status: 200,
    body: "<ListBucketResult><IsTruncated>true</IsTruncated><NextContinuationToken>on</NextContinuationToken></ListBucketResult>"
  }
}

export class S3Double {
  /** Asked before each request, by its method and path. */
  fault: (method: string, url: string) => S3Fault | undefined = () => undefined
  /** If set, a request must have this session token. */
  sessionToken: string | undefined
  /** A request waits for the promise that this returns. */
  hold: (method: string, url: string) => Promise<void> | undefined = () => undefined
  readonly requests: Array<string> = []
  readonly store = Effect.runSync(MemoryObjectStore.make)
  private readonly parts = new Map<string, Map<number, Buffer>>()
  private readonly server: Server = createServer((request, response) => void this.answer(request, response))

  static async start(): Promise<S3Double> {
    const double = new S3Double()
    await new Promise<void>((resolve) => double.server.listen(0, "127.0.0.1", resolve))
    return double
  }

  get endpoint(): string {
    return `http://127.0.0.1:${(this.server.address() as AddressInfo).port}`
  }

  /** Ends the faults, and the requests that hang. */
  recover(): void {
    this.fault = () => undefined
    this.server.closeAllConnections()
  }

  stop(): Promise<void> {
    this.server.closeAllConnections()
    return new Promise((resolve) => this.server.close(() => resolve()))
  }

  private async answer(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const { method = "", url = "" } = request
    this.requests.push(`${method} ${url}`)
    const fault = this.fault(method, url)
    const body = await bodyOf(request).catch(() => undefined)
    // The client has left during its upload.
    if (body === undefined) return
    await this.hold(method, url)
    if (fault === "silent") return
    if (fault === "gone") return void request.socket.destroy()
    const reply = (fault && replyByFault[fault]) ?? (await this.reply(request, body))
    if (fault === "lost") return void request.socket.destroy()
    const bytes = Buffer.from(reply.body ?? "")
    const length = method === "HEAD" ? (reply.headers?.["content-length"] ?? "0") : String(bytes.length)
    response.writeHead(reply.status, { ...reply.headers, "content-length": length })
    if (fault !== "cut" || method === "HEAD") return void response.end(method === "HEAD" ? undefined : bytes)
    response.write(bytes.subarray(0, bytes.length >> 1), () => request.socket.destroy())
  }

  private async reply(request: IncomingMessage, body: Buffer): Promise<Reply> {
    if (request.headers.authorization?.includes("Credential=key/") !== true) return errorReply(403, "AccessDenied")
    const token = request.headers["x-amz-security-token"]
    if (this.sessionToken !== undefined && token !== this.sessionToken)
      return { status: 400, body: `<Error><Code>ExpiredToken</Code><Message>${token} has expired</Message></Error>` }
    // As a bucket with Object Lock does.
    const isSummed = request.headers["content-md5"] === createHash("md5").update(body).digest("base64")
    if (request.method === "PUT" && !isSummed) return errorReply(400, "InvalidRequest")
    const { pathname, searchParams } = new URL(request.url ?? "", "http://double")
    const key = decodeURIComponent(pathname).replace(/^\/bucket\/?/, "")
    const replying = this.act(request, key, searchParams, body)
    return Effect.runPromise(
      Effect.catch(replying, ({ reason }) => {
        const [status, code] = statusOf[reason]
        return Effect.succeed(errorReply(status, code))
      })
    )
  }

  private act(
    request: IncomingMessage,
    key: string,
    query: URLSearchParams,
    body: Buffer
  ): Effect.Effect<Reply, ObjectStoreError> {
    const { method, headers } = request
    const { store } = this
    const uploadId = query.get("uploadId")
    if (method === "HEAD") {
      return Effect.map(store.head(key), (found) => ({
        status: 200,
        headers: {
          etag: `"${found.version}"`,
          "content-length": String(found.sizeBytes),
          "last-modified": new Date(found.modifiedMs).toUTCString()
        }
      }))
    }
    if (method === "GET" && key === "") return this.list(query)
    if (method === "GET") return this.get(key, /bytes=(\d+)-(\d+)/.exec(headers.range ?? ""))
    if (method === "PUT" && uploadId !== null) {
      this.parts.get(uploadId)?.set(Number(query.get("partNumber")), body)
      return Effect.succeed({ status: 200, headers: { etag: `"part"` } })
    }
    if (method === "PUT") {
      const version = headers["if-match"]?.replaceAll('"', "")
      const condition: PutCondition | undefined =
        headers["if-none-match"] === "*" ? "absent" : version === undefined ? undefined : { version }
      return Effect.map(store.put(key, body, condition), (etag) => ({ status: 200, headers: { etag: `"${etag}"` } }))
    }
    if (method === "DELETE") return Effect.sync(() => ({ status: this.parts.delete(uploadId ?? "") ? 204 : 404 }))
    if (query.has("delete")) {
      const keys = [...body.toString().matchAll(/<Key>([^<]*)<\/Key>/g)].map((match) => match[1] as string)
      return Effect.as(store.deleteMany(keys), { status: 200, body: "<DeleteResult></DeleteResult>" })
    }
    if (query.has("uploads")) {
      const id = `upload-${this.requests.length}`
      this.parts.set(id, new Map())
      return Effect.succeed({
        status: 200,
        body: `<InitiateMultipartUploadResult><UploadId>${id}</UploadId></InitiateMultipartUploadResult>`
      })
    }
    const parts = this.parts.get(uploadId ?? "")
    if (parts === undefined) return Effect.succeed(errorReply(404, "NoSuchUpload"))
    this.parts.delete(uploadId ?? "")
    const whole = Buffer.concat([...parts.keys()].sort((a, b) => a - b).map((number) => parts.get(number) as Buffer))
    return Effect.as(store.put(key, whole), {
      status: 200,
      body: "<CompleteMultipartUploadResult></CompleteMultipartUploadResult>"
    })
  }

  private get(key: string, range: RegExpExecArray | null): Effect.Effect<Reply, ObjectStoreError> {
    const asked = range === null ? undefined : { start: Number(range[1]), end: Number(range[2]) + 1 }
    return Effect.map(this.store.get(key, asked), ({ bytes, sizeBytes, version }) => {
      if (asked !== undefined && asked.start >= sizeBytes)
        return { ...errorReply(416, "InvalidRange"), headers: { "content-range": `bytes */${sizeBytes}` } }
      const contentRange =
        asked === undefined ? {} : { "content-range": `bytes ${asked.start}-${asked.start + bytes.length - 1}/${sizeBytes}` }
      return { status: asked === undefined ? 200 : 206, headers: { etag: `"${version}"`, ...contentRange }, body: bytes }
    })
  }

  private list(query: URLSearchParams): Effect.Effect<Reply, ObjectStoreError> {
    const options = { after: query.get("start-after") ?? undefined, countMax: Number(query.get("max-keys")) }
    return Effect.map(this.store.list(query.get("prefix") ?? "", options), ({ objects, next }) => {
      const contents = objects.map(
        ({ key, sizeBytes, modifiedMs }) =>
          `<Contents><Key>${key}</Key><LastModified>${new Date(modifiedMs).toISOString()}</LastModified><Size>${sizeBytes}</Size></Contents>`
      )
      return {
        status: 200,
        body: `<ListBucketResult><IsTruncated>${next !== undefined}</IsTruncated>${contents.join("")}</ListBucketResult>`
      }
    })
  }
}
