/**
 * Finds the shard group that serves a client: the one that has its session, or else this node's first. A node without a group passes clients to another.
 *
 * Invariant: a client that asks for its session gets a new one only when every group has said that it has none. Until then it waits, and is then refused.
 */
import type { Activations } from "@effectmq/cluster/ShardGroups"
import type { BrokerGroups } from "@effectmq/messaging/cluster/BrokerNodes"
import { systemTime } from "@effectmq/runtime/clock/Time"
import * as Effect from "effect/Effect"
import type { ClientClaims } from "../cluster/ClientClaims.js"
import type { ClientIds, ClientPlace, PlaceRequest } from "../connections/core/ConnectionContext.js"
import type { TenantTable } from "./TenantTable.js"

export interface RoutedGroup {
  readonly tenants: TenantTable
  readonly claims: ClientClaims | undefined
  /** It knows the routes of the other groups, and its wills are published. */
  readonly isServing: boolean
  readonly takesClients: boolean
}

/** Longer than a failover or a restart takes. */
const waitMsMax = 15_000
const againMs = 25
const againMsMax = 500
/** The node that has relayed a client may have newer metadata, so this one waits before it sends the client elsewhere. */
const metadataLagMs = 100

export const clientRouter = (
  local: Activations<RoutedGroup>,
  groups: BrokerGroups,
  run: (effect: Effect.Effect<void>) => void
): ClientIds => ({
  place: (request: PlaceRequest, done: (place: ClientPlace, settled: () => void) => void) => {
    const { clientId, isAssigned, isClean, isPersistent = false, relayed } = request
    const nodeId = groups.nodeId
    const beganMs = performance.now()
    const refuse = (why: string) => done({ is: "unavailable", why }, () => {})
    const again = (why: string, isWorthTrying = () => true): void => {
      const waitedMs = performance.now() - beganMs
      if (waitedMs > waitMsMax || !request.isWaiting()) return refuse(why)
      systemTime.after(Math.min(againMs + waitedMs / 8, againMsMax), () =>
        isWorthTrying() ? attempt() : again(why, isWorthTrying)
      )
    }
    const enter = ({ tenants }: RoutedGroup, settled = () => {}): void => {
      const open = tenants.get(request.tenant)
      // A fiber would be a tenth of a connect's cost.
      if (open !== undefined) return done({ is: "here", tenant: open }, settled)
      run(
        Effect.match(tenants.open(request.tenant), {
          onSuccess: (tenant) => done({ is: "here", tenant }, settled),
          onFailure: ({ message }) => done({ is: "unavailable", why: message }, settled)
        })
      )
    }
    const goTo = (groupId: number, settled = () => {}): void => {
      const group = local.get(groupId)
      const home = groups.ownerOf(groupId)
      if (group?.isServing === true) return enter(group, settled)
      if (home !== undefined) return done({ is: "there", home, groupId }, settled)
      settled()
      again(`shard group ${groupId}, which has the session, is not available`)
    }
    const attempt = (): void => {
      const mayPassOn = relayed === undefined || performance.now() - beganMs > metadataLagMs
      if (relayed !== undefined && relayed.groupId !== 0) {
        const group = local.get(relayed.groupId ?? nodeId)
        if (group === undefined) return mayPassOn ? goTo(relayed.groupId ?? nodeId) : again("the session has just moved")
        return group.isServing ? enter(group) : again("the session is being restored")
      }
      const first = local.all().find(({ isServing, takesClients }) => isServing && takesClients)
      if (first === undefined) {
        const home = mayPassOn ? groups.standIn(clientId) : undefined
        return home === undefined
          ? again("this node has no shard group to serve clients")
          : done({ is: "there", home, groupId: 0 }, () => {})
      }
      // No other client has an id that the broker assigned, but its owner has to know of a persistent session.
      if ((isAssigned && !isPersistent) || first.claims === undefined) return enter(first)
      const granted = (home: number | undefined, settled: () => void) => {
        if (home !== undefined) return goTo(home, settled)
        settled()
        const lost = groups.lost().length
        again("a shard group that may have the session is not available", () => lost === 0 || groups.lost().length < lost)
      }
      first.claims.claim(request.tenant, clientId, isClean || isAssigned, granted, isPersistent)
    }
    if (relayed?.retryCount === undefined) attempt()
    else systemTime.after(metadataLagMs, attempt)
  }
})
