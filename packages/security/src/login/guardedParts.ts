/**
 * Wraps the parts that a user may supply in place of the broker's own. A failure of such a part is logged and admits nobody. It never counts as
 * a wrong password, and never as a final loss of rights.
 */
import * as Cause from "effect/Cause"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import { checkImmediately, withImmediateCheck } from "../authentication/ImmediateCheck.js"
import { AuthenticationFailed, Authenticator, type AuthenticatorService, type Principal } from "../Authenticator.js"
import { Authorizer } from "../Authorizer.js"
import { type BanQuestion, Bans, type BansService } from "../Bans.js"
import { asBuiltIn, failureReporter, guardedBy, isBuiltIn, PartGuard, type ReportFailure } from "../guards/PartGuard.js"
import { FlappingDetector, type FlappingDetectorService } from "../FlappingDetector.js"
import { Tenancy, type TenancyService } from "../Tenancy.js"
import { makeAccounts, none as noQuotas, TenantQuotas, type TenantQuotasService } from "../TenantQuotas.js"
import { guardedAuthorizer } from "./guardedAuthorizer.js"
import { guardedOnChange } from "./guardedOnChange.js"
import { uncheckedMs } from "./Rights.js"

const no = () => false
const nothing = () => undefined

const unavailable = () =>
  new AuthenticationFailed({ reason: "unavailable", message: "authentication is temporarily unavailable" })

/** A login that could not be tied to its user has expired. */
const expired = (principal: Principal): Principal => ({ ...principal, expiresAtMs: 0 })

const checked = (principal: Principal): Principal => {
  if (typeof principal?.tenant !== "string") throw new TypeError("the result is not a principal")
  return principal
}

const guardedAuthenticator = (inner: AuthenticatorService, report: ReportFailure): AuthenticatorService => {
  if (isBuiltIn(inner)) return inner
  const guard = new PartGuard("Authenticator", report)
  /** If the caller itself is interrupted, the handler does not run. */
  const orUnavailable = <A>(member: string, call: () => Effect.Effect<A, AuthenticationFailed>) =>
    Effect.catchCause(Effect.suspend(call), (cause) => {
      const error = Cause.squash(cause)
      if (error instanceof AuthenticationFailed) return Effect.fail(error)
      report(`Authenticator.${member}`, error)
      return Effect.fail(unavailable())
    })
  const { adopt, certificateUser, follow, holds, isAnonymousOnly, proofOf, providersOf, recognizes, signOn } = inner
  return guardedBy<AuthenticatorService>(guard, {
    ...inner,
    authenticate: withImmediateCheck(
      (credentials) => orUnavailable("authenticate", () => Effect.map(inner.authenticate(credentials), checked)),
      (credentials) => checkImmediately(inner, credentials)
    ),
    exchange: (method, credentials) =>
      Effect.map(
        orUnavailable("exchange", () => inner.exchange(method, credentials)),
        (begun) => ({ step: (data) => orUnavailable("exchange", () => begun.step(data)) })
      ),
    open: guard.around("open", () => inner.open(), no),
    ...guardedOnChange(inner, guard),
    ...(isAnonymousOnly && { isAnonymousOnly: guard.around("isAnonymousOnly", isAnonymousOnly.bind(inner), no) }),
    ...(holds && { holds: guard.around("holds", holds.bind(inner), no) }),
    ...(adopt && { adopt: guard.around("adopt", adopt.bind(inner), expired) }),
    ...(certificateUser && { certificateUser: guard.around("certificateUser", certificateUser.bind(inner), nothing) }),
    ...(proofOf && { proofOf: guard.around("proofOf", proofOf.bind(inner), nothing) }),
    ...(recognizes && { recognizes: guard.around("recognizes", recognizes.bind(inner), () => true) }),
    ...(providersOf && { providersOf: guard.around("providersOf", providersOf.bind(inner), () => []) }),
    ...(follow && {
      follow: (principal, password) => {
        try {
          const asking = follow.call(inner, principal, password)
          return asking && orUnavailable("follow", () => asking)
        } catch (error) {
          return orUnavailable("follow", () => Effect.die(error))
        }
      }
    }),
    signOn: signOn && {
      begin: (redirectUri) => orUnavailable("signOn", () => signOn.begin(redirectUri)),
      finish: (answer) => orUnavailable("signOn", () => Effect.map(signOn.finish(answer), checked))
    }
  })
}

const guardedBans = (inner: BansService, report: ReportFailure): BansService => {
  if (isBuiltIn(inner)) return inner
  const guard = new PartGuard("Bans", report)
  const briefBan = ({ clientId = "" }: BanQuestion, nowMs: number) => ({
    kind: "clientId" as const,
    value: clientId,
    reason: "the bans cannot be checked now",
    untilMs: nowMs + uncheckedMs
  })
  return guardedBy<BansService>(guard, {
    banned: guard.around("banned", inner.banned.bind(inner), briefBan),
    banHere: guard.around("banHere", inner.banHere.bind(inner), nothing),
    ...(inner.find && { find: guard.around("find", inner.find.bind(inner), briefBan) }),
    ...guardedOnChange(inner, guard)
  })
}

const guardedTenancy = (inner: TenancyService, report: ReportFailure): TenancyService => {
  if (isBuiltIn(inner)) return inner
  const guard = new PartGuard("Tenancy", report)
  return guardedBy<TenancyService>(guard, {
    // `AuthenticationFailed` is an Effect, which the guard would take for an asynchronous answer.
    locate: (credentials) => {
      try {
        return inner.locate(credentials)
      } catch (error) {
        return guard.failed("locate", error, unavailable())
      }
    },
    tenantOf: guard.around("tenantOf", inner.tenantOf.bind(inner), ({ tenant }) => tenant),
    exists: guard.around("exists", inner.exists.bind(inner), no),
    ...(inner.placeCertificate && {
      placeCertificate: guard.around("placeCertificate", inner.placeCertificate.bind(inner), () => ({
        refusal: unavailable().message
      }))
    }),
    ...guardedOnChange(inner, guard)
  })
}

const guardedQuotas = (inner: TenantQuotasService, report: ReportFailure): TenantQuotasService => {
  if (inner === noQuotas || isBuiltIn(inner)) return inner
  const guard = new PartGuard("TenantQuotas", report)
  const guarded: TenantQuotasService = {
    quota: guard.around("quota", inner.quota.bind(inner), () => ({ connectionsMax: 0, subscriptionsMax: 0 })),
    rate: guard.around("rate", inner.rate.bind(inner), noQuotas.rate),
    ...(inner.clientLimits && { clientLimits: guard.around("clientLimits", inner.clientLimits.bind(inner), () => ({})) })
  }
  return asBuiltIn<TenantQuotasService>({ ...guarded, accounts: makeAccounts(guarded) })
}

const guardedDetector = (inner: FlappingDetectorService, report: ReportFailure): FlappingDetectorService =>
  isBuiltIn(inner)
    ? inner
    : asBuiltIn<FlappingDetectorService>({
        connected: new PartGuard("FlappingDetector", report).around("connected", inner.connected.bind(inner), no)
      })

/** The context with a guard around each of the parts that it has. */
export const guardedParts = (given: Context.Context<never>): Effect.Effect<Context.Context<never>> =>
  Effect.map(failureReporter, (report) => {
    let context = given
    const guard = <Id, Part>(key: Context.Key<Id, Part>, wrap: (part: Part, report: ReportFailure) => Part) => {
      const part = Context.getOrUndefined(given, key)
      if (part !== undefined) context = Context.add(context, key, wrap(part, report))
    }
    guard(Authenticator, guardedAuthenticator)
    guard(Authorizer, guardedAuthorizer)
    guard(Bans, guardedBans)
    guard(Tenancy, guardedTenancy)
    guard(TenantQuotas, guardedQuotas)
    guard(FlappingDetector, guardedDetector)
    return context
  })

/** Runs an Effect that takes the ports from its context, which in a composition by hand are the user's parts themselves. */
export const withGuardedParts = <A, R>(takePorts: Effect.Effect<A, never, R>): Effect.Effect<A, never, R> =>
  Effect.flatMap(Effect.flatMap(Effect.context<never>(), guardedParts), (context) => Effect.provideContext(takePorts, context))
