/**
 * MQTT's controller: restores the sessions of a shard group, and saves them when the group leaves.
 */
import type { ActiveGroup } from "@effectmq/cluster/ShardGroups"
import { sessionGroups } from "@effectmq/messaging/BrokerNodes"
import { Messaging } from "@effectmq/messaging/Messaging"
import { systemTime, type Time } from "@effectmq/messaging/Time"
import { makePause } from "@effectmq/schemas/Ticks"
import type { AuthorizerService } from "@effectmq/security/Authorizer"
import type { rightsOf } from "@effectmq/security/Rights"
import type { TenantQuotasService } from "@effectmq/security/TenantQuotas"
import * as Effect from "effect/Effect"
import * as ClientClaims from "../cluster/ClientClaims.js"
import type { ConnectionContext } from "../core/ConnectionContext.js"
import { RightsReview } from "../RightsReview.js"
import { SessionStore } from "../SessionStore.js"
import { type MayStay, type OpenTenant, type TenantClocks, TenantTable } from "../TenantTable.js"
import type { RoutedGroup } from "./ClientRouter.js"

export interface SessionGroup extends RoutedGroup {
  readonly review: RightsReview
}

export interface SessionGroupParts {
  readonly context: Pick<ConnectionContext, "options" | "log" | "nowMs">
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
    tenants.onRetired = parts.onRetired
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

    const active = { tenants, review, claims, isServing: false, takesClients: !group.isDedicated }
    group.onLeave(() => tenants.close())
    yield* Effect.addFinalizer(() =>
      group.isLost() || !active.isServing ? Effect.void : Effect.zipRight(tenants.willsPublished, tenants.saveAll)
    )
    yield* Effect.addFinalizer(() => tenants.disconnected)
    yield* group.afterActivation(
      Effect.gen(function* () {
        if (context.options !== options) tenants.configure(context.options)
        if (messaging.join !== undefined) yield* messaging.join
        // Before clients are let in: a late "offline" would overwrite their "online".
        yield* tenants.willsPublished
        const pause = makePause()
        endRestore()
        active.isServing = true
        // The expiry of many sessions begins with a long step, to which the rest of the node's start must not add.
        yield* pause
      })
    )
    return active
  })
