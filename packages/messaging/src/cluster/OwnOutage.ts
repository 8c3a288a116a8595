/**
 * What the other groups did while this one was offline: its clients without a stored session have missed messages, and some wills were published.
 */
import { LargeMap } from "@effectmq/runtime/collections/LargeMap"
import type { SpacePeers } from "../SpacePeers.js"
import type { Time } from "@effectmq/runtime/clock/Time"

/** Each of the other groups reports the outage. Reports within this time are of the same one. */
const sameOutageMs = 3_000

interface AffectedSpace {
  readonly tenant: string
  readonly interruptionListeners: Iterable<(beforeMs: number) => void>
}

export class OwnOutage {
  private endedAtMs = Number.NEGATIVE_INFINITY
  /** By tenant and client id, the connection whose will was handled. */
  private handledByTenant = new Map<string, Map<string, number>>()

  constructor(
    private readonly time: Time,
    private readonly tenants: () => Iterable<Pick<SpacePeers, "onFenced"> & { readonly space: AffectedSpace }>
  ) {}

  willsHandled(tenant: string, clientIds: ReadonlyArray<string>, connections: ReadonlyArray<number>): void {
    const handled = this.handledByTenant.get(tenant) ?? new LargeMap<string, number>()
    this.handledByTenant.set(tenant, handled)
    for (const [at, clientId] of clientIds.entries()) handled.set(clientId, connections[at])
  }

  /** Another group says that it went on without this one. Clients that connected while it delayed its report are not affected. */
  noticed(delayedMs = 0): void {
    const endedAtMs = this.time.nowMs() - delayedMs
    if (Math.abs(endedAtMs - this.endedAtMs) > sameOutageMs) this.endedAtMs = endedAtMs
    this.endClients()
  }

  /** Sessions may have been restored after the report. */
  sessionsRestored(): void {
    if (this.handledByTenant.size > 0) this.endClients()
  }

  /** Returns a test for the wills that other groups have handled. It stays valid after `clear`. */
  handledWills(): (tenant: string, clientId: string, connection?: number) => boolean {
    const { handledByTenant } = this
    return (tenant, clientId, connection) => {
      const reported = handledByTenant.get(tenant)?.get(clientId)
      return reported !== undefined && (connection === undefined || connection === reported)
    }
  }

  /** The group accepts messages again, and no will of the outage is held any more. */
  clear(): void {
    if (this.handledByTenant.size > 0) this.handledByTenant = new Map()
  }

  private endClients(): void {
    const isHandled = this.handledWills()
    // A keeper that has restarted may report wills without knowing of the outage. Time 0 covers the restored sessions and no others.
    const endedAtMs = Math.max(0, this.endedAtMs)
    for (const peers of this.tenants()) {
      for (const listener of peers.space.interruptionListeners) listener(endedAtMs)
      peers.onFenced(endedAtMs, (clientId, connection) => isHandled(peers.space.tenant, clientId, connection))
    }
  }
}
