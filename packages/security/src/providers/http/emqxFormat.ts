/**
 * The format of EMQX's HTTP authentication and authorization. Requests are made from templates, and an answer is status 204, or a body whose
 * `result` is `allow`, `deny` or `ignore`.
 */
import { issuesOf } from "@effectmq/schemas/json/issuesOf"
import * as Schema from "effect/Schema"
import { AuthenticationFailed } from "../../Authenticator.js"
import type { Subject } from "../../Authorizer.js"
import { LoginRule } from "../core/LoginRules.js"
import { placeholdersIn, requestOf, type TemplateOptions, type Values } from "../core/RequestTemplate.js"
import { type HttpAnswer, isRefusal, unexpectedStatus } from "./HttpService.js"
import type { Accepted, Grant, HttpProviderOptions, ServiceFormat } from "./ServiceFormat.js"

const clientNames = ["username", "clientid", "peerhost", "cert_common_name", "proto_name", "listener", "zone", "mountpoint"]
const loginNames = [...clientNames, "password"]
const topicNames = [...clientNames, "topic", "action", "access", "qos", "retain"]

const LoginAnswer = Schema.Struct({
  is_superuser: Schema.optional(Schema.Unknown),
  client_attrs: Schema.optional(Schema.NullOr(Schema.Record(Schema.String, Schema.Unknown))),
  expire_at: Schema.optional(Schema.Int),
  acl: Schema.optional(Schema.Array(LoginRule)),
  // The client would get another session than the service expects.
  clientid_override: Schema.optional(Schema.NullOr(Schema.Literal("")))
})

export const valuesOf = ({ address, clientId, principal }: Subject, grant: Grant): Values => ({
  ...Object.fromEntries(Object.entries(grant.attributes ?? {}).map(([name, value]) => [`client_attrs.${name}`, value])),
  username: grant.hasNoName === true ? "" : principal.user,
  clientid: clientId,
  peerhost: address,
  cert_common_name: grant.commonName,
  proto_name: grant.listener.split(".")[0].toUpperCase(),
  listener: `${grant.listener.split(".")[1]?.replace("tls", "ssl") ?? "tcp"}:default`,
  zone: "default"
})

/** An answer whose status refuses the client has the result `refusal`. */
const bodyOf = ({ contentType, status, text }: HttpAnswer, refusal: "ignore" | "deny"): Readonly<Record<string, unknown>> => {
  if (status === 204) return { result: "allow" }
  if (isRefusal(status)) return { result: refusal }
  if (status !== 200) throw unexpectedStatus(status)
  if (contentType.startsWith("application/x-www-form-urlencoded")) return Object.fromEntries(new URLSearchParams(text))
  try {
    return { ...JSON.parse(text) }
  } catch {
    throw new Error("the HTTP service did not answer with JSON")
  }
}

const verdictIn = (result: unknown) => {
  if (result === "allow" || result === "deny" || result === "ignore") return result
  throw new Error("the result of the HTTP service is not allow, deny or ignore")
}

const refused = (detail: string) => new AuthenticationFailed({ reason: "not-authorized", message: "not authorized", detail })

const acceptedBy = (body: unknown, nowMs: number): Accepted => {
  const decoded = Schema.decodeUnknownResult(LoginAnswer, { reportInput: true })(body)
  if (decoded._tag === "Failure") {
    const [{ path }] = issuesOf(decoded.failure)
    throw refused(`the answer of the HTTP service has an invalid or unsupported ${path.join(".")}`)
  }
  const { acl: rules, client_attrs: attributes, expire_at: seconds, is_superuser: superuser } = decoded.success
  if (seconds !== undefined && (seconds * 1000 <= nowMs || seconds > nowMs / 2))
    throw refused("expire_at in the answer of the HTTP service is not a future time in seconds")
  const texts = Object.entries(attributes ?? {}).filter((pair): pair is [string, string] => typeof pair[1] === "string")
  return {
    groups: [],
    rules,
    attributes: texts.length === 0 ? undefined : Object.fromEntries(texts),
    allowsAll: ["true", "1"].includes(String(superuser)) || undefined,
    expiresAtMs: seconds && seconds * 1000
  }
}

/** Throws if a template has a placeholder that would stay empty. */
export const emqxFormat = (options: HttpProviderOptions, nowMs: () => number): ServiceFormat => {
  const { headers = {}, method = "POST", topicUrl, userUrl } = options
  const { userBody = { username: "${username}", password: "${password}" } } = options
  const { topicBody = { username: "${username}", topic: "${topic}", action: "${action}" } } = options
  const templateOf = (url: string, body: TemplateOptions["body"], names: ReadonlyArray<string>): TemplateOptions => {
    const isKnown = (name: string) => names.includes(name) || (names === topicNames && name.startsWith("client_attrs."))
    // Both requests have the same headers.
    const unknown =
      placeholdersIn([url, body]).find((name) => !isKnown(name)) ??
      placeholdersIn(headers).find((name) => !loginNames.includes(name) && !topicNames.includes(name))
    if (unknown !== undefined) throw new Error(`the placeholder \${${unknown}} is not supported there`)
    return { url, method, headers, body }
  }
  const ofLogin = templateOf(userUrl, userBody, loginNames)
  const ofTopic = topicUrl === undefined ? undefined : templateOf(topicUrl, topicBody, topicNames)

  return {
    asksRights: ofTopic !== undefined,

    logIn: ({ address, certificateCommonName: commonName, clientId, listener = "", tenant, username }, password) => {
      const subject = { principal: { tenant, user: username, superuser: false }, clientId, address }
      const request = requestOf(ofLogin, { ...valuesOf(subject, { listener, commonName }), password })
      return (
        request && {
          requests: [request],
          read: async (send) => {
            const body = bodyOf(await send(request), "ignore")
            const verdict = verdictIn(body["result"] ?? "ignore")
            if (verdict === "deny") throw refused("the HTTP service denies the login")
            return verdict === "allow" ? acceptedBy(body, nowMs()) : undefined
          }
        }
      )
    },

    requestsFor: (use, subject, grant) => {
      if (use.kind !== "topic" || ofTopic === undefined) return []
      const { action, qos, retain, topic } = use
      const access = action === "subscribe" ? "1" : "2"
      const request = requestOf(ofTopic, {
        ...valuesOf(subject, grant),
        topic,
        action,
        access,
        qos: `${qos}`,
        retain: `${retain}`
      })
      return request && [request]
    },

    verdictOf: (answer) => verdictIn(bodyOf(answer, "deny")["result"])
  }
}
