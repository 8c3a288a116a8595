/**
 * The part of an authenticator that needs no waiting, so that a protocol can log most clients in without starting a fiber.
 *
 * A check belongs to one `authenticate` function, and is not a member of the service. An authenticator that copies another one and replaces
 * `authenticate` therefore has no check, and cannot be bypassed through the one that it copied.
 */
import type { AuthenticationFailed, AuthenticatorService, Credentials, Principal } from "../Authenticator.js"

/** Gives the result of `authenticate`, and counts and audits it in the same way. If it returns undefined, it has had no effect. */
export type ImmediateCheck = (credentials: Credentials) => Principal | AuthenticationFailed | undefined

type Authenticate = AuthenticatorService["authenticate"]

const checksByFunction = new WeakMap<Authenticate, ImmediateCheck>()

export const withImmediateCheck = (authenticate: Authenticate, check: ImmediateCheck): Authenticate => {
  checksByFunction.set(authenticate, check)
  return authenticate
}

export const checkImmediately = (authenticator: AuthenticatorService, credentials: Credentials): ReturnType<ImmediateCheck> =>
  checksByFunction.get(authenticator.authenticate)?.(credentials)
