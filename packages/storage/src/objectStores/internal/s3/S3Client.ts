/**
 * Signed requests to one bucket, repeated where that may help: with back-off and jitter, or after the time that the server asks for.
 *
 * Invariant: a body that ends early is no answer. Its length is compared with what the server said.
 */
import { backoffMs } from "@effectmq/schemas/limits/Backoff"
import { readBody, retryAfterMs } from "@effectmq/schemas/limits/HttpAnswers"
import * as Timeouts from "@effectmq/schemas/limits/Timeouts"
import * as Effect from "effect/Effect"
import type { Agent, Dispatcher } from "undici"
import { ObjectStoreError } from "../../../ObjectStore.js"
import type { KeyRing, PlainFetch } from "../../S3Credentials.js"
import { type Answer, type Refusal, refusalOf } from "./Answer.js"
import { bodyHash, encodePath, encodeQuery, type S3Keys, signed } from "./Signature.js"

export interface S3ClientOptions {
  /** `https://host[:port]` of the server. */
  readonly endpoint: string
  readonly region: string
  readonly bucket: string
  /** The bucket in the path, not in the host name. */
  readonly isPathStyle: boolean
  /** For an answer to begin; what is large gets longer. */
  readonly timeoutMs: number
  readonly attemptsMax: number
  /** First time between two attempts; twice as long each time. */
  readonly retryMs: number
}

export interface S3Request {
  readonly method: "GET" | "PUT" | "POST" | "DELETE" | "HEAD"
  /** In the bucket; undefined for the bucket itself. */
  readonly key?: string
  readonly query?: Readonly<Record<string, string>>
  readonly headers?: Readonly<Record<string, string>>
  readonly body?: Uint8Array
  /** What the answer is expected to bring, for its time limit. */
  readonly expectedBytes?: number
  /** Statuses that are answers here, not errors. */
  readonly statuses?: ReadonlyArray<number>
}

/** A request that went well, and whether an earlier attempt may have done it already. */
export interface S3Answer extends Answer {
  readonly attempts: number
}

/** An error that knows whether the server may have done what it was asked before. */
export class S3Failure extends ObjectStoreError {
  constructor(
    refusal: Pick<Refusal, "reason" | "message">,
    readonly attempts: number,
    cause?: unknown
  ) {
    super({ ...refusal, cause })
  }
}

/** Slower than this a transfer is given up. */
const bytesPerMsMin = 128
const retryMsMax = 5_000
const retryAfterMsMax = 30_000

/** The size limits of an object that is read, and of any other answer, such as a page of a listing. */
const objectBytesMax = 1024 ** 3
const answerBytesMax = 32 * 1024 * 1024

const flat = (headers: Dispatcher.ResponseData["headers"]): Record<string, string | undefined> =>
  Object.fromEntries(Object.entries(headers).map(([name, value]) => [name, Array.isArray(value) ? value.join(", ") : value]))

/** The message of an error is shown to users who may not see the keys, and some servers repeat them there. */
const withoutKeys = (error: Buffer, { accessKeyId, sessionToken }: S3Keys): Buffer => {
  const mask = (text: string) =>
    [sessionToken, accessKeyId].reduce<string>((rest, key) => (key ? rest.replaceAll(key, "***") : rest), text)
  return Buffer.from(error.toString().replace(/(?<=<Message>)[^<]*/, mask))
}

/** Requests that need no signature, for whoever gives keys. */
export const plainFetch =
  (agent: Agent, timeoutMs: number): PlainFetch =>
  async (method, url, headers, body) => {
    const { origin, pathname, search } = new URL(url)
    const answer = await agent.request({
      origin,
      path: pathname + search,
      method,
      headers,
      body: body ?? null,
      signal: AbortSignal.timeout(timeoutMs)
    })
    const text = (await readBody(answer.body, answerBytesMax)).toString()
    if (answer.statusCode === 200) return text
    // The path of a container's credentials is a secret, and the rest of the answer could repeat a token.
    const code = /<Code>(\w{1,64})<\/Code>/.exec(text)?.[1]
    throw new Error(`${method} ${origin} answered with status ${answer.statusCode}${code === undefined ? "" : `, ${code}`}`)
  }

export class S3Client {
  private readonly origin: string
  private readonly host: string
  private readonly root: string
  /** How far the server's clock is ahead of this one's, once it has complained. */
  private skewMs = 0
  /** As its last answer said. */
  isMinio = false

  constructor(
    private readonly options: S3ClientOptions,
    private readonly agent: Agent,
    private readonly ring: KeyRing,
    private readonly clock: { readonly now: () => number; readonly random: () => number }
  ) {
    const { protocol, host, pathname } = new URL(options.endpoint)
    this.host = options.isPathStyle ? host : `${options.bucket}.${host}`
    this.origin = `${protocol}//${this.host}`
    const base = pathname.replace(/\/+$/, "")
    this.root = options.isPathStyle ? `${base}/${options.bucket}` : base
  }

  private async once(request: S3Request, signal: AbortSignal): Promise<Answer> {
    const { method, key, query = {}, headers = {}, body } = request
    const path = encodePath(key === undefined ? this.root || "/" : `${this.root}/${key}`)
    const keys = await this.ring.keys()
    const hash = body === undefined ? undefined : await bodyHash(body)
    // Required for DeleteObjects, and for every object and part in a bucket with Object Lock.
    const checksum = body === undefined ? {} : { "content-md5": await bodyHash(body, "md5", "base64") }
    const plain = { method, host: this.host, path, query, headers: { ...headers, ...checksum }, body, bodyHash: hash }
    const all = signed(plain, keys, this.options.region, this.clock.now() + this.skewMs)
    const search = encodeQuery(query)
    const answer = await this.agent.request({
      origin: this.origin,
      path: search === "" ? path : `${path}?${search}`,
      method,
      headers: body === undefined ? all : { ...all, "content-length": String(body.length) },
      body: body ?? null,
      signal
    })
    const bytes = await readBody(answer.body, request.expectedBytes === undefined ? answerBytesMax : objectBytesMax)
    const given = flat(answer.headers)
    this.isMinio = given["server"]?.startsWith("MinIO") === true
    const length = given["content-length"]
    if (method !== "HEAD" && length !== undefined && Number(length) !== bytes.length)
      throw new Error(`the answer ended after ${bytes.length} of ${length} bytes`)
    return { status: answer.statusCode, headers: given, body: answer.statusCode < 300 ? bytes : withoutKeys(bytes, keys) }
  }

  private attempt(request: S3Request): Effect.Effect<Answer, unknown> {
    const bytes = (request.body?.length ?? 0) + (request.expectedBytes ?? 0)
    const limitMs = this.options.timeoutMs + bytes / bytesPerMsMin
    return Effect.tryPromise({ try: (signal) => this.once(request, signal), catch: (cause) => cause }).pipe(
      Timeouts.timeoutFail({ duration: limitMs, onTimeout: () => new Error(`no answer within ${Math.round(limitMs)} ms`) })
    )
  }

  /** What to wait before the next attempt: what the server asks for, else a random part of a time that doubles. */
  private pauseMs(attempts: number, answer: Answer | undefined): number {
    const askedMs = retryAfterMs({ get: (name) => answer?.headers[name] }, this.clock.now())
    if (askedMs > 0) return Math.min(askedMs, retryAfterMsMax)
    return backoffMs({ firstMs: this.options.retryMs, maxMs: retryMsMax, jitter: [0, 1] }, attempts, this.clock.random())
  }

  private adjust(answer: Answer): void {
    this.ring.forget()
    const theirs = Date.parse(answer.headers["date"] ?? "")
    if (!Number.isNaN(theirs)) this.skewMs = theirs - this.clock.now()
  }

  /** Fails with `S3Failure`. */
  request(request: S3Request): Effect.Effect<S3Answer, S3Failure> {
    const what = `${request.method} ${request.key ?? "bucket"}`
    const next = (attempts: number): Effect.Effect<S3Answer, S3Failure> =>
      Effect.matchEffect(this.attempt(request), {
        onFailure: (cause) => {
          const message = `${what}: ${cause instanceof Error ? cause.message || cause.name : String(cause)}`
          const error = new S3Failure({ reason: "unreachable", message }, attempts, cause)
          return this.again(attempts, undefined, error, next)
        },
        onSuccess: (answer) => {
          const refusal = request.statuses?.includes(answer.status) === true ? undefined : refusalOf(answer, request.method)
          if (refusal === undefined) return Effect.succeed({ ...answer, attempts })
          const error = new S3Failure({ ...refusal, message: `${what}: ${refusal.message}` }, attempts)
          if (refusal.retry === "never" || (refusal.retry === "keys" && attempts > 1)) return Effect.fail(error)
          if (refusal.retry === "keys") this.adjust(answer)
          return this.again(attempts, answer, error, next)
        }
      })
    return next(1)
  }

  private again<A>(
    attempts: number,
    answer: Answer | undefined,
    error: S3Failure,
    next: (attempts: number) => Effect.Effect<A, S3Failure>
  ): Effect.Effect<A, S3Failure> {
    if (attempts >= this.options.attemptsMax) return Effect.fail(error)
    return Effect.zipRight(
      Effect.sleep(this.pauseMs(attempts, answer)),
      Effect.suspend(() => next(attempts + 1))
    )
  }
}
