/**
 * Tokens, LDAP and an HTTP service around the broker's own users, from the settings. What is not configured is not loaded.
 */
import type { PasswordHash } from "@effectmq/security/PasswordHash"
import type { Meters } from "@effectmq/metrics/Meters"
import type { Metadata } from "@effectmq/metadata/Metadata"
import type { Audit } from "@effectmq/security/Audit"
import { configuredAuthenticators } from "@effectmq/schemas/config/AuthContradictions"
import type { Settings } from "@effectmq/schemas/config/Settings"
import { Authenticator } from "@effectmq/security/Authenticator"
import { Authorizer } from "@effectmq/security/Authorizer"
import type { HttpProviderOptions } from "@effectmq/security/providers/http/HttpProvider"
import type { IdentityProvider } from "@effectmq/security/providers/IdentityProvider"
import * as NodeFileSystem from "@effect/platform-node/NodeFileSystem"
import * as FileSystem from "effect/FileSystem"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"

const readText = (path: string) =>
  Effect.provide(
    Effect.flatMap(FileSystem.FileSystem, (files) => files.readFileString(path)),
    NodeFileSystem.layer
  )

const remote = (settings: Settings) => ({
  timeoutMs: settings["auth.timeoutMs"],
  cacheSeconds: settings["auth.cacheSeconds"],
  waitingMax: settings["auth.waitingLoginsMax"]
})

const tokens = (settings: Settings, issuer: string): Effect.Effect<IdentityProvider> =>
  Effect.map(
    Effect.promise(() => import("@effectmq/security/TokenProvider")),
    ({ make }) => {
      const file = settings["auth.token.jwksFile"]
      const asking = settings["auth.token.introspection.clientId"]
      const dashboard = settings["auth.token.dashboard.clientId"]
      return make({
        ...remote(settings),
        issuer,
        audience: settings["auth.token.audience"],
        algorithms: settings["auth.token.algorithms"],
        keys:
          file === undefined ? settings["auth.token.jwksUrl"] : async () => JSON.parse(await Effect.runPromise(readText(file))),
        userClaim: settings["auth.token.userClaim"],
        groupsClaim: settings["auth.token.groupsClaim"],
        rolesClaim: settings["auth.token.rolesClaim"],
        tenantClaim: settings["auth.token.tenantClaim"],
        tenant: settings["auth.token.tenant"],
        introspection:
          asking === undefined
            ? undefined
            : {
                clientId: asking,
                clientSecret: settings["auth.token.introspection.clientSecret"],
                url: settings["auth.token.introspection.url"]
              },
        signOn:
          dashboard === undefined
            ? undefined
            : {
                clientId: dashboard,
                clientSecret: settings["auth.token.dashboard.clientSecret"],
                scope: settings["auth.token.dashboard.scope"]
              }
      })
    }
  )

const ldap = (settings: Settings): Effect.Effect<IdentityProvider> =>
  Effect.gen(function* () {
    const { make } = yield* Effect.promise(() => import("@effectmq/security/LdapProvider"))
    const [caFile, dn] = [settings["auth.ldap.caFile"], settings["auth.ldap.bindDn"]]
    return make({
      ...remote(settings),
      urls: settings["auth.ldap.urls"],
      // The start has checked that it can be read.
      authorities: caFile === undefined ? undefined : yield* Effect.orDie(readText(caFile)),
      account: dn === undefined ? undefined : { dn, password: settings["auth.ldap.bindPassword"] ?? "" },
      userBase: settings["auth.ldap.userBase"] ?? "",
      userAttribute: settings["auth.ldap.userAttribute"],
      userFilter: settings["auth.ldap.userFilter"],
      groupBase: settings["auth.ldap.groupBase"],
      groupAttribute: settings["auth.ldap.groupAttribute"],
      groupsMax: settings["auth.ldap.groupsMax"],
      memberAttribute: settings["auth.ldap.memberAttribute"],
      tenant: settings["auth.ldap.tenant"],
      loginMinutes: settings["auth.ldap.loginMinutes"]
    })
  })

const httpOptions = (settings: Settings, userUrl: string): HttpProviderOptions => {
  const objectOf = (text: string | undefined) => (text === undefined ? undefined : JSON.parse(text))
  return {
    ...remote(settings),
    format: settings["auth.http.format"],
    method: settings["auth.http.method"],
    headers: objectOf(settings["auth.http.headers"]),
    userUrl,
    vhostUrl: settings["auth.http.vhostUrl"],
    resourceUrl: settings["auth.http.resourceUrl"],
    topicUrl: settings["auth.http.topicUrl"],
    userBody: objectOf(settings["auth.http.userBody"]),
    topicBody: objectOf(settings["auth.http.topicBody"]),
    tenant: settings["auth.http.tenant"],
    exempt: settings["auth.http.exempt"],
    grantMinutes: settings["auth.http.grantMinutes"]
  }
}

const loadHttp = Effect.promise(() => import("@effectmq/security/providers/http/HttpProvider"))

/** Around the `Authorizer` beneath it. */
export const layerRights = (settings: Settings): Layer.Layer<Authorizer, never, Audit | Authorizer> => {
  if (settings["auth.token.issuer"] === undefined) return serviceRights(settings)
  const loadTokens = Effect.promise(() => import("@effectmq/security/providers/token/TokenAuthorizer"))
  return Layer.provide(serviceRights(settings), Layer.unwrap(Effect.map(loadTokens, ({ layer }) => layer)))
}

const serviceRights = (settings: Settings): Layer.Layer<Authorizer, never, Audit | Authorizer> => {
  const userUrl = settings["auth.http.userUrl"]
  if (userUrl === undefined) return Layer.effect(Authorizer, Authorizer)
  return Layer.unwrap(Effect.map(loadHttp, ({ layerAuthorizer }) => layerAuthorizer(httpOptions(settings, userUrl))))
}

/** What would make a provider useless, for the start and for `effectmq config validate`. No server is asked. */
export const providerProblems = (settings: Settings): Effect.Effect<ReadonlyArray<string>> =>
  Effect.gen(function* () {
    const problems: Array<string> = []
    const check = (
      key: "auth.ldap.userFilter" | "auth.ldap.caFile" | "auth.token.jwksFile",
      expected: string,
      use: Effect.Effect<unknown, unknown>
    ) => Effect.catchCause(use, () => Effect.succeed(problems.push(`${key} = ${settings[key]}: expected ${expected}`)))
    if (settings["auth.ldap.urls"].length > 0) {
      yield* check(
        "auth.ldap.userFilter",
        "an LDAP filter such as (objectClass=person)",
        ldap({ ...settings, "auth.ldap.caFile": undefined })
      )
    }
    const caFile = settings["auth.ldap.caFile"]
    if (caFile !== undefined) {
      const hasCertificate = Effect.filterOrFail(readText(caFile), (text) => text.includes("CERTIFICATE-----"))
      yield* check("auth.ldap.caFile", "a readable file with certificates as PEM", hasCertificate)
    }
    const file = settings["auth.token.jwksFile"]
    if (file !== undefined) {
      const hasKeys = Effect.filterOrFail(readText(file), (text) => Array.isArray(JSON.parse(text).keys))
      yield* check("auth.token.jwksFile", 'a readable file with a JWK set, as in {"keys": [...]}', hasKeys)
    }
    const userUrl = settings["auth.http.userUrl"]
    if (userUrl !== undefined) {
      const { make } = yield* loadHttp
      const made = yield* Effect.result(
        Effect.try({ try: () => make(httpOptions(settings, userUrl)), catch: (error) => error as Error })
      )
      if (made._tag === "Failure") problems.push(`auth.http: ${made.failure.message}`)
    }
    return problems
  })

export const hasProviders = (settings: Settings): boolean => configuredAuthenticators(settings).length > 1

/** Around the `Authenticator` beneath it. */
export const layer = (
  settings: Settings
): Layer.Layer<Authenticator, never, Audit | Authenticator | Metadata | Meters | PasswordHash> =>
  Layer.unwrap(
    Effect.gen(function* () {
      if (!hasProviders(settings)) return Layer.effect(Authenticator, Authenticator)
      const AuthenticatorChain = yield* Effect.promise(() => import("@effectmq/security/AuthenticatorChain"))
      const configured = configuredAuthenticators(settings)
      const linksOf = (chain: ReadonlyArray<string>) => chain.filter((name) => configured.includes(name))
      const [issuer, userUrl] = [settings["auth.token.issuer"], settings["auth.http.userUrl"]]
      return AuthenticatorChain.layer({
        providers: [
          ...(issuer === undefined ? [] : [tokens(settings, issuer)]),
          ...(configured.includes("ldap") ? [ldap(settings)] : []),
          ...(userUrl === undefined ? [] : [Effect.map(loadHttp, ({ make }) => make(httpOptions(settings, userUrl)))])
        ],
        chain: linksOf(settings["auth.chain"]),
        chainsByListener: Object.fromEntries(settings["auth.listeners"].map(({ chain, listener }) => [listener, linksOf(chain)]))
      })
    })
  )
