/**
 * Reports each tenant's lasting state to the memory budget, and raises an alarm while a tenant is restricted for holding too much.
 */
import { ServedProtocols } from "@effectmq/admin/Protocol"
import { Messaging } from "@effectmq/messaging/Messaging"
import { Metadata } from "@effectmq/metadata/Metadata"
import { Alarms } from "@effectmq/metrics/Alarms"
import { MemoryBudget } from "@effectmq/runtime/memory/MemoryBudget"
import type { TenantHolding } from "@effectmq/runtime/memory/TenantMemory"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { sessionBytes, subscriptionBytes } from "./MemoryMeters.js"

export const holdingText = ({ bytes, tenant }: TenantHolding): string =>
  `tenant ${tenant} holds the most memory, about ${Math.ceil(bytes / 2 ** 20)} MiB`

export const layer: Layer.Layer<never, never, Alarms | Messaging | Metadata | ServedProtocols> = Layer.effectDiscard(
  Effect.gen(function* () {
    const { tenants } = yield* MemoryBudget
    const messaging = yield* Messaging
    const metadata = yield* Metadata
    const protocols = [...(yield* ServedProtocols).values()]
    tenants.areSeveral = () => metadata.image().tenantsById.size > 1
    yield* tenants.count((add) => {
      // A tenant has one space in each shard group of this node.
      const names = new Set<string>()
      for (const { delayed, retained, routes, tenant } of messaging.spaces()) {
        add(tenant, retained.bytes + delayed.bytes + routes.filterBytes + subscriptionBytes * routes.subscriptionCount)
        names.add(tenant)
      }
      for (const tenant of names) for (const one of protocols) add(tenant, sessionBytes * (one.persistentSessions?.(tenant) ?? 0))
    })
    yield* (yield* Alarms).watch({
      name: "memory-tenant-high",
      check: () => {
        const { largest } = tenants
        if (largest === undefined || !tenants.isHeavy(largest.tenant)) return undefined
        return `${holdingText(largest)}, so its new retained and delayed messages and persistent sessions are refused`
      }
    })
  })
)
