/**
 * Who may read and write a stored topic: the same for Kafka clients, rules and connectors.
 */
import { isReservedTopic } from "@effectmq/schemas/ReservedTopics"
import { streamOfTopic, type Topic } from "@effectmq/schemas/metadata/Topic"
import { deniesName, type Permissions } from "@effectmq/security/Authorizer"

const isClosedByName = (permissions: Permissions, operation: "read" | "write", { mqttFilter, name }: Topic): boolean =>
  mqttFilter !== undefined && permissions.operation?.(operation, name) === false

const isStreamDenied = (permissions: Permissions, action: "publish" | "subscribe", topic: Topic): boolean => {
  const queue = streamOfTopic(topic)
  return queue !== undefined && deniesName(permissions, action, queue)
}

export const mayReadTopic = (permissions: Permissions, topic: Topic): boolean =>
  mayReadPart(permissions, topic, topic.mqttFilter ?? topic.name)

/** Whether the records of a bound topic that match this filter may be read. */
export const mayReadPart = (permissions: Permissions, topic: Topic, filter: string): boolean =>
  permissions.subscribe(filter) && !isStreamDenied(permissions, "subscribe", topic) && !isClosedByName(permissions, "read", topic)

/** In a bound topic, each record also needs the right to publish to its MQTT topic. */
export const mayWriteTopic = (permissions: Permissions, topic: Topic): boolean =>
  (topic.mqttFilter !== undefined || permissions.publish(topic.name, false)) &&
  !isStreamDenied(permissions, "publish", topic) &&
  !isClosedByName(permissions, "write", topic)

/**
 * On a broker without logins there is no superuser, so an anonymous client may change and delete a topic or a group, unless the ACL keeps it
 * from reading or writing there. `topic` is the topic of that name, if there is one.
 */
export const mayManageWithoutLogins = (given: Permissions, name: string, topic: Topic | undefined): boolean => {
  if (isReservedTopic(name)) return false
  const permissions = given.quietly ?? given
  if (permissions.allowsByDefault?.() === false || !permissions.publish(name, false) || !permissions.subscribe(name)) return false
  if (topic === undefined) return true
  // Writes to a bound topic are judged record by record, so `mayWriteTopic` does not see a denial of its MQTT topics.
  if (topic.mqttFilter !== undefined && given.publishesAll?.(topic.mqttFilter) !== true) return false
  const queue = streamOfTopic(topic)
  if (queue !== undefined && permissions.name?.("configure", queue) === false) return false
  return mayReadTopic(permissions, topic) && mayWriteTopic(permissions, topic)
}
