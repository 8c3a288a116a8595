/**
 * Wraps a user's own `Authorizer`. A check that throws, or that answers with a promise, is logged and refuses. `hasFailed` tells such a
 * refusal from a denial.
 */
import { RecordingPermissions } from "../acl/RecordingPermissions.js"
import type { Principal } from "../Authenticator.js"
import type { AuthorizerService, Permissions } from "../Authorizer.js"
import { asBuiltIn, guardedBy, isBuiltIn, PartGuard, type ReportFailure, synchronous } from "../guards/PartGuard.js"
import { guardedOnChange } from "./guardedOnChange.js"

const no = () => false
const yes = () => true

/** The optional members by the answer that refuses: false for the grants, and true for the restrictions. */
const grants = [
  "subscribesInPart",
  "receives",
  "name",
  "key",
  "operation",
  "grantsByAction",
  "writesSomeTopic",
  "allowsByDefault",
  "publishesAll",
  "entersHost"
] as const
const restrictions = ["forbids", "limitsKeys", "deniesAsKey", "deniesTopic", "deniesName", "mayDenyNames"] as const

type OptionalCheck = (typeof grants)[number] | (typeof restrictions)[number]

const nothing: Permissions = { publish: no, subscribe: no }

/** `members` says which optional members the result has. `current` gives the permissions that are asked, and may throw. */
const guardedChecks = (guard: PartGuard, members: Partial<Permissions>, current: () => Permissions): Permissions => {
  const optional = (key: OptionalCheck, refusal: () => boolean) => {
    if (members[key] === undefined) return undefined
    const call = (...given: ReadonlyArray<unknown>) => {
      const permissions = current()
      return Reflect.apply(permissions[key] ?? refusal, permissions, given)
    }
    return { [key]: guard.around(key, call, refusal) }
  }
  const checks: Permissions = {
    publish: (topic, retain) => {
      try {
        return guard.succeeded(current().publish(topic, retain))
      } catch (error) {
        return guard.failed("publish", error, false)
      }
    },
    subscribe: guard.around("subscribe", (filter: string) => current().subscribe(filter), no),
    ...(members.judgesNames !== undefined && { judgesNames: members.judgesNames })
  }
  for (const key of grants) Object.assign(checks, optional(key, no))
  for (const key of restrictions) Object.assign(checks, optional(key, yes))
  return guardedBy(guard, checks)
}

const guardedPermissions = (guard: PartGuard, inner: Permissions): Permissions => {
  const { atQos, learn, quietly, withdraw } = inner
  const viewsByQos: Array<Permissions> = []
  const unanswered = (error: unknown) => guard.failed("learn", error, false)
  return Object.assign(
    guardedChecks(guard, inner, () => inner),
    quietly && { quietly: guardedChecks(guard, quietly, () => inner.quietly ?? inner) },
    atQos && {
      atQos: guard.around(
        "atQos",
        (qos: number) => (viewsByQos[qos] ??= guardedChecks(guard, atQos.call(inner, qos), () => atQos.call(inner, qos))),
        () => nothing
      )
    },
    learn && {
      learn: (check: Parameters<typeof learn>[0]) => {
        try {
          return learn.call(inner, check)?.catch(unanswered)
        } catch (error) {
          return Promise.resolve(unanswered(error))
        }
      }
    },
    withdraw && { withdraw: guard.around("withdraw", withdraw.bind(inner), () => {}) }
  )
}

/** It is not known which members the permissions will have, and the default of an absent one may allow. */
const withAllMembers = (permissions: Permissions): Permissions => new RecordingPermissions(permissions)

/** A rule or a connector keeps its permissions for long, so after a failure they are requested again for each check. */
const permissionsFrom = (create: () => Permissions, report: ReportFailure): Permissions => {
  const guard = new PartGuard("Authorizer", report)
  try {
    return guardedPermissions(guard, synchronous(create()))
  } catch (error) {
    guard.failed("permissions", error, undefined)
    let inner: Permissions | undefined
    const retried = () => (inner ??= withAllMembers(synchronous(create())))
    return guardedChecks(guard, withAllMembers(nothing), retried)
  }
}

export const guardedAuthorizer = (inner: AuthorizerService, report: ReportFailure): AuthorizerService => {
  if (isBuiltIn(inner)) return inner
  const guard = new PartGuard("Authorizer", report)
  const [trial, successors] = [inner.trial?.bind(inner), inner.successors?.bind(inner)]
  return asBuiltIn<AuthorizerService>({
    usesAcl: inner.usesAcl,
    permissions: (subject) => permissionsFrom(() => inner.permissions(subject), report),
    ...(trial && { trial: (subject, denied) => permissionsFrom(() => trial(subject, denied), report) }),
    successors:
      successors &&
      guard.around(
        "successors",
        (principal: Principal) => successors(principal).map((one) => permissionsFrom(() => one, report)),
        () => []
      ),
    ...guardedOnChange(inner, guard)
  })
}
