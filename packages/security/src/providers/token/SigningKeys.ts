/**
 * The issuer's public keys, loaded at the first login.
 *
 * - Keys that are five minutes old are loaded again, so that a key that was withdrawn stops working. A login waits a second for that,
 *   unless the last attempt has failed.
 * - A token with an unknown key has them loaded at once, but not more than every few seconds.
 * - While loading fails the last keys are used, for an hour from when they were loaded.
 */
import { setTimeout as delay } from "node:timers/promises"
import { createLocalJWKSet, type JSONWebKeySet, type JWTVerifyGetKey } from "jose"
import { unavailable } from "../RemoteLogins.js"

const freshMs = 5 * 60_000
const usableMs = 60 * 60_000
const cooldownMs = 2000
const refreshWaitMsMax = 1000

interface Loaded {
  readonly find: ReturnType<typeof createLocalJWKSet>
  readonly atMs: number
}

export class SigningKeys {
  private loaded: Loaded | undefined
  /** The latest attempt, whatever became of it. */
  private attempt: Promise<Loaded> | undefined
  private nextAttemptMs = 0
  private hasFailed = false

  constructor(
    private readonly read: () => Promise<unknown>,
    private readonly nowMs: () => number
  ) {}

  readonly find: JWTVerifyGetKey = async (header, token) => {
    const { loaded } = this
    const ageMs = Math.abs(this.nowMs() - (loaded?.atMs ?? 0))
    if (loaded === undefined || ageMs > usableMs) return (await this.load()).find(header, token)
    if (ageMs > freshMs) {
      const refreshed = this.load().catch(() => undefined)
      if (!this.hasFailed) await Promise.race([refreshed, delay(refreshWaitMsMax, undefined, { ref: false })])
    }
    try {
      return await (this.loaded ?? loaded).find(header, token)
    } catch (error) {
      if ((error as { readonly code?: string }).code !== "ERR_JWKS_NO_MATCHING_KEY") throw error
      return (await this.load()).find(header, token)
    }
  }

  private load(): Promise<Loaded> {
    const waitMs = this.nextAttemptMs - this.nowMs()
    const mustWait = waitMs === Number.POSITIVE_INFINITY || (waitMs > 0 && waitMs <= cooldownMs)
    if (this.attempt !== undefined && mustWait) return this.attempt
    this.nextAttemptMs = Number.POSITIVE_INFINITY
    this.attempt = this.read()
      .then((keys) => {
        this.loaded = { find: createLocalJWKSet(keys as JSONWebKeySet), atMs: this.nowMs() }
        this.hasFailed = false
        return this.loaded
      })
      .catch((cause) => {
        this.hasFailed = true
        throw unavailable(new Error("the signing keys cannot be loaded", { cause }))
      })
      .finally(() => {
        this.nextAttemptMs = this.nowMs() + cooldownMs
      })
    return this.attempt
  }
}
