/**
 * Every place of the page, in the order of the menu. A protocol adds its own here, from a folder of its own.
 */
import type { ComponentType } from "preact"
import { Access } from "./access/Access.js"
import { AmqpClients } from "./amqp/AmqpClients.js"
import { Connection } from "./amqp/Connection.js"
import { Exchanges } from "./amqp/Exchanges.js"
import { Policies } from "./amqp/Policies.js"
import { Queues } from "./amqp/Queues.js"
import { Find } from "./find/Find.js"
import { Groups } from "./kafka/Groups.js"
import { KafkaClients } from "./kafka/KafkaClients.js"
import { Clients } from "./mqtt/Clients.js"
import { Messages } from "./mqtt/Messages.js"
import { Subscriptions } from "./mqtt/Subscriptions.js"
import { TryIt } from "./mqtt/TryIt.js"
import { Changes } from "./node/Changes.js"
import { Nodes } from "./node/Nodes.js"
import { Overview } from "./node/Overview.js"
import { Settings } from "./node/Settings.js"
import { Tenants } from "./node/Tenants.js"
import { TenantUsage } from "./node/TenantUsage.js"
import { RouteExplorer } from "./routing/RouteExplorer.js"
import { Mirrors } from "./stored/Mirrors.js"
import { Connectors } from "./rules/Connectors.js"
import { Rules } from "./rules/Rules.js"
import { Schemas } from "./stored/Schemas.js"
import { RocketMqClients, RocketMqGroups } from "./rocketmq/RocketMq.js"
import { Topics } from "./stored/Topics.js"

export interface Route {
  /** Behind `#/`. */
  readonly path: string
  readonly title: string
  /** Above the page, where the title alone does not say it. */
  readonly heading?: string
  /** `item`: what stands behind the path, for instance a client id. */
  readonly page: ComponentType<{ readonly item: string }>
  /** Who may change what is there; `operator` where nothing is said. */
  readonly changes?: "administrator" | "anybody"
  /** Closed to a role that is limited to one tenant. */
  readonly isOfCluster?: boolean
  /** Shows every tenant that the caller may see, whichever is selected. */
  readonly showsAllTenants?: boolean
}

/** What the field above the menu leads to. */
export const finding: Route = { path: "find", title: "Search", page: Find }

/** Reached by links, not from the menu. */
export const unlisted: ReadonlyArray<Route> = [finding, { path: "amqp-connection", title: "AMQP connection", page: Connection }]

export const places: ReadonlyArray<{ readonly group: string; readonly places: ReadonlyArray<Route> }> = [
  {
    group: "Broker",
    places: [
      { path: "", title: "Overview", page: Overview, isOfCluster: true },
      { path: "routes", title: "Route explorer", page: RouteExplorer },
      { path: "changes", title: "Changes", page: Changes, isOfCluster: true },
      { path: "nodes", title: "Nodes", page: Nodes, changes: "administrator", isOfCluster: true },
      { path: "topics", title: "Topics", page: Topics },
      { path: "schemas", title: "Schemas", page: Schemas },
      { path: "rules", title: "Rules", page: Rules, changes: "administrator" },
      { path: "connectors", title: "Connectors", page: Connectors, changes: "administrator" },
      { path: "mirrors", title: "Mirrors", page: Mirrors, changes: "administrator" },
      { path: "access", title: "Access", page: Access, changes: "administrator" },
      { path: "tenants", title: "Tenants", page: Tenants, changes: "administrator", isOfCluster: true },
      { path: "usage", title: "Usage", page: TenantUsage, showsAllTenants: true },
      { path: "settings", title: "Settings", page: Settings, changes: "administrator", isOfCluster: true }
    ]
  },
  {
    group: "MQTT",
    places: [
      { path: "clients", title: "Clients", heading: "MQTT clients", page: Clients },
      { path: "subscriptions", title: "Subscriptions", page: Subscriptions },
      { path: "messages", title: "Retained and delayed", page: Messages },
      { path: "try", title: "Test client", page: TryIt, changes: "anybody", isOfCluster: true }
    ]
  },
  {
    group: "Kafka",
    places: [
      { path: "kafka-clients", title: "Clients", heading: "Kafka clients", page: KafkaClients },
      { path: "groups", title: "Consumer groups", page: Groups }
    ]
  },
  {
    group: "AMQP",
    places: [
      { path: "amqp-clients", title: "Clients", heading: "AMQP clients", page: AmqpClients },
      { path: "queues", title: "Queues", page: Queues },
      { path: "exchanges", title: "Exchanges", page: Exchanges },
      { path: "policies", title: "Policies", page: Policies }
    ]
  },
  {
    group: "RocketMQ",
    places: [
      { path: "rocketmq-clients", title: "Clients", heading: "RocketMQ clients", page: RocketMqClients },
      { path: "rocketmq-groups", title: "Groups", heading: "RocketMQ groups", page: RocketMqGroups }
    ]
  }
]
