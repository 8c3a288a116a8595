/**
 * What all parts of one client share: its options, retries, logging and the order of its shutdown.
 *
 * Timeouts use the global timers and not Effect's `Clock`. They wait for sockets, which a `TestClock` does not drive, and the simulator
 * replaces the global timers.
 */
import * as Backoff from "@effectmq/runtime/clock/Backoff"
import type * as Context from "effect/Context"
import * as Duration from "effect/Duration"
import * as Effect from "effect/Effect"
import * as Redacted from "effect/Redacted"
import * as Scope from "effect/Scope"
import { AccessDenied, type ClientError, Refused, Unavailable } from "../ClientError.js"
import type { ClientOptions, Login } from "../ClientOptions.js"

/** Node runs a longer timer at once. */
const timerMsMax = 2 ** 31 - 1

export const timerMsOf = (duration: Duration.Input): number => Math.min(timerMsMax, Math.ceil(Duration.toMillis(duration)))

export const backoffMs = (failures: number): number =>
  Backoff.backoffMs({ firstMs: 50, maxMs: 2000, jitter: [0.5, 1] }, failures, Math.random())

export const sleep = (milliseconds: number): Effect.Effect<void> =>
  Effect.callback((resume) => {
    const timer = setTimeout(() => resume(Effect.void), milliseconds)
    return Effect.sync(() => clearTimeout(timer))
  })

/** Resolves when the promise has settled either way, or after the time. */
export const settledWithin = (milliseconds: number, promise: Promise<unknown>): Promise<void> =>
  new Promise((resolve) => {
    const timer = setTimeout(resolve, milliseconds)
    const done = () => {
      clearTimeout(timer)
      resolve()
    }
    promise.then(done, done)
  })

export const listOf = (addresses: string | ReadonlyArray<string> | undefined): ReadonlyArray<string> =>
  typeof addresses === "string" ? [addresses] : (addresses ?? [])

export const passwordOf = ({ password }: Login): string => (typeof password === "string" ? password : Redacted.value(password))

export const checkedCount = (option: string, value: number, max: number): Effect.Effect<number, Refused> =>
  Number.isInteger(value) && value >= 1 && value <= max
    ? Effect.succeed(value)
    : Effect.fail(new Refused({ message: `${option} must be a whole number from 1 to ${max}, not ${value}` }))

/** Turns what a library throws into an error of the client. Only `Unavailable` is retried. */
export type Classify = (cause: unknown) => ClientError

/** For errors that are not specific to a protocol. */
export const classifyTransport: Classify = (cause) => {
  if (cause instanceof Unavailable || cause instanceof AccessDenied || cause instanceof Refused) return cause
  const { code, message } = cause as NodeJS.ErrnoException
  const details = { message: message || String(code ?? cause), cause }
  if (/CERT|UNABLE_TO_VERIFY|UNKNOWN_CA/.test(String(code))) return new AccessDenied(details)
  return /^ERR_(INVALID_|OSSL_|SOCKET_BAD_PORT)/.test(String(code)) ? new Refused(details) : new Unavailable(details)
}

export class ClientRuntime {
  readonly timeoutMs: number
  readonly clientId: string
  readonly tls: Exclude<ClientOptions["tls"], boolean>
  private readonly closers: Array<() => Promise<void>> = []
  private operations = 0
  private onIdle: (() => void) | undefined

  constructor(
    readonly options: ClientOptions,
    /** Workers and subscriptions live in it. It closes first, because they still publish while they end. */
    readonly scope: Scope.Scope,
    private readonly context: Context.Context<never>
  ) {
    this.timeoutMs = timerMsOf(options.timeout ?? "30 seconds")
    this.clientId = options.clientId ?? "effectmq-client"
    this.tls = options.tls === true ? {} : options.tls || undefined
  }

  warn(text: string, annotations: Record<string, unknown>): void {
    Effect.runForkWith(this.context)(Effect.annotateLogs(Effect.logWarning(text), annotations))
  }

  /** Repeats the attempt while it fails as `Unavailable`, until the timeout. `action` completes the sentence "could not ...". */
  retrying<A>(
    action: string,
    classify: Classify,
    attempt: () => Promise<A>,
    timeoutMs = this.timeoutMs
  ): Effect.Effect<A, ClientError> {
    return Effect.callback<A, ClientError>((resume) => {
      if (this.onIdle !== undefined) {
        return resume(Effect.fail(new Unavailable({ message: `could not ${action}: the client is closed` })))
      }
      let last: Unavailable | undefined
      let pause: NodeJS.Timeout | undefined
      let isOver = false
      const end = (result?: Effect.Effect<A, ClientError>) => {
        if (isOver) return
        isOver = true
        clearTimeout(deadline)
        clearTimeout(pause)
        if (--this.operations === 0) this.onIdle?.()
        if (result !== undefined) resume(result)
      }
      const deadline = setTimeout(() => {
        const message = `could not ${action} within ${timeoutMs} ms: ${last?.message ?? "no answer"}`
        end(Effect.fail(new Unavailable({ message, cause: last?.cause })))
      }, timeoutMs)
      const run = (failures: number) =>
        attempt().then(
          (value) => end(Effect.succeed(value)),
          (cause) => {
            const error = classify(cause)
            if (error._tag !== "Unavailable") return end(Effect.fail(error))
            last = error
            if (!isOver) pause = setTimeout(run, backoffMs(failures), failures + 1)
          }
        )
      this.operations++
      void run(0)
      return Effect.sync(() => end())
    })
  }

  onClose(close: () => Promise<void>): void {
    this.closers.push(close)
  }

  async close(): Promise<void> {
    await new Promise<void>((resolve) => {
      this.onIdle = resolve
      if (this.operations === 0) resolve()
    })
    await Promise.all(this.closers.map((close) => close()))
  }
}

export const makeClientRuntime = (options: ClientOptions): Effect.Effect<ClientRuntime, never, Scope.Scope> =>
  Effect.gen(function* () {
    const scope = yield* Scope.make("parallel")
    const runtime = new ClientRuntime(options, scope, yield* Effect.context<never>())
    yield* Effect.addFinalizer((exit) =>
      Effect.andThen(
        Scope.close(scope, exit),
        Effect.promise(() => runtime.close())
      )
    )
    return runtime
  })
