/**
 * What a person who started the broker wants to know first: what listens where, where the data is, how to send a message.
 */
import { resolve } from "node:path"
import type { AuthenticationMode, ListenerAddress } from "@effectmq/schemas/admin/Status"
import { hasSomeRoles, rolesOf } from "@effectmq/schemas/config/ClusterNodes"
import type { Settings } from "@effectmq/schemas/config/Settings"
import type { NodeStateService } from "@effectmq/admin/NodeState"
import type { AnyProtocol } from "@effectmq/admin/Protocols"
import { version } from "@effectmq/schemas/Version"
import { allProtocols } from "./protocols/AllProtocols.js"

const names: Readonly<Record<string, string>> = {
  "admin.http": "Admin API and metrics",
  "admin.tls": "Admin API over TLS",
  "amqp.http": "RabbitMQ's HTTP API",
  "amqp.https": "RabbitMQ's API over TLS",
  "amqp.prometheus": "RabbitMQ's metrics",
  "registry.http": "Schema registry",
  "registry.https": "Schema registry, TLS",
  "cluster.rpc": "Other nodes"
}

const reachable = (host: string): string =>
  host === "0.0.0.0" || host === "::" ? "127.0.0.1" : host.includes(":") ? `[${host}]` : host

const overByKind: Readonly<Record<string, string>> = {
  ws: " over WebSocket",
  tls: " over TLS",
  wss: " over secure WebSocket",
  quic: " over QUIC"
}
const schemeByName: Readonly<Record<string, string>> = {
  "admin.http": "http://",
  "admin.tls": "https://",
  "amqp.http": "http://",
  "amqp.prometheus": "http://",
  "registry.http": "http://",
  "registry.https": "https://",
  "amqp.https": "https://"
}

const rowOf = ({ host, name, port }: ListenerAddress, protocols: ReadonlyArray<AnyProtocol>, settings: Settings) => {
  const at = `${host.includes(":") ? `[${host}]` : host}:${port}`
  const [owner, ...parts] = name.split(".")
  const kind = parts.pop() ?? ""
  const ownName = parts.length === 0 ? "" : ` (${parts.join(".")})`
  const protocol = protocols.find((one) => one.name === owner)
  return protocol === undefined || name in names
    ? ([names[name] ?? name, `${schemeByName[name] ?? ""}${at}`] as const)
    : ([`${protocol.title}${overByKind[kind] ?? ""}${ownName}`, protocol.url?.(kind, at, settings) ?? at] as const)
}

const authenticationLine: Readonly<Record<AuthenticationMode, string>> = {
  open: "only clients on this machine, until there is a user: effectmq user add NAME, then restart the broker",
  anonymous: "all clients, including anonymous ones (auth.allowAnonymous)",
  users: "clients with a user name and password"
}

export const bannerLines = (
  settings: Settings,
  state: NodeStateService,
  protocols: ReadonlyArray<AnyProtocol> = allProtocols
): ReadonlyArray<string> => {
  const rows: Array<readonly [string, string]> = state.listeners.map((listener) => rowOf(listener, protocols, settings))
  const authentication = state.authentication()
  const certificates = authentication === "users" && settings["auth.certificateUsers"] ? ", or a certificate" : ""
  const token = settings["auth.token.issuer"] === undefined ? "" : `, or a token of ${settings["auth.token.issuer"]}`
  const ldap = settings["auth.ldap.urls"].length === 0 ? "" : ", or an LDAP account"
  const http = settings["auth.http.userUrl"] === undefined ? "" : ", or an account of the HTTP service"
  const admin = state.listeners.find(({ name }) => name === "admin.http")
  if (admin !== undefined) rows.push(["Dashboard", `http://${reachable(admin.host)}:${admin.port}`])
  if (hasSomeRoles(settings)) rows.push(["Roles", rolesOf(settings).join(", ")])
  rows.push(["Data", resolve(settings["data.dir"])])
  const hasOwnLogins = authentication !== "open" && state.replacedParts?.includes("Authenticator") === true
  const who = hasOwnLogins
    ? "clients that your authenticator accepts"
    : `${authenticationLine[authentication]}${certificates}${token}${ldap}${http}`
  if (settings["node.roles"].includes("broker")) rows.push(["Who may connect", who])
  const width = Math.max(...rows.map(([name]) => name.length))
  const lines = [
    `EffectMQ ${version} serves (node ${settings["node.id"]}, ready after ${state.startMs} ms)`,
    ...rows.map(([name, value]) => `  ${name.padEnd(width)}  ${value}`)
  ]
  const tcp = state.listeners.find((listener) => listener.name === "mqtt.tcp")
  if (tcp !== undefined) {
    const user = authentication === "users" ? " -u USER -P PASSWORD" : ""
    const at = `-h ${reachable(tcp.host)} -p ${tcp.port}${user}`
    lines.push("Try it:", `  mosquitto_sub ${at} -t 'hello/#' -v &`, `  mosquitto_pub ${at} -t hello/world -m 'Hello'`)
  }
  return lines
}
