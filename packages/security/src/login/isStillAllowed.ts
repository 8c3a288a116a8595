/**
 * Whether something that a user has left behind may still act: a binding or a delayed message.
 *
 * Only the ACL decides. A ban or the deletion of the user ends its logins, but not what the broker has already confirmed.
 * When credentials are rotated, the old user's rules often go with it. What it has left then continues if another user has the right,
 * unless a rule denies it to the old user in particular.
 */
import type { Principal } from "../Authenticator.js"
import type { AuthorizerService, Permissions } from "../Authorizer.js"
import type { AbsentSubject } from "../providers/AbsentSubject.js"

export interface AbsentUser extends Pick<Principal, "external" | "tenant" | "user"> {
  readonly clientId: string
}

export interface NeededRight {
  isAllowed(permissions: Permissions): boolean
  /** Whether a rule denies it in particular, and not merely a default or a rule for all topics. */
  isDenied(permissions: Permissions): boolean
  /** What another user needs to take it over. The default is `isAllowed`. */
  mayTakeOver?(permissions: Permissions): boolean
  /** See `AbsentSubject`. */
  readonly isUnjudged?: boolean
  /** See `Subject`. */
  readonly isAddressUnjudged?: boolean
  /** Only for a check whose result is kept. One that is repeated would flood the audit log. */
  readonly recordsDenial?: boolean
}

export const isStillAllowed = (authorizer: AuthorizerService, { clientId, ...user }: AbsentUser, right: NeededRight): boolean => {
  const principal = { ...user, superuser: false }
  const subject: AbsentSubject = {
    principal,
    clientId,
    address: "",
    isAway: true,
    isUnjudged: right.isUnjudged === true,
    isAddressUnjudged: right.isAddressUnjudged === true
  }
  const permissions = authorizer.permissions(subject)
  const quiet = permissions.quietly ?? permissions
  if (right.isAllowed(quiet)) return true
  const successors = authorizer.successors?.(principal) ?? []
  if (successors.length > 0 && !right.isDenied(quiet) && successors.some(right.mayTakeOver ?? right.isAllowed)) return true
  return right.recordsDenial === true && right.isAllowed(permissions)
}
