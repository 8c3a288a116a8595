/**
 * People who signed in, each by a token of their own that ends by itself. They are kept in memory: a restart ends them all.
 */
import { createHash, randomBytes } from "node:crypto"
import * as Effect from "effect/Effect"
import type { AdminCallerService } from "../AdminCaller.js"

export interface SignInLimit {
  /** Beyond it, the oldest sign-in of the tenant that has the most ends, so one tenant cannot sign out the others. Default 1,000. */
  readonly countMax?: number | undefined
  /** Is called with the sign-in that ends to make room. It may have expired already. */
  readonly onEvicted?: (evicted: SignedIn) => void
}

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
  private readonly byKey = new Map<string, SignedIn & Pick<AdminCallerService, "tenant">>()
  /** Oldest first. The tenant is undefined for roles of the whole cluster. */
  private readonly keysByTenant = new Map<string | undefined, Set<string>>()

  /** Answers the token. */
  open(signedIn: SignedIn, { countMax = 1000, onEvicted }: SignInLimit = {}): string {
    const token = `emq_${randomBytes(32).toString("base64url")}`
    const [key, tenant] = [keyOf(token), signedIn.caller()?.tenant]
    const own = this.keysByTenant.get(tenant) ?? new Set<string>()
    this.byKey.set(key, { ...signedIn, tenant })
    this.keysByTenant.set(tenant, own.add(key))
    if (this.byKey.size > countMax) {
      // The new sign-in must not end itself, so a tenant without another one is never chosen.
      let largest = own.size > 1 ? own : new Set<string>()
      for (const keys of this.keysByTenant.values()) if (keys !== own && keys.size > largest.size) largest = keys
      const [oldest] = largest
      const evicted = this.byKey.get(oldest)
      this.remove(oldest)
      if (evicted !== undefined) onEvicted?.(evicted)
    }
    return token
  }

  private remove(key: string): void {
    const tenant = this.byKey.get(key)?.tenant
    const keys = this.keysByTenant.get(tenant)
    this.byKey.delete(key)
    if (keys?.delete(key) === true && keys.size === 0) this.keysByTenant.delete(tenant)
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
      this.remove(key)
      return undefined
    }
    return { ...caller, endsAtMs: signedIn.endsAtMs }
  }

  /** Removes the sign-ins that have ended. A refresh may still restore the rights of one that belongs to an identity provider. */
  sweep(nowMs: number): void {
    for (const [key, { caller, endsAtMs, refresh }] of this.byKey)
      if (nowMs >= endsAtMs || (refresh === undefined && caller() === undefined)) this.remove(key)
  }

  close(token: string): void {
    this.remove(keyOf(token))
  }
}
