/**
 * The MQTT clients that the cluster may send to another node, to even out connections.
 *
 * A persistent session stays in its shard group, and a connection to another node would only be relayed back. So only clients without one
 * are disconnected, at a moment when no message of theirs is in flight.
 */
import type { RedirectableClients } from "@effectmq/cluster/ShardGroups"
import { anyTransportKindOf } from "@effectmq/network/connections/Connection"
import type { BoundListener } from "@effectmq/network/listeners/Listener"
import type { Live } from "@effectmq/schemas/config/Live"
import type { Settings } from "@effectmq/schemas/config/Settings"
import type { NodeAddress } from "@effectmq/schemas/metadata/Node"
import { ReasonCode } from "../codec/ReasonCode.js"
import { ClientConnection } from "../connections/core/ClientConnection.js"
import type { Session } from "../sessions/core/Session.js"
import type { SessionRegistry } from "../sessions/SessionRegistry.js"

const anyAddress = new Set(["0.0.0.0", "::", ""])

const listenerName = (...[kind, isQuic]: Parameters<typeof anyTransportKindOf>) => `mqtt.${anyTransportKindOf(kind, isQuic)}`

/** One address for each transport; none if clients cannot be expected to reach this node directly. */
export const advertisedAddresses = (
  listeners: ReadonlyArray<Pick<BoundListener, "kind" | "isQuic" | "host" | "port">>,
  settings: Settings,
  nodeHost: string
): ReadonlyArray<NodeAddress> => {
  const advertised = settings["mqtt.advertised.host"]
  if (!settings["mqtt.serverReference"] || (advertised === undefined && settings["mqtt.proxy.mode"] !== "off")) return []
  return listeners
    .map(({ host, isQuic, kind, port }) => ({
      listener: listenerName(kind, isQuic),
      host: advertised ?? (anyAddress.has(host) ? nodeHost : host),
      port
    }))
    .filter((address, at, all) => all.findIndex(({ listener }) => listener === address.listener) === at)
}

/** [MQTT5 4.11] */
const referenceOf = ({ host, port }: NodeAddress): string => `${host.includes(":") ? `[${host}]` : host}:${port}`

/** A connection whose session has moved back to this node has a relayed login too. */
const isRelayed = ({ connection, context, relayed }: ClientConnection): boolean =>
  relayed !== undefined && (relayed.moved === undefined || context.relay?.wayBack(connection) !== undefined)

const movableClientOf = ({ client, durable, inboundCount, outbound }: Session): ClientConnection | undefined => {
  if (durable || !(client instanceof ClientConnection) || client.state !== "connected" || isRelayed(client)) return undefined
  const isBusy = outbound.inflightCount + outbound.queuedCount + inboundCount > 0 || client.answers.oldestOwed !== undefined
  return isBusy ? undefined : client
}

/** The oldest connections first, so that a client that has come back is not chosen again. Clients of MQTT 5 are preferred. */
const choose = (registries: Iterable<SessionRegistry>, count: number): ReadonlyArray<ClientConnection> => {
  const [preferred, others]: [Array<ClientConnection>, Array<ClientConnection>] = [[], []]
  for (const registry of registries) {
    for (const session of registry.active) {
      if (preferred.length >= count) return preferred
      const chosen = session.version === 5 ? preferred : others
      const client = chosen.length < count ? movableClientOf(session) : undefined
      if (client !== undefined) chosen.push(client)
    }
  }
  return [...preferred, ...others].slice(0, count)
}

export const redirectableClients = (
  listeners: ReadonlyArray<BoundListener>,
  registries: () => Iterable<SessionRegistry>,
  settings: Live<Settings>
): RedirectableClients => ({
  connections: () => listeners.reduce((sum, listener) => sum + listener.connections(), 0),
  addresses: (nodeHost) => advertisedAddresses(listeners, settings.current, nodeHost),
  redirect: (count, addresses) => {
    const clients = choose(registries(), count)
    for (const client of clients) {
      const { isQuic, transport } = client.connection
      const address = addresses.find(({ listener }) => listener === listenerName(transport, isQuic))
      const reason = "the cluster is balancing its connections"
      client.end(ReasonCode.useAnotherServer, reason, "closed-by-broker", address && referenceOf(address))
    }
    return clients.length
  }
})
