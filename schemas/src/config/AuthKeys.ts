/**
 * Keys of identity providers: tokens, LDAP, and the chains that ask them.
 */
import * as Schema from "effect/Schema"
import { defaultTenant } from "../Ids.js"
import { integer, list, optionalText, secretText, someOf, text, textList } from "./Key.js"

export const authenticatorNames = ["token", "users", "ldap"] as const

/** A protocol with all its listeners, or one of them. */
export const ListenerName = Schema.String.pipe(
  Schema.pattern(/^(admin|mqtt(\.(ws|wss|quic))?|(mqtt|kafka|amqp|rocketmq)(\.(tcp|tls))?)$/)
).annotations({
  message: () => ({ message: "expected admin, mqtt, kafka, amqp, rocketmq, or a listener such as mqtt.tls", override: true })
})

/** No shared secrets (HS256): whoever can check such a token can also make one. */
export const tokenAlgorithms = ["RS256", "RS384", "RS512", "PS256", "PS384", "PS512", "ES256", "ES384", "ES512", "EdDSA"] as const

const ListenerChain = Schema.Struct({
  listener: ListenerName,
  chain: Schema.Array(Schema.Literal(...authenticatorNames)).pipe(Schema.minItems(1))
})

export const authKeys = {
  "auth.chain": someOf(authenticatorNames, {
    fallback: authenticatorNames,
    doc: "The authenticators to try, in order. Those that are not configured are skipped."
  }),
  "auth.listeners": list(ListenerChain, {
    fallback: [],
    countMax: 32,
    expected: 'a list such as [{"listener": "mqtt.tls", "chain": ["token"]}]',
    doc: "Chains in place of `auth.chain` for a protocol (`mqtt`, `kafka`, `amqp`, `admin`) or one listener (`mqtt.wss`)."
  }),
  "auth.timeoutMs": integer({
    fallback: 5000,
    min: 100,
    max: 30_000,
    unit: "ms",
    doc: "How long a token provider or an LDAP server may take to answer."
  }),
  "auth.cacheSeconds": integer({
    fallback: 60,
    min: 0,
    max: 3600,
    unit: "seconds",
    doc: "How long a login accepted by LDAP or introspection is cached."
  }),

  "auth.token.issuer": optionalText({
    doc: "Enables tokens: the required `iss`. Keys and endpoints are found there by OpenID Connect discovery."
  }),
  "auth.token.audience": textList({ fallback: [], doc: "A token's `aud` must name one of these. Required." }),
  "auth.token.algorithms": someOf(tokenAlgorithms, {
    fallback: tokenAlgorithms,
    doc: "The algorithms that a JWT may be signed with."
  }),
  "auth.token.jwksUrl": optionalText({ doc: "Address of the signing keys, in place of discovery." }),
  "auth.token.jwksFile": optionalText({
    doc: "File of the signing keys as a JWK set, in place of discovery. Read again as keys change."
  }),
  "auth.token.userClaim": text({
    fallback: "sub",
    doc: "The claim that is the user's name. Choose one that users cannot change."
  }),
  "auth.token.groupsClaim": text({ fallback: "groups", doc: "The claim that lists groups. Dots lead into nested claims." }),
  "auth.token.rolesClaim": optionalText({
    doc: "A claim that names roles of the broker, such as `realm_access.roles` or `scope`."
  }),
  "auth.token.tenantClaim": optionalText({ doc: "A claim that names the tenant. Tokens without it are refused." }),
  "auth.token.tenant": text({ fallback: defaultTenant, doc: "The tenant of all tokens, without `auth.token.tenantClaim`." }),
  "auth.token.introspection.clientId": optionalText({
    doc: "Enables opaque tokens: the broker's client id for introspection."
  }),
  "auth.token.introspection.clientSecret": secretText({ doc: "The secret of that client." }),
  "auth.token.introspection.url": optionalText({ doc: "Address of the introspection endpoint, in place of discovery." }),
  "auth.token.dashboard.clientId": optionalText({ doc: "Enables single sign-on to the dashboard: its client id at the issuer." }),
  "auth.token.dashboard.clientSecret": secretText({ doc: "The secret of that client, unless it is a public one." }),
  "auth.token.dashboard.scope": text({ fallback: "openid profile", doc: "The scopes that the dashboard asks for." }),

  "auth.ldap.urls": textList({
    fallback: [],
    doc: "Enables LDAP: the servers, tried in order. `ldaps://` is TLS, and `ldap://` must accept StartTLS."
  }),
  "auth.ldap.caFile": optionalText({
    doc: "PEM file of the CAs of those servers; by default the ones that Node trusts."
  }),
  "auth.ldap.bindDn": optionalText({ doc: "Bind DN for searches; without it searches are anonymous." }),
  "auth.ldap.bindPassword": secretText({ doc: "The password of that account." }),
  "auth.ldap.userBase": optionalText({ doc: "Base DN of users. Required." }),
  "auth.ldap.userAttribute": text({
    fallback: "uid",
    doc: "The attribute that is the user's name; in Active Directory `sAMAccountName`."
  }),
  "auth.ldap.userFilter": text({ fallback: "(objectClass=*)", doc: "A filter that a user's entry must match as well." }),
  "auth.ldap.groupBase": optionalText({ doc: "Base DN of groups; without it users have no groups." }),
  "auth.ldap.groupAttribute": text({ fallback: "cn", doc: "The attribute that is a group's name, or `dn`." }),
  "auth.ldap.memberAttribute": text({ fallback: "member", doc: "The attribute of a group that holds the DNs of its members." }),
  "auth.ldap.tenant": text({ fallback: defaultTenant, doc: "The tenant of the directory's users." }),
  "auth.ldap.loginMinutes": integer({
    fallback: 0,
    min: 0,
    max: 525_600,
    unit: "minutes",
    doc: "After this time a client must log in again, so that changes in the directory reach it; 0: never."
  })
}
