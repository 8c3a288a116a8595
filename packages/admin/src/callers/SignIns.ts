/**
 * Finds the caller of a token that the broker has issued. Most tokens are the cluster's. This node keeps the others in memory: the sign-ins
 * behind RabbitMQ's HTTP API, and those that the metadata could not store.
 */
import { createHash, randomBytes } from "node:crypto"
import type { MetadataError } from "@effectmq/schemas/metadata/MetadataError"
import type { Principal } from "@effectmq/security/Authenticator"
import * as Effect from "effect/Effect"
import type { AdminCallerService } from "../AdminCaller.js"

export interface SignInLimit {
  /** Beyond it, the oldest sign-in of the tenant that has the most ends, so one tenant cannot sign out the others. Default 1,000. */
  readonly countMax?: number | undefined
  /** Is called with the sign-in that ends to make room. It may have expired already. */
  readonly onEvicted?: (evicted: Pick<SignedIn, "endsAtMs">) => void
}

export interface SignedIn {
  /** As of now; undefined once they may no more: another password, no role, deleted. */
  readonly caller: () => AdminCallerService | undefined
  readonly endsAtMs: number
  /** Brings `caller` up to date with an identity provider. */
  readonly refresh?: Effect.Effect<void> | undefined
  /** As of the last refresh. The member is absent for the admin token and for an API key. */
  readonly principal?: () => Principal | undefined
}

/** The tokens that every node accepts. */
export interface ClusterTokens {
  /** Gives undefined if the sign-in cannot be stored now. */
  open(signedIn: SignedIn, limit: SignInLimit): Effect.Effect<string | undefined>
  refresh(token: string): Effect.Effect<void>
  find(token: string): SignedIn | undefined
  close(token: string): Effect.Effect<void, MetadataError>
}

export const digestOfToken = (token: string): string => createHash("sha256").update(token).digest("base64")

export const newSignInToken = (): string => `emq_${randomBytes(32).toString("base64url")}`

export const apiKeyPrefix = "emqk_"

export const isApiKeyToken = (token: string): boolean => token.startsWith(apiKeyPrefix)

/** Whether it has the form of a sign-in's token or an API key's. */
export const isIssuedToken = (token: string): boolean => /^emq_[\w-]{43}$/.test(token) || isApiKeyToken(token)

export class SignIns {
  /** Set while the API is served. */
  cluster: ClusterTokens | undefined
  private readonly byKey = new Map<string, SignedIn & Pick<AdminCallerService, "tenant">>()
  /** Oldest first. The tenant is undefined for roles of the whole cluster. */
  private readonly keysByTenant = new Map<string | undefined, Set<string>>()

  /** Returns a token that only this node accepts. */
  open(signedIn: SignedIn, { countMax = 1000, onEvicted }: SignInLimit = {}): string {
    const token = newSignInToken()
    const [key, tenant] = [digestOfToken(token), signedIn.caller()?.tenant]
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
    if (!isIssuedToken(token)) return Effect.void
    const own = this.byKey.get(digestOfToken(token))
    return (own === undefined ? this.cluster?.refresh(token) : own.refresh) ?? Effect.void
  }

  find(token: string, nowMs: number): (AdminCallerService & Pick<SignedIn, "endsAtMs">) | undefined {
    const key = digestOfToken(token)
    const signedIn = this.byKey.get(key) ?? this.cluster?.find(token)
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

  /** Ends a sign-in of this node. */
  close(token: string): void {
    this.remove(digestOfToken(token))
  }
}
