/**
 * What each tenant uses in the whole cluster. `layer` measures this node's part, exchanges it with the other nodes, and saves its totals.
 * It must stand below the protocols, so that it saves the totals after the last client has gone.
 */
import { ClusterContext } from "@effectmq/cluster/ClusterContext"
import { register } from "@effectmq/cluster/ShardGroups"
import { brokerNodes } from "@effectmq/messaging/cluster/BrokerNodes"
import { Messaging } from "@effectmq/messaging/Messaging"
import type { Controller } from "@effectmq/metadata/Controller"
import type { Delta } from "@effectmq/metadata/core/image/Delta"
import { haveGroupsChanged } from "@effectmq/metadata/core/placement/Groups"
import { Metadata } from "@effectmq/metadata/Metadata"
import { Meters } from "@effectmq/metrics/Meters"
import { repeatOnTicks } from "@effectmq/runtime/clock/Ticks"
import { runInSteps } from "@effectmq/runtime/scheduler/inSteps"
import type { TenantUsage } from "@effectmq/schemas/admin/Tenants"
import type { Tenant } from "@effectmq/schemas/metadata/Tenant"
import { noTotals } from "@effectmq/schemas/metadata/TenantUsage"
import { accountsOf, TenantQuotas } from "@effectmq/security/TenantQuotas"
import { ShardEngines } from "@effectmq/storage/ShardEngines"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as FiberHandle from "effect/FiberHandle"
import * as Layer from "effect/Layer"
import { exchangeUsage } from "./exchangeUsage.js"
import { OwnGauges } from "./OwnGauges.js"
import { PeerUsage } from "./PeerUsage.js"
import { SavedTotals } from "./SavedTotals.js"
import { addGauges, addTotals, laterTotals } from "./sums.js"
import { registerUsageMeters } from "./usageMeters.js"

export class ClusterUsage extends Context.Service<ClusterUsage, { of(tenant: Tenant): TenantUsage }>()(
  "@effectmq/admin/ClusterUsage"
) {}

const measureMs = 1000
/** A crash loses the counts of this time, or of several such rounds if there are many tenants. */
const saveMs = 5000
/** The last node of a cluster that stops has no quorum, and must not wait for one. */
const saveAtStopMsMax = 1000

/** The names that no longer belong to the same tenant. */
function* replacedTenants({ tenants }: Delta): Generator<string> {
  yield* tenants.removed.keys()
  yield* tenants.added.keys()
  for (const [name, { after, before }] of tenants.changed) if (after.createdAtMs !== before.createdAtMs) yield name
}

const make = (nodeId: number) =>
  Effect.gen(function* () {
    const [metadata, messaging, engines] = [yield* Metadata, yield* Messaging, yield* ShardEngines]
    const accounts = accountsOf(yield* TenantQuotas)
    const groups = yield* register(() => ShardEngines, nodeId)
    const gauges = new OwnGauges({ accounts, metadata, messaging, engines: () => groups.all() })
    const peers = new PeerUsage(metadata, accounts)
    const saved = new SavedTotals(metadata, accounts, nodeId)
    yield* Effect.acquireRelease(
      Effect.sync(() => saved.follow()),
      (stop) => Effect.sync(stop)
    )

    const canSave = () =>
      !metadata.isStale() && metadata.fault() === undefined && !engines.all.some(({ space }) => space?.isExhausted() === true)
    const save = Effect.suspend(() => (canSave() ? saved.save : Effect.void)).pipe(
      Effect.catch(({ message }) => Effect.logDebug(`the usage of tenants is not saved yet: ${message}`)),
      Effect.provideContext(yield* Effect.context<Controller>())
    )
    const saveAtStop = Effect.asVoid(Effect.timeoutOption(Effect.interruptible(save), saveAtStopMsMax))
    yield* Effect.addFinalizer(() => saveAtStop)
    // If all nodes stop together, they have a quorum only at the beginning.
    ;(yield* ClusterContext).groups?.beforeStop(saveAtStop)
    const runAlone = yield* FiberHandle.makeRuntime<never>()
    const saveNow = () => void runAlone(save, { onlyIfMissing: true })
    yield* repeatOnTicks(saveMs, () => {
      if (saved.isDue()) saveNow()
    })

    const stopFollowing = metadata.onChange((delta) => {
      // If the nodes stop one after another, this is the last one's chance.
      if (haveGroupsChanged(delta.before, delta.after)) queueMicrotask(saveNow)
      if (delta.after.tenantsById === delta.before.tenantsById) return
      for (const tenant of replacedTenants(delta)) {
        accounts.get(tenant)?.reset()
        saved.forget(tenant)
        peers.forgetTenant(tenant)
      }
    })
    yield* Effect.addFinalizer(() => Effect.sync(stopFollowing))

    let isMeasuring = false
    const measure = function* () {
      isMeasuring = true
      try {
        yield* gauges.measure()
      } finally {
        isMeasuring = false
      }
    }
    yield* repeatOnTicks(measureMs, () => isMeasuring || runInSteps("admin.tenant-usage", measure()))

    const nodes = yield* brokerNodes
    if (nodes !== undefined) yield* exchangeUsage({ nodes, metadata, accounts, gauges, peers, saved })

    const of = ({ createdAtMs, quota, tenant }: Tenant): TenantUsage => {
      const account = accounts.of(tenant)
      const totalsByNode = saved.byNode(tenant).set(nodeId, saved.own(account))
      for (const [peerId, { totals }] of peers.byNode(tenant))
        totalsByNode.set(peerId, laterTotals(totalsByNode.get(peerId) ?? noTotals, totals))
      const { bytesPerSecond, messagesPerSecond } = account.rate.limits
      return {
        tenant,
        sinceMs: createdAtMs,
        ...addGauges(gauges.of(account), account.elsewhere),
        ...totalsByNode.values().reduce(addTotals, noTotals),
        limits: {
          ...quota,
          publishMessagesPerSecondMax: messagesPerSecond || undefined,
          publishBytesPerSecondMax: bytesPerSecond || undefined
        }
      }
    }
    registerUsageMeters(yield* Meters, () => Array.from(metadata.image().tenantsById.values(), of))
    return { of }
  })

export const layer = (
  nodeId: number
): Layer.Layer<ClusterUsage, never, Controller | Messaging | Metadata | Meters | ShardEngines | TenantQuotas> =>
  Layer.effect(ClusterUsage, make(nodeId))
