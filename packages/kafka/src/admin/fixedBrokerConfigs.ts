/**
 * The configs of a broker that tools read and cannot change here: its identity, its listeners and the limits of transactions.
 */
import { kafkaListener } from "@effectmq/metadata/core/placement/Placement"
import type { Connection } from "@effectmq/network/connections/Connection"
import type { Node } from "@effectmq/schemas/metadata/Node"
import type { BrokerService } from "../cluster/Broker.js"
import { mechanisms } from "../access/Sasl.js"
import { configType } from "../configs/ConfigDefinition.js"
import { type ShownConfig, source } from "../configs/describeConfigs.js"

export interface BrokerView {
  readonly broker: Pick<BrokerService, "addressFor" | "nodeId" | "options" | "replicationFactor">
  readonly node: Node | undefined
  readonly rack: string | undefined
  /** The connection of the client that asks. */
  readonly connection: Connection
  readonly usesSasl: boolean
}

const inUrl = (host: string) => (host.includes(":") ? `[${host}]` : host)

export const fixedBrokerConfigs = ({ broker, connection, node, rack, usesSasl }: BrokerView): ReadonlyArray<ShownConfig> => {
  const { boolean, int, list, short, string } = configType
  const options = broker.options.current
  // A listener takes clients with and without SASL, so it is named as this client uses it.
  const nameOf = (transport: string) => `${usesSasl ? "SASL_" : ""}${transport === "tls" ? "SSL" : "PLAINTEXT"}`
  const own = nameOf(connection.transport)
  const addresses = new Map([[own, broker.addressFor(connection)]])
  for (const { host, listener, port } of node?.addresses ?? []) {
    const name = nameOf(listener.slice(kafkaListener.length))
    if (listener.startsWith(kafkaListener) && name !== own) addresses.set(name, { host, port })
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
    ["advertised.listeners", advertised, list, "The addresses that are advertised to clients; see kafka.advertised.host."],
    ["listeners", `${own}://:${connection.localPort}`, list, "The listener that this client has reached."],
    [
      "listener.security.protocol.map",
      Array.from(addresses.keys(), (name) => `${name}:${name}`),
      string,
      "Listeners are named after their protocols."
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
