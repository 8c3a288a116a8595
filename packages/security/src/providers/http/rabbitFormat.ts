/**
 * The format of RabbitMQ's plugin `rabbitmq_auth_backend_http`. Requests are forms, and an answer is `allow` or `deny`.
 * An MQTT or Kafka topic is a routing key of `amq.topic`, as with RabbitMQ's MQTT plugin.
 */
import { defaultTenant } from "@effectmq/schemas/Ids"
import { keyOfTopic, patternOfFilter, sharedExchange } from "@effectmq/schemas/RoutingKey"
import { hostOfTenant } from "@effectmq/schemas/VirtualHostName"
import { AuthenticationFailed, badCredentials } from "../../Authenticator.js"
import { formRequest, type HttpRequest, isEncodable } from "../core/RequestTemplate.js"
import { type HttpAnswer, isRefusal, unexpectedStatus } from "./HttpService.js"
import type { HttpProviderOptions, ServiceFormat } from "./ServiceFormat.js"

type Fields = Readonly<Record<string, string | undefined>>

const permissionByAction = { publish: "write", subscribe: "read", configure: "configure" } as const

/** The words after the verdict are the user's tags, or the reason for a denial. */
const parse = ({ status, text }: HttpAnswer): { readonly isAllowed: boolean; readonly rest: string } => {
  if (isRefusal(status)) return { isAllowed: false, rest: `status ${status}` }
  if (status !== 200 && status !== 201) throw unexpectedStatus(status)
  const [, verdict, rest = ""] = /^(allow|deny)(?:\s+(.*))?$/is.exec(text.trim()) ?? []
  if (verdict === undefined) throw new Error("the HTTP service answered neither allow nor deny")
  return { isAllowed: verdict.toLowerCase() === "allow", rest }
}

export const rabbitFormat = (options: HttpProviderOptions): ServiceFormat => {
  const { headers = {}, method = "POST", resourceUrl, topicUrl, userUrl, vhostUrl } = options
  const to = (url: string | undefined, fields: Fields): ReadonlyArray<HttpRequest> =>
    url === undefined ? [] : [formRequest({ url, method, headers }, fields)]
  const mqttId = (listener: string, clientId: string) => (listener.startsWith("mqtt") ? clientId : undefined)

  return {
    asksRights: (vhostUrl ?? resourceUrl ?? topicUrl) !== undefined,

    logIn: ({ address: ip, clientId, listener = "", tenant, username = "" }, password) => {
      if (username === "" || !isEncodable(username + clientId)) return undefined
      const [vhost, client_id] = [hostOfTenant(tenant, defaultTenant), mqttId(listener, clientId)]
      const requests = to(userUrl, { username, password, ...(client_id !== undefined && { vhost, client_id }) })
      const hostRequests = (tags: string) =>
        // An AMQP client names its virtual host later.
        listener.startsWith("amqp") ? [] : to(vhostUrl, { username, vhost, ip, tags, client_id })
      return {
        requests: [...requests, ...hostRequests("")],
        read: async (send) => {
          const { isAllowed, rest } = parse(await send(requests[0]))
          const withoutPassword = password === undefined ? rest : rest.replaceAll(password, "***")
          const reason = rest && `: ${withoutPassword.replace(/\p{Cc}/gu, " ").slice(0, 200)}`
          if (!isAllowed) throw badCredentials(`the HTTP service denies the login${reason}`)
          const groups = rest.toLowerCase().split(/\s+/).filter(Boolean)
          for (const request of hostRequests(groups.join(" "))) {
            if (parse(await send(request)).isAllowed) continue
            const detail = `the HTTP service denies the virtual host ${vhost}`
            throw new AuthenticationFailed({ reason: "not-authorized", message: "the user may not use this tenant", detail })
          }
          return { groups }
        }
      }
    },

    requestsFor: (use, { address: ip, clientId, principal, virtualHost }, { listener }) => {
      if (!isEncodable(Object.values(use).join())) return undefined
      const { external, tenant, user: username } = principal
      const vhost = virtualHost ?? hostOfTenant(tenant, defaultTenant)
      const [tags, client_id] = [external?.groups.join(" "), mqttId(listener, clientId)]
      const ofHost = to(vhostUrl, { username, vhost, ip, tags, client_id })
      if (use.kind === "host") return ofHost
      const permission = permissionByAction[use.action]
      const ofResource = (resource: string, name: string) =>
        to(resourceUrl, { username, vhost, resource, name, permission, tags, client_id })
      const ofKey = (name: string, routing_key: string) =>
        to(topicUrl, {
          ...{ username, vhost, resource: "topic", name, permission, tags, routing_key },
          ...{ "variable_map.client_id": client_id, "variable_map.username": username, "variable_map.vhost": vhost }
        })
      let requests: ReadonlyArray<HttpRequest>
      if (use.kind === "key") requests = ofKey(use.exchange, use.key)
      else if (use.kind !== "topic") requests = ofResource(use.kind, use.name || "amq.default")
      else {
        const key = use.action === "publish" ? keyOfTopic(use.topic) : patternOfFilter(use.topic)
        requests = [...ofResource("exchange", sharedExchange), ...ofKey(sharedExchange, key)]
      }
      // The right to the virtual host comes first, so that its loss ends all others.
      return requests.length === 0 ? [] : [...ofHost, ...requests]
    },

    verdictOf: (answer) => (parse(answer).isAllowed ? "allow" : "deny")
  }
}
