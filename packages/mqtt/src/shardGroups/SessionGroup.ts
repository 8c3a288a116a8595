/**
 * MQTT's controller: restores the sessions of a shard group, and saves them when the group leaves.
 */
import type { ActiveGroup, Departure } from "@effectmq/cluster/ShardGroups"
import { sessionGroups } from "@effectmq/messaging/cluster/BrokerNodes"
import { Messaging } from "@effectmq/messaging/Messaging"
import { systemTime, type Time } from "@effectmq/runtime/clock/Time"
import { makePause } from "@effectmq/runtime/scheduler/Steps"
import { visitInSteps } from "@effectmq/runtime/scheduler/inSteps"
import type { AuthorizerService } from "@effectmq/security/Authorizer"
import type { rightsOf } from "@effectmq/security/login/Rights"
import type { TenantQuotasService } from "@effectmq/security/TenantQuotas"
import * as Effect from "effect/Effect"
import * as ClientClaims from "../cluster/ClientClaims.js"
import type { ConnectionContext } from "../connections/core/ConnectionContext.js"
import { RightsReview } from "../sessions/RightsReview.js"
import { SessionStore } from "../SessionStore.js"
import { type MayStay, type OpenTenant, TenantTable } from "./TenantTable.js"
import type { TenantClocks } from "../sessions/core/ClockWatch.js"
import type { RoutedGroup } from "./ClientRouter.js"
import { restoreParked, saveParked } from "../handover/CarriedSessions.js"
import { Parking } from "../handover/ParkedClient.js"
import { clientsOf, lookUntil, releaseClients } from "./releaseClients.js"

/** After a move, the group serves once all connections have arrived, or none has for this long. Queues could overflow without their clients. */
const arrivalGapMsMax = 500
/** After this gap, the remaining connections count as lost. */
const lostGapMs = 5000

export interface SessionGroup extends RoutedGroup {
  readonly review: RightsReview
  readonly epoch: number
  readonly isDeparting: boolean
}

export interface SessionGroupParts {
  readonly context: Pick<ConnectionContext, "options" | "log" | "nowMs" | "after" | "follow" | "relay">
  readonly clocks: TenantClocks
  readonly quotas: TenantQuotasService | undefined
  readonly authorizer: AuthorizerService
  readonly rights: ReturnType<typeof rightsOf>
  /** No user is configured. */
  readonly isOpen: () => boolean
  readonly onRetired: (tenant: OpenTenant) => void
  /** Absent where no other group can have a client's id. */
  readonly claimTime: Time | undefined
}

export const activateSessions = (group: ActiveGroup, parts: SessionGroupParts) =>
  Effect.gen(function* () {
    const { authorizer, claimTime: time, clocks, context, quotas, rights } = parts
    const { log, nowMs, options } = context
    const messaging = yield* Messaging
    messaging.expectJoin?.()
    const sessions = yield* SessionStore
    const mayStay: MayStay = (tenant, { address, clientId, external, user }) =>
      rights.lossOf({ principal: { tenant, user, external, superuser: false }, clientId, address, isAway: true }, nowMs()) ===
      undefined
    const tenants = yield* TenantTable.make(messaging, sessions, options, clocks, quotas, authorizer, mayStay)
    yield* Effect.addFinalizer(() => Effect.sync(() => tenants.closeCounts()))
    tenants.onRetired = parts.onRetired
    const parking = new Parking()
    tenants.restoreParked = group.handover && restoreParked(parking, group.handover)
    const endRestore = tenants.beginRestore()
    // Wills, expiry and delayed messages of every tenant go on from the start.
    for (const tenant of new Set([options.tenant, ...(yield* sessions.tenants)])) yield* tenants.open(tenant)
    yield* tenants.followSpaces

    const review = new RightsReview({
      rights,
      tenants,
      nowMs,
      afterTick: systemTime.afterTick,
      log: (message, fields) => log("info", message, fields)
    })
    // Before anybody is configured no user is missed.
    if (!parts.isOpen()) review.restarted()
    const stopReviews = rights.onChange((change) => review.changed(change))
    yield* Effect.addFinalizer(() => Effect.sync(stopReviews))

    const nodes = group.isDedicated ? undefined : yield* sessionGroups
    const registries = () => Array.from(tenants.values(), ({ registry, tenant }) => [tenant, registry] as const)
    const registry = (tenant: string) => tenants.get(tenant)?.registry
    const mayBeBehind = () => tenants.get(options.tenant)?.space.peers?.mayBeBehind === true
    const claims = nodes && time && (yield* ClientClaims.make({ nodes, time, log, registries, registry, mayBeBehind }))

    tenants.onSession = claims?.sessionChanged

    const { epoch, isDedicated } = group
    const active = { tenants, review, claims, epoch, isServing: false, isDeparting: false, takesClients: !isDedicated }
    let departure: Departure | undefined
    group.handover?.onDeparture((begun) => {
      departure = begun
      active.isServing = false
      active.isDeparting = tenants.isDeparting = true
      return releaseClients({ context, group, messaging, parking, tenants }, begun)
    })
    const awaitArrivals = (gapMsMax: number) =>
      Effect.gen(function* () {
        const { clients } = parking
        for (let left = Number.POSITIVE_INFINITY; clients.size > 0 && clients.size < left;) {
          left = clients.size
          yield* lookUntil(
            context,
            gapMsMax,
            Effect.sync(() => clients.size < left)
          )
        }
      })
    const endLost = Effect.andThen(
      awaitArrivals(lostGapMs),
      visitInSteps("mqtt.session-group", parking.clients, (parked) => active.isDeparting || parked.end())
    )
    group.onLeave(() => tenants.close())
    yield* Effect.addFinalizer(() =>
      Effect.gen(function* () {
        if (group.isLost() || !(active.isServing || active.isDeparting)) return
        yield* tenants.willsPublished
        yield* tenants.saveAll
        if (departure?.nextEpoch !== undefined) yield* saveParked(parking, departure)
      })
    )
    yield* Effect.addFinalizer(() => tenants.disconnected)
    yield* group.afterActivation(
      Effect.gen(function* () {
        if (context.options !== options) tenants.configure(context.options)
        const hasParked = parking.clients.size > 0
        yield* awaitArrivals(arrivalGapMsMax)
        if (messaging.join !== undefined) yield* messaging.join
        // Before clients are let in: a late "offline" would overwrite their "online".
        yield* tenants.willsPublished
        const pause = makePause("mqtt.session-group")
        endRestore()
        active.isServing = true
        if (hasParked) {
          yield* visitInSteps("mqtt.session-group", clientsOf(tenants), (client) => client.undefer())
          yield* Effect.forkScoped(endLost)
        }
        // The expiry of many sessions begins with a long step, to which the rest of the node's start must not add.
        yield* pause
      })
    )
    return active
  })
