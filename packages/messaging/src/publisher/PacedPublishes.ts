/**
 * Holds the messages that rules, connectors and the HTTP API publish to the rate of their tenant.
 *
 * Invariant: the messages of one tenant pass in the order of their arrival.
 */
import type { Time } from "@effectmq/runtime/clock/Time"
import { Fifo } from "@effectmq/runtime/collections/Fifo"
import type { TenantAccount } from "@effectmq/security/accounts/core/TenantAccount"
import { waitForRate } from "@effectmq/security/rates/core/waitForRate"

interface Waiting<A> {
  readonly publish: A
  /** On the monotonic clock. */
  readonly dueMs: number
  readonly revision: number
}

/** For each tenant. */
const waitingMax = 10_000

export class PacedPublishes<A> {
  private readonly waitingByAccount = new Map<TenantAccount, Fifo<Waiting<A>>>()

  constructor(
    private readonly time: Pick<Time, "after" | "nowMs" | "uptimeMs">,
    private readonly pass: (publish: A) => void,
    /** Nothing waits while this returns true. */
    private readonly isStopped: () => boolean
  ) {}

  /** Passes the message now or later. Returns false if too many messages of the tenant wait already. */
  add(account: TenantAccount, publish: A, payloadBytes: number): boolean {
    const waiting = this.waitingByAccount.get(account)
    if (waiting !== undefined && waiting.size >= waitingMax) {
      account.counts.refusedPublishes++
      return false
    }
    const waitMs = account.reserve(this.time.nowMs(), payloadBytes)
    if (waitMs === 0 && waiting === undefined) {
      this.pass(publish)
      return true
    }
    const queue = waiting ?? new Fifo<Waiting<A>>()
    queue.push({ publish, dueMs: this.time.uptimeMs() + waitMs, revision: account.rate.revision })
    if (waiting === undefined) {
      this.waitingByAccount.set(account, queue)
      this.passDue(account, queue)
    }
    return true
  }

  private passDue(account: TenantAccount, queue: Fifo<Waiting<A>>): void {
    const { isStopped, time } = this
    const { rate } = account
    for (let next = queue.peek(); next !== undefined; next = queue.peek()) {
      const waitMs = next.dueMs - time.uptimeMs()
      if (waitMs > 0 && next.revision === rate.revision && !isStopped())
        return waitForRate({ rate, time, waitMs, isOver: isStopped }, () => this.passDue(account, queue))
      queue.shift()
      this.pass(next.publish)
    }
    this.waitingByAccount.delete(account)
  }
}
