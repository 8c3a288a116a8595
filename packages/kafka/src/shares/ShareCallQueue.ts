/**
 * Limits the loads and stores of share partitions that are under way at the coordinators of one shard group. One request, or the end of one
 * session, can cause a call for each of 100,000 partitions. Without a limit they would end in the same turn of the event loop, and exceed
 * the calls that another node accepts at once.
 *
 * Invariant: the calls of one share group begin in the order of their arrival. Tenants, and the share groups of a tenant, take turns.
 */
import { FairQueue } from "@effectmq/runtime/scheduler/FairQueue"
import { limits } from "../limits.js"

/** Places that one tenant cannot take. Its calls may be slow, for example while its log is replayed or a tier is searched for a time. */
const reservedCalls = 32

export class ShareCallQueue {
  private readonly queue = new FairQueue({
    runningMax: limits.shareCallsMax + reservedCalls,
    runningPerTenantMax: limits.shareCallsMax
  })

  /** `begin` is called at once if there is room. It must call `ended` when its call is over. */
  add(tenant: string, groupId: string, begin: (ended: () => void) => void): void {
    const { queue } = this
    let leave: (() => void) | undefined
    // The next call begins in a later turn, because calls that fail at once would otherwise all run in this one.
    const ended = () => (leave === undefined || queue.waitingCount > 0 ? void setImmediate(() => leave?.()) : leave())
    leave = queue.enter({ tenant, address: groupId }, () => begin(ended))
  }
}
