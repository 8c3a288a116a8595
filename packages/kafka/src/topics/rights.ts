/**
 * What a client may do with a topic, by the rules that hold for MQTT too.
 *
 * - A topic bound to a filter is read by who may subscribe to that filter, any other by who may subscribe to its name.
 * - What is written to a bound topic reaches MQTT subscribers: each record needs the right to publish to its MQTT topic. Any other topic
 *   is written by who may publish to its name.
 * - The topic of an AMQP stream is closed to a client that a rule denies that queue.
 * - Topics are changed and deleted by superusers, and by everybody while nobody has configured any authentication.
 * - A rule for one of Kafka's operations goes before these. It can close a bound topic by its name, but not open it.
 */
import { PublishRules } from "@effectmq/messaging/core/PublishRules"
import { mayReadTopic, mayWriteTopic } from "@effectmq/messaging/TopicRights"
import type { AclOperation } from "@effectmq/schemas/metadata/AclRule"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import { holdsCopies } from "@effectmq/schemas/ReservedTopics"
import type { Client } from "../Session.js"

export const managersOnly = "only superusers may do this"

export const noRightTo = (operation: AclOperation): string =>
  `only superusers may do this, and users that a rule allows to ${operation}`

/** What rules call the cluster. */
export const clusterTarget = "$cluster"

/** As in Kafka, who may delete or alter something may describe it. undefined: no rule says. */
export const describeRuling = ({ permissions }: Client, name: string): boolean | undefined =>
  permissions.operation?.("describe", name) ??
  (permissions.operation?.("delete", name) || permissions.operation?.("alter", name) || undefined)

export const mayManage = (client: Client, operation: "delete" | "alter" | "alter-configs", name: string): boolean =>
  client.isManager() || client.permissions.operation?.(operation, name) === true

export const mayRead = (client: Client, topic: Topic): boolean => mayReadTopic(client.permissions, topic)

/** The offsets of its partitions and of groups in them: what a monitor of lag needs. */
export const maySeeOffsets = (client: Client, topic: Topic): boolean =>
  describeRuling(client, topic.name) ?? mayRead(client, topic)

/** For a bound topic this is only the first question: see `mayPublish`. */
export const mayWrite = (client: Client, topic: Topic): boolean => mayWriteTopic(client.permissions, topic)

const plainRules = new PublishRules()

/** For each record of a bound topic. */
export const mayPublish = ({ permissions, recordRules }: Client, mqttTopic: string): boolean =>
  (recordRules?.() ?? plainRules).judge(mqttTopic, { permissions }).refusal === undefined

/** The client as lists are made for it: what is left out of them it has not tried to use, and so it was refused nothing. */
export const quietly = (client: Client): Client => {
  const { permissions } = client
  return permissions.quietly === undefined ? client : { ...client, permissions: permissions.quietly }
}

/** A client that may do nothing with a topic is not told of it. */
export const maySee = (client: Client, topic: Topic): boolean =>
  describeRuling(client, topic.name) ?? (mayRead(client, topic) || (topic.mqttFilter === undefined && mayWrite(client, topic)))

/** A producer must find the partitions of a topic that it names. Whether it may write to a bound one only its records tell. */
export const mayLocate = (client: Client, topic: Topic): boolean =>
  describeRuling(client, topic.name) ?? (mayWrite(quietly(client), topic) || mayRead(client, topic))

/** Binding a filter lets its maker read what is published there, and what the broker copies into the topic. */
export const mayCreate = ({ permissions }: Client, name: string, mqttFilter?: string | undefined): boolean =>
  (permissions.operation?.("create", name) ??
    permissions.operation?.("create", clusterTarget) ??
    permissions.publish(name, false)) &&
  (mqttFilter === undefined || (permissions.subscribe(mqttFilter) && (!holdsCopies(name) || permissions.subscribe(name))))
