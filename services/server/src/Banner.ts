/**
 * What a person who started the broker wants to know first: what listens where, where the data is, how to send a message.
 */
import { resolve } from "node:path"
import type { AuthenticationMode, ListenerAddress } from "@effectmq/schemas/admin/Status"
import type { Settings } from "@effectmq/schemas/config/Settings"
import type { NodeStateService } from "@effectmq/admin/NodeState"
import { version } from "@effectmq/schemas/Version"

const names: Readonly<Record<string, string>> = {
  "mqtt.tcp": "MQTT",
  "mqtt.ws": "MQTT over WebSocket",
  "mqtt.tls": "MQTT over TLS",
  "mqtt.wss": "MQTT over secure WebSocket",
  "kafka.tcp": "Kafka",
  "kafka.tls": "Kafka over TLS",
  "amqp.tcp": "AMQP",
  "amqp.tls": "AMQP over TLS",
  "admin.http": "Admin API and metrics",
  "admin.tls": "Admin API over TLS",
  "cluster.rpc": "Other nodes"
}

const reachable = (host: string): string =>
  host === "0.0.0.0" || host === "::" ? "127.0.0.1" : host.includes(":") ? `[${host}]` : host

const addressOf = (listener: ListenerAddress, wsPath: string): string => {
  const host = listener.host.includes(":") ? `[${listener.host}]` : listener.host
  const at = `${host}:${listener.port}`
  if (listener.name === "mqtt.ws") return `ws://${at}${wsPath}`
  if (listener.name === "mqtt.wss") return `wss://${at}${wsPath}`
  if (listener.name === "mqtt.tls") return `mqtts://${at}`
  if (listener.name === "amqp.tcp") return `amqp://${at}`
  if (listener.name === "amqp.tls") return `amqps://${at}`
  if (listener.name === "admin.tls") return `https://${at}`
  if (listener.name === "cluster.rpc" || listener.name.startsWith("kafka.")) return at
  return listener.name === "mqtt.tcp" ? `mqtt://${at}` : `http://${at}`
}

const authenticationLine: Readonly<Record<AuthenticationMode, string>> = {
  open: "only clients on this machine, until there is a user: effectmq user add NAME, then restart the broker",
  anonymous: "everybody, also without a user name (auth.allowAnonymous)",
  users: "clients with a user name and password"
}

export const bannerLines = (settings: Settings, state: NodeStateService): ReadonlyArray<string> => {
  const rows: Array<readonly [string, string]> = state.listeners.map((listener) => [
    names[listener.name] ?? listener.name,
    addressOf(listener, settings["mqtt.ws.path"])
  ])
  const authentication = state.authentication()
  const certificates = authentication === "users" && settings["auth.certificateUsers"] ? ", or a certificate" : ""
  const admin = state.listeners.find(({ name }) => name === "admin.http")
  if (admin !== undefined) rows.push(["Dashboard", `http://${reachable(admin.host)}:${admin.port}`])
  rows.push(["Data", resolve(settings["data.dir"])], ["Who may connect", `${authenticationLine[authentication]}${certificates}`])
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
