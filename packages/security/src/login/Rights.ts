/**
 * Whether a client that was let in may stay, and who is told when rights change: what every protocol follows.
 *
 * A protocol asks `lossOf` once more at the moment it lets a client in, because what was judged before may have changed while the
 * password was checked. It then follows `onChange`, and asks again for each client that a change names. What a client may do is in its
 * `Permissions`, which follow changes by themselves: who keeps an answer of theirs asks anew.
 *
 * All of it stands on optional members of the ports: an adapter that says nothing of changes has none.
 */
import type { AuthenticatorService } from "../Authenticator.js"
import type { AuthorizerService, Subject } from "../Authorizer.js"
import type { BanQuestion, BansService } from "../Bans.js"
import { hasFailed } from "../guards/PartGuard.js"
import type { FollowRights } from "../core/RightsChange.js"
import type { TenancyService } from "../Tenancy.js"

export type RightsLoss =
  /** `untilMs`: wall-clock ms; undefined: for ever. */
  | { readonly reason: "banned"; readonly untilMs: number | undefined }
  /** The login has expired, the user is gone or has another password, or nobody is let in this way any more. */
  | { readonly reason: "login-ended" }
  | { readonly reason: "tenant-deleted" }

export interface Rights {
  /** Why the client may not stay; undefined: it may. `principal`: the very object that the authenticator gave. */
  lossOf(subject: Subject, nowMs: number): RightsLoss | undefined
  readonly onChange: FollowRights
}

export interface RightsPorts {
  readonly authenticator: AuthenticatorService
  readonly authorizer: AuthorizerService
  readonly bans: BansService
  readonly tenancy?: TenancyService | undefined
}

const loginEnded: RightsLoss = { reason: "login-ended" }
const tenantDeleted: RightsLoss = { reason: "tenant-deleted" }

/** While a user's own part fails, a client counts as banned for this time. So it is kept out, and its session and its messages stay. */
export const uncheckedMs = 1000

const unchecked = (nowMs: number): RightsLoss => ({ reason: "banned", untilMs: nowMs + uncheckedMs })

/** Without a trace in the audit log, if the adapter can do that. */
export const findBan = (bans: BansService, subject: BanQuestion, nowMs: number) =>
  bans.find === undefined ? bans.banned(subject, nowMs) : bans.find(subject, nowMs)

export const rightsOf = ({ authenticator, authorizer, bans, tenancy }: RightsPorts): Rights => ({
  lossOf: ({ principal, clientId, address }, nowMs) => {
    const { tenant, user } = principal
    if (tenancy?.exists(tenant) === false) return hasFailed(tenancy) ? unchecked(nowMs) : tenantDeleted
    const ban = findBan(bans, { tenant, user, clientId, address }, nowMs)
    if (ban !== undefined) return { reason: "banned", untilMs: ban.untilMs }
    if (principal.expiresAtMs !== undefined && nowMs >= principal.expiresAtMs) return loginEnded
    if (authenticator.holds?.(principal) !== false) return undefined
    return hasFailed(authenticator) ? unchecked(nowMs) : loginEnded
  },
  onChange: (listener) => {
    const stops = [authenticator, authorizer, bans, tenancy].map((port) => port?.onChange?.(listener))
    return () => {
      for (const stop of stops) stop?.()
    }
  }
})
