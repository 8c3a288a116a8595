/**
 * What a client may do with a topic, by the rules that hold for MQTT too.
 *
 * - A topic bound to a filter is read by who may subscribe to that filter, any other by who may subscribe to its name.
 * - What is written to a bound topic reaches MQTT subscribers: each record needs the right to publish to its MQTT topic. Any other topic
 *   is written by who may publish to its name.
 * - The topic of an AMQP stream is closed to a client that a rule denies that queue.
 * - Topics are changed and deleted by superusers, and by everybody while nobody has configured any authentication. If anonymous
 *   clients are allowed explicitly and there are no logins, the ACL limits this.
 * - One of Kafka's ACLs grants its own operation and those that Kafka derives from it. Other rules and the default grant more: see `grantsByAction`.
 * - A rule for one of Kafka's operations goes before these. It can close a bound topic by its name, but not open it.
 */
import { mayManageWithoutLogins, mayReadTopic, mayWriteTopic } from "@effectmq/messaging/topics/TopicRights"
import type { AclOperation } from "@effectmq/schemas/metadata/AclRule"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import { holdsCopies } from "@effectmq/schemas/ReservedTopics"
import { ErrorCode } from "../codec/ErrorCode.js"
import type { Client } from "../sessions/Session.js"

export const managersOnly = "only superusers may do this"

export const noRightTo = (operation: AclOperation): string =>
  `only superusers may do this, and users that a rule allows to ${operation}`

/** What rules call the cluster. */
export const clusterTarget = "$cluster"

/** As in Kafka, who may delete or alter something may describe it. undefined: no rule says. */
export const describeRuling = ({ permissions }: Client, name: string): boolean | undefined =>
  permissions.operation?.("describe", name) ??
  (permissions.operation?.("delete", name) || permissions.operation?.("alter", name) || undefined)

/** Whether all its rights come from Kafka's ACLs. Such a client is refused wherever Kafka would refuse it. */
export const hasOnlyAcls = (client: Client): boolean =>
  client.permissions.grantsByAction?.("publish") === false &&
  client.permissions.grantsByAction("subscribe") === false &&
  !client.isManager()

/** For a topic that is missing or hidden: Kafka refuses a client that lacks the operation, so that it cannot learn which topics exist. */
export const isRefusedByName = (client: Client, operation: AclOperation, name: string): boolean =>
  !(client.permissions.operation?.(operation, name) ?? !hasOnlyAcls(client))

/** The error for a topic that does not exist. */
export const unknownTopicCode = (client: Client, operation: AclOperation, name: string): number =>
  isRefusedByName(client, operation, name) ? ErrorCode.topicAuthorizationFailed : ErrorCode.unknownTopicOrPartition

export type ClusterOperation =
  "create" | "alter" | "describe" | "cluster-action" | "describe-configs" | "alter-configs" | "idempotent-write"

/** What an ACL on the cluster says. ClusterAction is stored as `write`, which has no other meaning there. */
export const clusterRuling = ({ permissions }: Pick<Client, "permissions">, operation: ClusterOperation): boolean | undefined =>
  permissions.operation?.(operation === "cluster-action" ? "write" : operation, clusterTarget)

/** For requests that are otherwise for superusers. */
export const mayOnCluster = (client: Client, operation: ClusterOperation): boolean =>
  client.isManager() || clusterRuling(client, operation) === true

/** For requests that show a client only what it may see anyway: an ACL decides, and without one a client with other rights may. */
export const mayAskCluster = (client: Client, operation: ClusterOperation): boolean =>
  client.isManager() || (clusterRuling(client, operation) ?? !hasOnlyAcls(client))

export const mayProduceIdempotently = (client: Client): boolean =>
  mayOnCluster(client, "idempotent-write") || !hasOnlyAcls(client) || client.permissions.writesSomeTopic?.() !== false

/** `name` is that of a topic, or `$groups/<id>`. */
export const mayManage = (client: Client, operation: "delete" | "alter" | "alter-configs", name: string): boolean =>
  client.isManager() ||
  (client.permissions.operation?.(operation, name) ??
    (client.isAnonymousOnly() && mayManageWithoutLogins(client.permissions, name, client.topics.get(name))))

export const mayRead = (client: Client, topic: Topic): boolean => mayReadTopic(client.permissions, topic)

/** The offsets of its partitions and of groups in them: what a monitor of lag needs. */
export const maySeeOffsets = (client: Client, topic: Topic): boolean =>
  describeRuling(client, topic.name) ?? mayRead(client, topic)

/** For a bound topic this is only the first question: see `mayPublish`. */
export const mayWrite = (client: Client, topic: Topic): boolean => mayWriteTopic(client.permissions, topic)

/** For each record of a bound topic. */
export const mayPublish = ({ permissions, recordRules }: Client, mqttTopic: string): boolean =>
  recordRules().judge(mqttTopic, { permissions }).refusal === undefined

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

export const maySeeConfigs = (client: Client, topic: Topic): boolean => {
  const { permissions } = client
  const isGranted = (action: "publish" | "subscribe") =>
    permissions.grantsByAction?.(action, topic.mqttFilter ?? topic.name) !== false
  return (
    permissions.operation?.("describe-configs", topic.name) ??
    (permissions.operation?.("alter-configs", topic.name) ||
      (maySee(client, topic) && (isGranted("subscribe") || isGranted("publish"))))
  )
}

/** By the topic's own name, whatever an ACL on the cluster says. */
export const mayCreateByName = ({ permissions }: Pick<Client, "permissions">, name: string): boolean =>
  permissions.operation?.("create", name) ??
  (permissions.publish(name, false) && permissions.grantsByAction?.("publish", name) !== false)

const mayCreateUnbound = (client: Pick<Client, "permissions">, name: string): boolean => {
  const ruling = clusterRuling(client, "create")
  // As in Kafka, a grant on the cluster or on the topic is enough.
  return ruling === undefined ? mayCreateByName(client, name) : ruling || client.permissions.operation?.("create", name) === true
}

/** Binding a filter lets its maker read what is published there, and what the broker copies into the topic. */
export const mayCreate = (client: Pick<Client, "permissions">, name: string, mqttFilter?: string | undefined): boolean => {
  if (!mayCreateUnbound(client, name)) return false
  const { permissions } = client
  return mqttFilter === undefined || (permissions.subscribe(mqttFilter) && (!holdsCopies(name) || permissions.subscribe(name)))
}
