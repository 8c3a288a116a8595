/**
 * Who may connect and do what, from the settings: users, rules and bans in metadata.
 */
import { NodeState } from "@effectmq/admin/NodeState"
import { ServerSettings } from "@effectmq/admin/ServerSettings"
import type { Controller } from "@effectmq/metadata/Controller"
import type { Metadata } from "@effectmq/metadata/Metadata"
import type { Meters } from "@effectmq/metrics/Meters"
import * as AclAuthorizer from "@effectmq/security/AclAuthorizer"
import type { Audit } from "@effectmq/security/Audit"
import * as AuditLog from "@effectmq/security/AuditLog"
import { Authenticator } from "@effectmq/security/Authenticator"
import type { Authorizer } from "@effectmq/security/Authorizer"
import * as Bans from "@effectmq/security/Bans"
import type * as FlappingDetector from "@effectmq/security/FlappingDetector"
import * as PasswordHash from "@effectmq/security/PasswordHash"
import * as RecentChanges from "@effectmq/security/RecentChanges"
import * as RecentErrors from "@effectmq/security/RecentErrors"
import * as Tenancy from "@effectmq/security/Tenancy"
import * as TenantQuotas from "@effectmq/security/TenantQuotas"
import * as UsersAuthenticator from "@effectmq/security/UsersAuthenticator"
import type { Live } from "@effectmq/schemas/config/Live"
import type { Settings } from "@effectmq/schemas/config/Settings"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { isLoopback } from "@effectmq/network/sockets/Loopback"
import * as ChangesFile from "./ChangesFile.js"
import * as IdentityProviders from "./IdentityProviders.js"
import { flappingDetector } from "./flappingDetector.js"
import * as LocalAnonymous from "./LocalAnonymous.js"

export type SecurityParts =
  | Authenticator
  | Authorizer
  | Bans.Bans
  | FlappingDetector.FlappingDetector
  | Tenancy.Tenancy
  | TenantQuotas.TenantQuotas
  | PasswordHash.PasswordHash
  | Audit
  | RecentChanges.RecentChanges
  | RecentErrors.RecentErrors

const authenticator = (live: Live<Settings>) => {
  const options = live.map((settings) => ({
    allowAnonymous: settings["auth.allowAnonymous"],
    anonymousManagement: settings["auth.anonymousManagement"],
    isRequired: settings["auth.required"],
    useCertificateCommonName: settings["auth.certificateUsers"],
    certificateName: settings["auth.certificateName"],
    certificateAuthorityDecides: settings["auth.certificateAuthorityDecides"],
    admitsCertificatesAt: IdentityProviders.hasProviders(settings) ? undefined : isLoopback
  }))
  const users = UsersAuthenticator.layer(options)
  const own = options.current.allowAnonymous ? users : Layer.provide(LocalAnonymous.layer, users)
  return Layer.provide(IdentityProviders.layer(live.current), own)
}

/** What a tenant has no quota for is as configured. */
const quotas = (settings: Settings) => ({
  messagesPerSecond: settings["limits.tenant.messagesPerSecond"],
  bytesPerSecond: settings["limits.tenant.bytesPerSecond"]
})

const clientRates = (settings: Settings) => ({
  messagesPerSecond: settings["limits.client.messagesPerSecond"],
  bytesPerSecond: settings["limits.client.bytesPerSecond"]
})

const passwords = (settings: Settings) => ({
  scramIterations: settings["auth.scramIterations"],
  waitingMax: settings["auth.waitingLoginsMax"],
  rememberedMax: settings["auth.cachedPasswordsMax"]
})

export const layer = (live: Live<Settings>): Layer.Layer<SecurityParts, never, Metadata | Controller | Meters> =>
  Layer.mergeAll(
    authenticator(live),
    Layer.provide(
      IdentityProviders.layerRights(live.current),
      AclAuthorizer.layer(live.map((settings) => ({ defaultEffect: settings["auth.defaultAcl"] })))
    ),
    flappingDetector(live),
    Tenancy.layer(live.map((settings) => ({ tenantInUsername: settings["mqtt.tenantInUsername"] }))),
    TenantQuotas.layer(live.map(quotas), live.map(clientRates))
  ).pipe(
    Layer.provideMerge(Bans.layer({ bansHereMax: live.current["auth.localBansMax"] })),
    Layer.provideMerge(Layer.merge(PasswordHash.layer(live.map(passwords)), RecentErrors.layerAudit)),
    Layer.provide(Layer.provide(RecentChanges.layerAudit, AuditLog.layer())),
    Layer.provideMerge(Layer.merge(RecentErrors.layer, ChangesFile.layer(live.current)))
  )

/** Tells the node how clients are let in, by the authenticator that it ends up with. */
export const reported: Layer.Layer<never, never, Authenticator | NodeState | ServerSettings> = Layer.effectDiscard(
  Effect.map(Effect.all([NodeState, Authenticator, ServerSettings]), ([state, inUse, { atStart }]) => {
    state.authentication = () => (inUse.open() ? "open" : atStart.settings["auth.allowAnonymous"] ? "anonymous" : "users")
  })
)
