/**
 * The connections of an embedded broker: their list, their events, and the calls that end them or renew their rights.
 */
import type { TenantSpace } from "@effectmq/messaging/space/TenantSpace"
import { ClientConnection } from "@effectmq/mqtt/connections/core/ClientConnection"
import type { MqttServerService } from "@effectmq/mqtt/MqttServer"
import { defaultTenant } from "@effectmq/schemas/Ids"
import { Steps } from "@effectmq/runtime/scheduler/Steps"
import type { Subject } from "@effectmq/security/Authorizer"
import { ConnectionWatcher } from "@effectmq/security/login/Login"
import * as Layer from "effect/Layer"
import type { BrokerClient, BrokerOptions, ClientSelector } from "../BrokerTypes.js"
import { listenTo } from "./listenTo.js"
import type { ClientAccess, Login } from "./ClientAccess.js"
import type { Reporter } from "./Reporter.js"

interface Connected {
  readonly client: BrokerClient
  readonly login: Login
  readonly mqtt?: ClientConnection
}

/** `authorize` is called for this many clients at once. */
const concurrentCallsMax = 100

const selectorKeys = ["protocol", "clientId", "user", "address", "request"] as const

/** A misspelt key would select every client. */
const matcherOf = (selector: ClientSelector): ((one: { readonly client: BrokerClient }) => boolean) => {
  const keys =
    typeof selector === "object" && selector !== null ? (Object.keys(selector) as Array<keyof BrokerClient>) : undefined
  if (keys === undefined || !keys.every((key) => selectorKeys.includes(key)))
    throw new TypeError(`clients are selected by an object with any of ${selectorKeys.join(", ")}`)
  return ({ client }) => keys.every((key) => client[key] === selector[key])
}

export class ConnectedClients {
  /** The connections of Kafka and AMQP. Each function gives the subject of the latest login. */
  private readonly others = new Set<() => Subject>()
  private mqtt: MqttServerService | undefined

  constructor(
    private readonly access: ClientAccess,
    private readonly options: BrokerOptions,
    private readonly reporter: Reporter
  ) {}

  /** Kafka and AMQP report their connections here. */
  watcher(): Layer.Layer<never> {
    const { options, others, reporter } = this
    const { onConnect, onDisconnect } = options
    return Layer.succeed(ConnectionWatcher, (first, current = () => first) => {
      const { client, login } = this.connectedAs(first)
      others.add(current)
      this.access.settled(login)
      reporter.notify("onConnect", () => onConnect?.(client))
      return () => {
        others.delete(current)
        reporter.notify("onDisconnect", () => onDisconnect?.(client, "closed"))
      }
    })
  }

  /** MQTT's events come from the topics below `$SYS`, to which no client can publish. */
  followMqtt(server: MqttServerService, space: TenantSpace): void {
    this.mqtt = server
    const { authenticate, onConnect, onDisconnect, onSubscribe, onUnsubscribe } = this.options
    type Event = { readonly reason: string; readonly topic: string; readonly subopts: { readonly qos: 0 | 1 | 2 } }
    // When the end of a connection is reported, its session may be gone, or belong to the next connection.
    const clientsById = new Map<string, BrokerClient>()
    const follow = (topic: string, name: string, handle: ((client: BrokerClient, event: Event) => unknown) | undefined) =>
      listenTo(space, `$SYS/brokers/+/clients/+/${topic}`, ({ payload, publisher }) => {
        if (publisher !== "") return
        const event = JSON.parse(payload.toString())
        const { clientid: clientId, ipaddress: address = "", username } = event
        const login = topic === "connected" ? this.ofSession(clientId)?.login : undefined
        if (login !== undefined) this.access.settled(login)
        const known = topic === "connected" ? login?.client : clientsById.get(clientId)
        const client = known ?? { protocol: "mqtt", clientId, user: username ?? undefined, address }
        if (topic === "connected") clientsById.set(clientId, client)
        else if (topic === "disconnected") clientsById.delete(clientId)
        if (handle !== undefined) this.reporter.notify(name, () => handle(client, event))
      })
    if ((authenticate ?? onConnect ?? onDisconnect ?? onSubscribe ?? onUnsubscribe) === undefined) return
    follow("connected", "onConnect", onConnect && ((client) => onConnect(client)))
    follow("disconnected", "onDisconnect", onDisconnect && ((client, { reason }) => onDisconnect(client, reason)))
    if (onSubscribe) follow("subscribed", "onSubscribe", (client, { subopts, topic }) => onSubscribe(client, topic, subopts.qos))
    if (onUnsubscribe) follow("unsubscribed", "onUnsubscribe", (client, { topic }) => onUnsubscribe(client, topic))
  }

  list(): Array<BrokerClient> {
    return this.all().map(({ client }) => client)
  }

  disconnect(selector: ClientSelector): number {
    const matches = matcherOf(selector)
    const isOneSession = selector.protocol === "mqtt" && selector.clientId !== undefined
    const selected = (isOneSession ? [this.ofSession(selector.clientId) ?? []].flat() : this.all()).filter(matches)
    for (const { client, login, mqtt } of selected) {
      if (mqtt === undefined) this.access.end(login)
      else this.mqtt?.registry(defaultTenant)?.kick(client.clientId)
    }
    for (const login of this.access.connecting().filter(matches)) this.access.end(login)
    return selected.length
  }

  async reauthorize(selector: ClientSelector): Promise<void> {
    const matches = matcherOf(selector)
    if (this.options.authorize === undefined) throw new TypeError("reauthorize needs the option authorize")
    const connected = this.all().flatMap((one) => (matches(one) ? one.login : []))
    const selected = [...new Set([...connected, ...this.access.connecting().filter(matches)])]
    const steps = new Steps("server.reauthorize")
    const work = async () => {
      for (let next = selected.pop(); next !== undefined; next = selected.pop()) {
        await this.access.reauthorize(next)
        // A client that was connecting may have its session by now.
        const session = this.ofSession(next.client.clientId)
        // MQTT's own review would come a moment later, and the client would receive messages until then.
        if (session?.login === next) for (const _ of session.mqtt?.reviewRights() ?? []) if (steps.isDue()) await steps.pause()
        if (steps.isDue()) await steps.pause()
      }
    }
    await Promise.all(Array.from({ length: Math.min(selected.length, concurrentCallsMax) }, work))
  }

  private all(): Array<Connected> {
    const sessions = [...(this.mqtt?.registry(defaultTenant)?.active ?? [])]
    const others = Array.from(this.others, (current) => this.connectedAs(current()))
    return [...sessions.flatMap(({ clientId }) => this.ofSession(clientId) ?? []), ...others].filter(
      ({ login }) => !login.isEnded
    )
  }

  private ofSession(clientId: string): Connected | undefined {
    const mqtt = this.mqtt?.registry(defaultTenant)?.get(clientId)?.client
    if (!(mqtt instanceof ClientConnection) || mqtt.admission === undefined) return undefined
    const login = this.access.loginOf(mqtt.admission.principal)
    return login && { client: login.client, login, mqtt }
  }

  /** An AMQP client names its connection only after the login. */
  private connectedAs({ clientId, principal }: Subject): Connected {
    const login = this.access.loginOf(principal) as Login
    return { client: { ...login.client, clientId }, login }
  }
}
