/**
 * Requests to an object store over HTTP, repeated where that may help: with back-off and jitter, or after the time that the server asks for.
 *
 * Invariant: a body that ends early is no answer. Its length is compared with what the server said.
 */
import { backoffMs } from "@effectmq/runtime/clock/Backoff"
import { OutgoingHttp } from "@effectmq/runtime/http/OutgoingHttp"
import { retryAfterMs } from "@effectmq/schemas/limits/HttpAnswers"
import * as Effect from "effect/Effect"
import { Disk, readWhole } from "../disk/Disk.js"
import { ObjectStoreError, type ObjectStoreService, type ObjectVersion } from "../ObjectStore.js"
import type { PlainFetch } from "./s3/S3Credentials.js"
import type { Answer, Refusal } from "./s3/Answer.js"

export interface RetryOptions {
  /** For an answer to begin; what is large gets longer. */
  readonly timeoutMs: number
  readonly attemptsMax: number
  /** First time between two attempts; twice as long each time. */
  readonly retryMs: number
}

export interface StoreClock {
  readonly now: () => number
  readonly random: () => number
}

export interface StoreRequest {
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
export interface StoreAnswer extends Answer {
  readonly attempts: number
}

/** An error that knows whether the server may have done what it was asked before. */
export class StoreFailure extends ObjectStoreError {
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

/** Requests that need no signature, for whoever gives keys. */
export const plainFetch =
  (http: OutgoingHttp, timeoutMs: number): PlainFetch =>
  async (method, url, headers, body) => {
    const answer = await http.send({ url, method, headers, body, timeoutMs, answerBytesMax, isRepeatable: true })
    const text = answer.body.toString()
    if (answer.status === 200) return text
    // The path of a container's credentials is a secret, and the rest of the answer could repeat a token.
    const code = /<Code>(\w{1,64})<\/Code>/.exec(text)?.[1] ?? /AADSTS\d{1,10}/.exec(text)?.[0]
    throw new Error(
      `${method} ${new URL(url).origin} answered with status ${answer.status}${code === undefined ? "" : `, ${code}`}`
    )
  }

/** The connections to a store, which end with the scope. `authorityPath` names a PEM file with the authority of the server's certificate. */
export const openConnections = (timeoutMs: number, connectionsMax: number, authorityPath: string | undefined) =>
  Effect.gen(function* () {
    const disk = yield* Disk
    const authority = authorityPath === undefined ? undefined : yield* Effect.promise(() => readWhole(disk, authorityPath))
    if (authorityPath !== undefined && authority === undefined)
      return yield* new ObjectStoreError({ reason: "refused", message: `there is no file ${authorityPath}` })
    const tls = authority === undefined ? {} : { ca: authority.toString() }
    return yield* Effect.acquireRelease(
      Effect.sync(() => OutgoingHttp.direct({ tls, connectionsMax, connectMsMax: timeoutMs, decompresses: false })),
      (http) => Effect.promise(() => http.close())
    )
  })

/** Handles the failure of a conditional put. If it was sent more than once, the object's bytes say whether an earlier attempt has stored it. */
export const afterConditionalPut =
  (store: Pick<ObjectStoreService, "get">, key: string, bytes: Uint8Array) =>
  (error: ObjectStoreError): Effect.Effect<ObjectVersion, ObjectStoreError> => {
    // The condition names a version that was removed.
    if (error.reason === "absent") return new ObjectStoreError({ reason: "conflict", message: error.message })
    if (error.reason !== "conflict" || !(error instanceof StoreFailure) || error.attempts === 1) return Effect.fail(error)
    return store.get(key).pipe(
      Effect.mapError((other) => (other.reason === "absent" ? error : other)),
      Effect.flatMap((found) => (found.bytes.equals(bytes) ? Effect.succeed(found.version) : Effect.fail(error)))
    )
  }

export abstract class StoreClient<Options extends RetryOptions> {
  /** What the store calls a bucket. */
  protected abstract readonly rootName: string
  /** How far the server's clock is ahead of this one's, once it has complained. */
  protected skewMs = 0

  constructor(
    protected readonly options: Options,
    private readonly http: OutgoingHttp,
    protected readonly clock: StoreClock
  ) {}

  /** Signs the request, and sends it with `exchange`. */
  protected abstract once(request: StoreRequest, signal: AbortSignal): Promise<Answer>
  protected abstract refusalOf(answer: Answer, method: string): Refusal | undefined
  /** The store has refused a request, perhaps for its credentials. */
  protected abstract doubtCredentials(): void

  protected async exchange(
    { body, expectedBytes, method }: StoreRequest,
    { headers, ...url }: { readonly origin: string; readonly path: string; readonly headers: Readonly<Record<string, string>> },
    signal: AbortSignal
  ): Promise<Answer> {
    const answer = await this.http.send({
      url,
      method,
      headers,
      body,
      signal,
      answerBytesMax: expectedBytes === undefined ? answerBytesMax : objectBytesMax,
      // `request` repeats it, and counts the attempts for `afterConditionalPut`.
      isRepeatable: false
    })
    const length = answer.headers.get("content-length")
    if (method !== "HEAD" && length !== undefined && Number(length) !== answer.body.length)
      throw new Error(`the answer ended after ${answer.body.length} of ${length} bytes`)
    return { ...answer, headers: Object.fromEntries(answer.headers) }
  }

  private adjust(answer: Answer): void {
    this.doubtCredentials()
    const theirs = Date.parse(answer.headers["date"] ?? "")
    if (!Number.isNaN(theirs)) this.skewMs = theirs - this.clock.now()
  }

  private attempt(request: StoreRequest): Effect.Effect<Answer, unknown> {
    const bytes = (request.body?.length ?? 0) + (request.expectedBytes ?? 0)
    const limitMs = this.options.timeoutMs + bytes / bytesPerMsMin
    return Effect.tryPromise({ try: (signal) => this.once(request, signal), catch: (cause) => cause }).pipe(
      Effect.timeoutOrElse({
        duration: limitMs,
        orElse: () => Effect.fail(new Error(`no answer within ${Math.round(limitMs)} ms`))
      })
    )
  }

  /** What to wait before the next attempt: what the server asks for, else a random part of a time that doubles. */
  private pauseMs(attempts: number, answer: Answer | undefined): number {
    const askedMs = retryAfterMs({ get: (name) => answer?.headers[name] }, this.clock.now())
    if (askedMs > 0) return Math.min(askedMs, retryAfterMsMax)
    return backoffMs({ firstMs: this.options.retryMs, maxMs: retryMsMax, jitter: [0, 1] }, attempts, this.clock.random())
  }

  /** Fails with `StoreFailure`. */
  request(request: StoreRequest): Effect.Effect<StoreAnswer, StoreFailure> {
    const what = `${request.method} ${request.key ?? this.rootName}`
    const next = (attempts: number): Effect.Effect<StoreAnswer, StoreFailure> =>
      Effect.matchEffect(this.attempt(request), {
        onFailure: (cause) => {
          const message = `${what}: ${cause instanceof Error ? cause.message || cause.name : String(cause)}`
          const error = new StoreFailure({ reason: "unreachable", message }, attempts, cause)
          return this.again(attempts, undefined, error, next)
        },
        onSuccess: (answer) => {
          const refusal = request.statuses?.includes(answer.status) === true ? undefined : this.refusalOf(answer, request.method)
          if (refusal === undefined) return Effect.succeed({ ...answer, attempts })
          const error = new StoreFailure({ ...refusal, message: `${what}: ${refusal.message}` }, attempts)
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
    error: StoreFailure,
    next: (attempts: number) => Effect.Effect<A, StoreFailure>
  ): Effect.Effect<A, StoreFailure> {
    if (attempts >= this.options.attemptsMax) return Effect.fail(error)
    return Effect.andThen(
      Effect.sleep(this.pauseMs(attempts, answer)),
      Effect.suspend(() => next(attempts + 1))
    )
  }
}
