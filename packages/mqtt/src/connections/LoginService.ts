/**
 * The shared login as MQTT needs it: callbacks and reason codes. Only an authenticated client counts as flapping, so nobody else can have it banned.
 */
import type { Credentials, Principal } from "@effectmq/security/Authenticator"
import type { FlappingDetectorService } from "@effectmq/security/FlappingDetector"
import { type LoginExchange, type LoginPorts, LoginRefused, Login as SharedLogin } from "@effectmq/security/login/Login"
import type { StorageError } from "@effectmq/storage/StorageError"
import type * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import { ReasonCode } from "../codec/ReasonCode.js"
import type { Login, LoginAnswer, Refusal, TenantSessions } from "./core/ConnectionContext.js"

export interface LoginParts extends LoginPorts {
  readonly flapping: FlappingDetectorService
  readonly tenant: (tenant: string) => Effect.Effect<TenantSessions | undefined, StorageError>
  /** The result of `tenant` if it is known without waiting; otherwise false. */
  readonly tenantNow: (tenant: string) => TenantSessions | undefined | false
}

const codeByReason: Readonly<Record<LoginRefused["reason"], number>> = {
  "bad-credentials": ReasonCode.badUserNameOrPassword,
  "not-authorized": ReasonCode.notAuthorized,
  unavailable: ReasonCode.serverUnavailable,
  "bad-method": ReasonCode.badAuthenticationMethod,
  banned: ReasonCode.banned,
  "quota-exceeded": ReasonCode.quotaExceeded
}

const refusalOf = ({ message, reason, tenant }: LoginRefused): Refusal => ({ reasonCode: codeByReason[reason], message, tenant })

const refused = (error: LoginRefused): LoginAnswer => ({ kind: "refused", refusal: refusalOf(error) })

const unavailable: LoginAnswer = {
  kind: "refused",
  refusal: { reasonCode: ReasonCode.serverUnavailable, message: "authentication is temporarily unavailable" }
}

type Answering = Effect.Effect<LoginAnswer, LoginRefused | StorageError>
type Admit = (principal: Principal, credentials: Credentials, data?: Uint8Array) => Answering

export const makeLogin = (parts: LoginParts, services: Context.Context<never>): Login => {
  const runFork = Effect.runForkWith(services)
  const login = new SharedLogin(parts)

  /** Returns a function that withdraws the login. */
  const answer = (effect: Answering, done: (answer: LoginAnswer) => void): (() => void) => {
    const fiber = runFork(
      effect.pipe(
        Effect.catchTag("LoginRefused", (error) => Effect.succeed(refused(error))),
        Effect.catchCause((cause) => Effect.as(Effect.logError("a login failed", cause), unavailable)),
        Effect.map(done)
      )
    )
    return () => fiber.interruptUnsafe()
  }

  const admitTo = (
    tenant: TenantSessions | undefined,
    principal: Principal,
    { address, clientId }: Credentials,
    data?: Uint8Array
  ): LoginAnswer => {
    const permissions = login.admit({ principal, clientId, address })
    return permissions instanceof LoginRefused
      ? refused(permissions)
      : { kind: "admitted", admission: { principal, permissions, tenant }, data }
  }

  const admitted: Admit = (principal, credentials, data) =>
    Effect.map(parts.tenant(principal.tenant), (tenant) => admitTo(tenant, principal, credentials, data))

  /** Counts the connect, and returns a refusal if the client connects too often. */
  const flappingRefusal = ({ tenant }: Principal, { clientId }: Credentials): LoginRefused | undefined =>
    parts.flapping.connected(tenant, clientId, parts.nowMs())
      ? new LoginRefused({ reason: "banned", message: "banned", tenant })
      : undefined

  const connected: Admit = (principal, credentials, data) =>
    flappingRefusal(principal, credentials) ?? admitted(principal, credentials, data)

  /** Returns the answer if nothing has to be waited for, and otherwise the remaining work. A fiber would be a quarter of a connect's cost. */
  const begin = (credentials: Credentials): LoginAnswer | Answering => {
    try {
      const principal = login.authenticateNow(credentials)
      if (principal === undefined)
        return Effect.flatMap(login.authenticate(credentials), (found) => connected(found, credentials))
      if (principal instanceof LoginRefused) return refused(principal)
      const refusal = flappingRefusal(principal, credentials)
      if (refusal !== undefined) return refused(refusal)
      const tenant = parts.tenantNow(principal.tenant)
      return tenant === false ? admitted(principal, credentials) : admitTo(tenant, principal, credentials)
    } catch (defect) {
      return Effect.die(defect)
    }
  }

  const exchange =
    (admit: Admit): Login["exchange"] =>
    (method, credentials, done) => {
      const step = (begun: LoginExchange, token: Uint8Array) =>
        Effect.flatMap(
          begun.step(token),
          ({ data, principal }): Answering =>
            principal === undefined ? Effect.succeed({ kind: "continue", data }) : admit(principal, credentials, data)
        )
      runFork(
        Effect.match(login.exchange(method, credentials), {
          onFailure: (error) => done(refusalOf(error)),
          onSuccess: (begun) => done({ step: (token, stepDone) => answer(step(begun, token), stepDone) })
        })
      )
    }

  return {
    login: (credentials, done) => {
      const begun = begin(credentials)
      if (!Effect.isEffect(begun)) return void done(begun)
      return answer(begun, done)
    },
    exchange: exchange(connected),
    reauthenticate: exchange(admitted),
    relayed: ({ authenticationData, principal }, credentials, done) => {
      const data = authenticationData === undefined ? undefined : Buffer.from(authenticationData, "base64")
      answer(admitted(login.adopt(principal), credentials, data), done)
    },
    proofOf: (principal) => parts.authenticator.proofOf?.(principal),
    readmit: (subject, proof) => {
      const principal = parts.authenticator.adopt?.(subject.principal, proof) ?? subject.principal
      const permissions = login.admit({ ...subject, principal })
      return permissions instanceof LoginRefused ? undefined : { principal, permissions }
    },
    tenantOf: (credentials) => login.tenantOf(credentials),
    lossOf: (subject) => login.lossOf(subject),
    whenExpired: (principal, task) => login.whenExpired(principal, task)
  }
}
