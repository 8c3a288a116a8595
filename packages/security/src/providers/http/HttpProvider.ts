/**
 * Logins and rights from a team's own HTTP service, in the format of RabbitMQ's HTTP backend or of EMQX's HTTP authentication and authorization.
 * `make` gives the link of an `AuthenticatorChain`, and `layerAuthorizer` applies the service's rights. A composition needs both.
 * The service is asked about the rights of other authenticators' clients too, which the chain marks with an `origin`.
 *
 * Invariant: only an answer that clearly allows a login or a right admits it.
 */
import { isUtf8 } from "node:buffer"
import { defaultTenant } from "@effectmq/schemas/Ids"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { Audit } from "../../Audit.js"
import { AuthenticationFailed, type Credentials } from "../../Authenticator.js"
import { Authorizer, type AuthorizerService, type Denial, type Permissions, type Subject } from "../../Authorizer.js"
import { requesterOf } from "../../core/Address.js"
import { asBuiltIn, isBuiltIn } from "../../guards/PartGuard.js"
import type { AbsentSubject } from "../AbsentSubject.js"
import { LoginRules } from "../core/LoginRules.js"
import type { Identity, IdentityProvider } from "../IdentityProvider.js"
import { AskedRights } from "./AskedRights.js"
import { ClientQuestions } from "./ClientQuestions.js"
import { emqxFormat, valuesOf } from "./emqxFormat.js"
import { httpService, type Send } from "./HttpService.js"
import { rabbitFormat } from "./rabbitFormat.js"
import { decidedByService, type Grant, type HttpProviderOptions, type ServiceFormat } from "./ServiceFormat.js"
import { ServicePermissions } from "./ServicePermissions.js"
import { RemoteLogins, timeoutMsDefault } from "../RemoteLogins.js"

export type { HttpProviderOptions }

/** Longer ones can make a server drop the connection, which would count as an outage. */
const nameLengthMax = 256
const passwordBytesMax = 4096
const grantLengthMax = 32 * 1024

const formatOf = (given: HttpProviderOptions, nowMs: () => number): ServiceFormat => {
  for (const url of [given.userUrl, given.vhostUrl, given.resourceUrl, given.topicUrl]) {
    if (url !== undefined && !(URL.canParse(url) && /^https?:\/\/[^/?#@$\\]+([/?][^#]*)?$/.test(url)))
      throw new Error("a URL must begin with http:// or https://, and have neither a login nor a placeholder in its host")
  }
  const entries = Object.entries(given.headers ?? {}).map(([name, value]) => [name.toLowerCase(), value])
  if (entries.some(([name, value]) => !/^[\w-]+$/.test(name) || typeof value !== "string" || /[^ -~]/.test(value)))
    throw new Error("a header must have a plain name, and printable ASCII as its value")
  // EMQX's default headers have these, which the HTTP client sets itself.
  const headers = Object.fromEntries(entries.filter(([name]) => name !== "connection" && name !== "keep-alive"))
  const options = { ...given, headers }
  return given.format === "emqx" ? emqxFormat(options, nowMs) : rabbitFormat(options)
}

/** Throws if a URL, a header or a template is not valid. */
export const make = (options: HttpProviderOptions, nowMs: () => number = Date.now): IdentityProvider => {
  const { exempt = [], grantMinutes = 60, name = "http", timeoutMs = timeoutMsDefault } = options
  const format = formatOf(options, nowMs)
  const service = httpService(timeoutMs, nowMs)
  const remote = new RemoteLogins(options, nowMs)

  /** A client that logs in with its certificate has no `secret`. */
  const identify = (credentials: Credentials, secret?: Uint8Array): Effect.Effect<Identity | undefined, AuthenticationFailed> => {
    const { certificateCommonName: commonName, clientId, explain, listener = "", username } = credentials
    const user = username || clientId
    const password = secret ?? new Uint8Array(0)
    const isSendable = Math.max(user.length, clientId.length) <= nameLengthMax && password.length <= passwordBytesMax
    const login = isSendable && isUtf8(password) ? format.logIn(credentials, secret && Buffer.from(secret).toString()) : undefined
    if (login === undefined) {
      explain?.(name, "not asked: the name or the password is missing, too long, or cannot be sent as text")
      return Effect.succeed(undefined)
    }
    const tenant = options.vhostUrl === undefined ? (options.tenant ?? defaultTenant) : credentials.tenant
    const send: Send = async (request) => {
      const answer = await service(request)
      // The path and the query can contain the password.
      explain?.(name, `${new URL(request.url).origin} answers with status ${answer.status}`)
      return answer
    }
    const ask = async (): Promise<Identity | undefined> => {
      const accepted = await login.read(send)
      if (accepted === undefined) return void explain?.(name, "the service ignores the login")
      const { expiresAtMs, groups, ...given } = accepted
      const hasRights = given.rules !== undefined || given.allowsAll === true
      if (!hasRights && !format.asksRights) return { tenant, user, groups, roles: [], expiresAtMs }
      const grant = JSON.stringify({ listener, commonName, hasNoName: !username || undefined, ...given } satisfies Grant)
      if (grant.length > grantLengthMax) {
        const detail = `the rules and attributes from the HTTP service have more than ${grantLengthMax} characters`
        throw new AuthenticationFailed({ reason: "not-authorized", message: "not authorized", detail })
      }
      explain?.(
        name,
        `the service decides the rights, and has sent ${given.allowsAll ? "is_superuser" : `${given.rules?.length ?? 0} rules`}`
      )
      // The clients of a reconnect storm must not all expire together.
      const limitMs = hasRights && grantMinutes > 0 ? nowMs() + grantMinutes * 60_000 * (1 - Math.random() / 5) : undefined
      return {
        tenant,
        user,
        groups,
        roles: [decidedByService],
        grant,
        expiresAtMs: expiresAtMs ?? (limitMs && Math.ceil(limitMs))
      }
    }
    // A login is repeated from the cache only if the service would get the same requests.
    return remote.identify({ name: JSON.stringify([tenant, user, listener, commonName, login.requests]), password, explain }, ask)
  }

  return {
    name,
    takes: "password",
    identify: (credentials) => identify(credentials, credentials.password),
    identifyCertificate: (credentials) => identify(credentials),
    judges: (authenticator) => format.asksRights && !exempt.includes(authenticator)
  }
}

const nothing: Permissions = { publish: () => false, subscribe: () => false }

/** Wraps the `Authorizer` beneath it, which must follow `Subject.defaultEffect` as `AclAuthorizer` does. */
export const layerAuthorizer = (options: HttpProviderOptions): Layer.Layer<Authorizer, never, Authorizer | Audit> =>
  Layer.effect(
    Authorizer,
    Effect.gen(function* () {
      const [inner, audit, run] = [yield* Authorizer, yield* Audit, Effect.runForkWith(yield* Effect.context<never>())]
      const { cacheSeconds = 60, concurrencyMax = 16, name = "http", timeoutMs = timeoutMsDefault, waitingMax = 5000 } = options
      const format = formatOf(options, Date.now)
      const send = httpService(timeoutMs, Date.now)
      const cacheMs = Math.max(cacheSeconds, 1) * 1000
      const rights = new AskedRights({
        ...{ cacheMs, concurrencyMax, waitingMax },
        nowMs: () => performance.now(),
        ask: async (request) => format.verdictOf(await send(request)),
        warn: (problem) =>
          void run(Effect.logWarning(`rights cannot be asked, so earlier answers stay and new rights are denied: ${problem}`))
      })
      const timer = setInterval(() => rights.tick(), cacheMs / 2).unref()
      yield* Effect.addFinalizer(() =>
        Effect.sync(() => {
          clearInterval(timer)
          rights.close()
        })
      )

      const permissionsOf = (
        subject: AbsentSubject,
        ofBroker: (subject: Subject) => Permissions,
        onDenied: (denial: Denial) => void
      ) => {
        const { external, grant: text, origin, tenant, user = "" } = subject.principal
        const isOwn = external?.provider === name
        // A service for RabbitMQ judges routing keys, so its answer about a binding holds for every topic of that key.
        if (subject.isUnjudged === true && options.format === "emqx") {
          const judgesOthers = format.asksRights && options.exempt?.includes(external?.provider ?? "users") !== true
          if (isOwn ? external.roles.includes(decidedByService) : judgesOthers)
            return ofBroker({ ...subject, defaultEffect: "deny" })
        }
        if (isOwn ? !external.roles.includes(decidedByService) : origin === undefined) return ofBroker(subject)
        // A service for RabbitMQ may allow everything to any name, because it expects only its own users. So it can only restrict others.
        const mayGrant = isOwn || options.format === "emqx"
        const lenient = ofBroker(mayGrant ? { ...subject, defaultEffect: "allow" } : subject)
        // The service has allowed a will, a delayed message or a binding when the client made it.
        if (subject.isAway === true) return lenient
        const grant: Grant | undefined = isOwn ? text && JSON.parse(text) : origin
        if (grant === undefined) return nothing
        const requestsFor = (use: Parameters<ServiceFormat["requestsFor"]>[0]) => format.requestsFor(use, subject, grant)
        let lastDenied = ""
        return new ServicePermissions({
          allowsAll: grant.allowsAll === true,
          rules: new LoginRules(grant.rules ?? [], grant.rules === undefined ? {} : valuesOf(subject, grant)),
          questions: new ClientQuestions(rights, { tenant, user }, requesterOf(tenant, subject.address), requestsFor),
          limitsKeys: options.format === "rabbitmq" && options.topicUrl !== undefined,
          limitsNames: isOwn && options.format === "emqx",
          limitsTopics: isOwn && (grant.rules ?? options.topicUrl ?? options.resourceUrl) !== undefined,
          usual: ofBroker(subject),
          lenient,
          strict: ofBroker({ ...subject, defaultEffect: "deny" }),
          denied: (action, target) => {
            if (lastDenied !== action + target) onDenied({ action, target, ruleId: decidedByService })
            lastDenied = action + target
          }
        })
      }

      const service: AuthorizerService = {
        usesAcl: inner.usesAcl,
        permissions: (subject) =>
          permissionsOf(
            subject,
            (one) => inner.permissions(one),
            (denial) => {
              const { address, clientId, principal } = subject
              audit.record({
                kind: "denied",
                subject: { tenant: principal.tenant, user: principal.user, clientId, address },
                ...denial
              })
            }
          ),
        successors: inner.successors,
        trial: (subject, denied) => permissionsOf(subject, (one) => inner.trial?.(one, denied) ?? inner.permissions(one), denied),
        onChange: (listener) => {
          const stops = [inner.onChange?.(listener), rights.listeners.add(listener)]
          return () => {
            for (const stop of stops) stop?.()
          }
        }
      }
      return isBuiltIn(inner) ? asBuiltIn(service) : service
    })
  )
