/**
 * The rate of one client: its own limits, which may change at any time, and its tenant's.
 */
import { RateLimiter, type RateLimits } from "./RateLimiter.js"

const noLimits: RateLimits = {}

export class ClientRate extends RateLimiter {
  constructor(
    private readonly tenant: RateLimiter,
    private readonly ownLimits: () => RateLimits = () => noLimits
  ) {
    super(noLimits)
  }

  override get unlimited(): boolean {
    this.configure(this.ownLimits())
    return super.unlimited && this.tenant.unlimited
  }

  override get revision(): number {
    this.configure(this.ownLimits())
    return super.revision + this.tenant.revision
  }

  override take(nowMs: number, messages: number, bytes: number): number {
    this.configure(this.ownLimits())
    return Math.max(super.take(nowMs, messages, bytes), this.tenant.take(nowMs, messages, bytes))
  }
}
