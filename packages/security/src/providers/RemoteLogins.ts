/**
 * Logins that cost a request to another system: a bounded number at once, and accepted ones remembered for a while.
 *
 * The cache is keyed by a digest under a key that never leaves the process. It holds no refusal, and nothing beyond the identity's expiry.
 */
import { createHmac, randomBytes } from "node:crypto"
import { FairQueue } from "@effectmq/runtime/scheduler/FairQueue"
import * as Effect from "effect/Effect"
import { AuthenticationFailed, type Explain } from "../Authenticator.js"
import type { Identity } from "./IdentityProvider.js"

export interface RemoteOptions {
  /** For one request; default 5000. */
  readonly timeoutMs?: number
  /** How long an accepted login is repeated without asking; default 60. */
  readonly cacheSeconds?: number
  /** Default 10,000. The oldest goes first. */
  readonly cachedMax?: number
  /** Requests at once; default 16. */
  readonly concurrencyMax?: number
  /** Logins that may wait for their turn; default 5000. */
  readonly waitingMax?: number
}

export const timeoutMsDefault = 5000

/** The cause is for the log and `auth try`, not for the client. */
export const unavailable = (cause: unknown, isOverloaded?: true): AuthenticationFailed =>
  new AuthenticationFailed({
    reason: "unavailable",
    message: "the identity provider is not available",
    detail: causeText(cause),
    isOverloaded
  })

export const causeText = (cause: unknown): string => {
  if (cause instanceof AggregateError) return cause.errors.map(causeText).join(", ")
  if (!(cause instanceof Error)) return String(cause)
  return cause.cause === undefined ? cause.message : `${cause.message}: ${causeText(cause.cause)}`
}

export const attempt = <A>(work: () => Promise<A>): Effect.Effect<A, AuthenticationFailed> =>
  Effect.tryPromise({ try: work, catch: (cause) => (cause instanceof AuthenticationFailed ? cause : unavailable(cause)) })

interface Secret {
  readonly name: string
  readonly password: Uint8Array
}

export class RemoteLogins {
  private readonly key = randomBytes(32)
  private readonly byDigest = new Map<string, { readonly identity: Identity; readonly untilMs: number }>()
  private readonly queue: FairQueue<AuthenticationFailed>

  constructor(
    private readonly options: RemoteOptions,
    private readonly nowMs: () => number
  ) {
    const refusal = () => unavailable("too many logins are waiting for it: see auth.waitingLoginsMax", true)
    const waiting = { max: options.waitingMax ?? 5000, refusal, followsPatience: true }
    this.queue = new FairQueue({ runningMax: options.concurrencyMax ?? 16, waiting })
  }

  /** A login that is explained is always asked for. */
  identify(
    secret: Secret & { readonly explain: Explain | undefined },
    ask: () => Promise<Identity | undefined>
  ): Effect.Effect<Identity | undefined, AuthenticationFailed> {
    return Effect.suspend(() => {
      const digest = this.digestOf(secret)
      const cached = () => {
        const known = secret.explain === undefined ? this.byDigest.get(digest) : undefined
        return known !== undefined && this.nowMs() < known.untilMs ? known.identity : undefined
      }
      const identity = cached()
      if (identity !== undefined) return Effect.succeed(identity)
      const asked = async () => {
        this.byDigest.delete(digest)
        return this.remember(digest, await ask())
      }
      // Many clients with one account: those behind the first find its answer.
      return this.queue.runForCurrent(Effect.uninterruptible(attempt(async () => cached() ?? asked())))
    })
  }

  forget(secret: Secret): void {
    this.byDigest.delete(this.digestOf(secret))
  }

  private digestOf({ name, password }: Secret): string {
    return createHmac("sha256", this.key).update(JSON.stringify(name)).update(password).digest("base64")
  }

  private remember(digest: string, identity: Identity | undefined): Identity | undefined {
    const { cachedMax = 10_000, cacheSeconds = 60 } = this.options
    if (identity === undefined || cacheSeconds === 0) return identity
    const untilMs = Math.min(this.nowMs() + cacheSeconds * 1000, identity.expiresAtMs ?? Number.POSITIVE_INFINITY)
    this.byDigest.set(digest, { identity, untilMs })
    const [oldest = ""] = this.byDigest.keys()
    if (this.byDigest.size > cachedMax) this.byDigest.delete(oldest)
    return identity
  }
}
