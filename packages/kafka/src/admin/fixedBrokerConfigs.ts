/**
 * The configs of a broker that tools read and cannot change here: its identity, its listeners and the limits of transactions.
 */
import type { Node } from "@effectmq/schemas/metadata/Node"
import { type BrokerService, type ClientOrigin, listenerOf } from "../cluster/Broker.js"
import { type ListenerId, listenerIdOf } from "../cluster/listenerAddresses.js"
import { mechanisms } from "../access/Sasl.js"
import { configType } from "../configs/ConfigDefinition.js"
import { type ShownConfig, source } from "../configs/describeConfigs.js"

export interface BrokerView {
  readonly broker: Pick<BrokerService, "addressFor" | "nodeId" | "options" | "replicationFactor">
  readonly node: Node | undefined
  readonly rack: string | undefined
  /** Of the client that asks. */
  readonly origin: ClientOrigin
  readonly usesSasl: boolean
}

const inUrl = (host: string) => (host.includes(":") ? `[${host}]` : host)

export const fixedBrokerConfigs = ({ broker, node, origin, rack, usesSasl }: BrokerView): ReadonlyArray<ShownConfig> => {
  const { boolean, int, list, short, string } = configType
  const options = broker.options.current
  // A listener takes clients with and without SASL, so its protocol is shown as this client uses it.
  const protocolOf = ({ kind }: ListenerId) => `${usesSasl ? "SASL_" : ""}${kind === "tls" ? "SSL" : "PLAINTEXT"}`
  const nameOf = (id: ListenerId) => id.name?.toUpperCase() ?? protocolOf(id)
  const ownId = listenerOf(origin)
  const own = nameOf(ownId)
  const addresses = new Map([[own, { ...broker.addressFor(origin), id: ownId }]])
  for (const { host, listener, port } of node?.addresses ?? []) {
    const id = listenerIdOf(listener)
    if (id !== undefined && nameOf(id) !== own) addresses.set(nameOf(id), { host, port, id })
  }
  const advertised = Array.from(addresses, ([name, { host, port }]) => `${name}://${inUrl(host)}:${port}`)
  const replicas = broker.replicationFactor()
  const rows: ReadonlyArray<readonly [name: string, value: unknown, type: number, documentation: string]> = [
    ["broker.id", broker.nodeId, int, "The setting node.id."],
    ["node.id", broker.nodeId, int, "The setting node.id."],
    ["broker.rack", rack ?? "", string, "The setting node.rack."],
    [
      "process.roles",
      node?.roles.includes("meta") === false ? "broker" : "broker,controller",
      list,
      "The role meta is Kafka's controller."
    ],
    [
      "advertised.listeners",
      advertised,
      list,
      "The addresses that are advertised to clients; see kafka.advertised.host and kafka.listeners."
    ],
    ["listeners", `${own}://:${origin.connection.localPort}`, list, "The listener that this client has reached."],
    [
      "listener.security.protocol.map",
      Array.from(addresses, ([name, { id }]) => `${name}:${protocolOf(id)}`),
      string,
      "The default listeners are named after their protocols."
    ],
    ["sasl.enabled.mechanisms", mechanisms, list, "The mechanisms for passwords."],
    ["delete.topic.enable", true, boolean, "Topics can always be deleted."],
    ["offsets.topic.replication.factor", replicas, short, "Replicas of the offsets of groups."],
    ["transaction.state.log.replication.factor", replicas, short, "Replicas of the state of transactions."],
    ["transaction.state.log.min.isr", (replicas >> 1) + 1, int, "A majority of the replicas."],
    ...(options.transactions === undefined
      ? []
      : ([
          ["transaction.max.timeout.ms", options.transactions.timeoutMsMax, int, "Longest timeout of a transaction."],
          [
            "transactional.id.expiration.ms",
            options.transactions.idRetentionMs,
            int,
            "An unused transactional id is forgotten after this."
          ]
        ] as const))
  ]
  return rows.map(([name, value, type, documentation]) => ({
    name,
    value: String(value),
    readOnly: true,
    configSource: source.broker,
    isSensitive: false,
    configType: type,
    documentation
  }))
}
