/**
 * Whether one more connection may come in: what is asked before anything is read from it.
 */
import type { ConnectionLimitsService, RefusalReason } from "../ConnectionLimits.js"
import type { ConnectionRate } from "./ListenOptions.js"
import { TokenBucket } from "../budgets/core/TokenBucket.js"

/** A node whose memory is used up still takes so many connections. Otherwise no client could delete the state that fills it. */
const exhaustedConnectionsMax = 256

export class Admission {
  closed = false

  constructor(
    private readonly limits: ConnectionLimitsService,
    private rate: TokenBucket | undefined
  ) {}

  /** Another rate from now on; one that is the same keeps what it has counted. */
  configure(rate: ConnectionRate | undefined): void {
    if (rate?.connectionsPerSecond === this.rate?.perSecond && rate?.burst === this.rate?.burst) return
    this.rate = rate && new TokenBucket(rate.connectionsPerSecond, rate.burst)
  }

  /** Takes a place, or says why there is none. A refused one has used up its token of the rate. */
  enter(nowMs: number): RefusalReason | undefined {
    if (this.closed) return "shutting-down"
    if (this.rate !== undefined && !this.rate.take(nowMs)) return "rate-limit"
    if (this.lacksMemory(0)) return "total-limit"
    return this.limits.acquire() ? undefined : "total-limit"
  }

  /** `enter` and `place` for a connection that has already passed the rate of another process. */
  reserve(address: string): boolean {
    if (this.closed || this.lacksMemory(0) || !this.limits.acquire()) return false
    if (this.limits.acquireAddress(address)) return true
    this.limits.release()
    return false
  }

  /** Whether memory is used up, and more than a few connections are open beside the `ownCount` of the caller. */
  lacksMemory(ownCount: number): boolean {
    return (
      this.limits.memoryBudget?.measured.isExhausted === true && this.limits.connections() - ownCount >= exhaustedConnectionsMax
    )
  }

  /** Takes a place of the address, besides that of `enter`. */
  place(address: string): RefusalReason | undefined {
    return this.limits.acquireAddress(address) ? undefined : "address-limit"
  }

  /** Gives back what `place` took. */
  unplace(address: string): void {
    this.limits.releaseAddress(address)
  }

  /** @param placed whether `place` succeeded */
  leave(address: string, placed: boolean): void {
    this.limits.release()
    if (placed) this.unplace(address)
  }
}
