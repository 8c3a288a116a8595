/**
 * People who signed in, each by a token of their own that ends by itself. They are kept in memory: a restart ends them all.
 */
import { createHash, randomBytes } from "node:crypto"
import * as Effect from "effect/Effect"
import type { AdminCallerService } from "./AdminCaller.js"

/** Of whom there are more, the first ones have to sign in again. */
const countMax = 1000

export interface SignedIn {
  /** As of now; undefined once they may no more: another password, no role, deleted. */
  readonly caller: () => AdminCallerService | undefined
  readonly endsAtMs: number
  /** Brings `caller` up to date with an identity provider. */
  readonly refresh?: Effect.Effect<void> | undefined
}

const keyOf = (token: string): string => createHash("sha256").update(token).digest("base64")

/** Whether it has the form of the tokens that `open` makes. */
export const isSignInToken = (token: string): boolean => /^emq_[\w-]{43}$/.test(token)

export class SignIns {
  private readonly byKey = new Map<string, SignedIn>()

  /** Answers the token. */
  open(signedIn: SignedIn): string {
    const token = `emq_${randomBytes(32).toString("base64url")}`
    this.byKey.set(keyOf(token), signedIn)
    if (this.byKey.size > countMax) {
      const [first] = this.byKey.keys()
      if (first !== undefined) this.byKey.delete(first)
    }
    return token
  }

  /** Before `find`, where the caller can wait. */
  refresh(token: string): Effect.Effect<void> {
    return this.byKey.get(keyOf(token))?.refresh ?? Effect.void
  }

  find(token: string, nowMs: number): (AdminCallerService & Pick<SignedIn, "endsAtMs">) | undefined {
    const key = keyOf(token)
    const signedIn = this.byKey.get(key)
    const caller = signedIn !== undefined && nowMs < signedIn.endsAtMs ? signedIn.caller() : undefined
    if (caller === undefined || signedIn === undefined) {
      this.byKey.delete(key)
      return undefined
    }
    return { ...caller, endsAtMs: signedIn.endsAtMs }
  }

  close(token: string): void {
    this.byKey.delete(keyOf(token))
  }
}
