/**
 * The rights that a binding needs. One with a dead-letter topic moves messages from its target to that topic, so its owner must be allowed to
 * read the one and to write the other: when the binding is made, and for each message.
 */
import { mayReadTopic, mayWriteTopic } from "@effectmq/messaging/topics/TopicRights"
import { type Image, topicOf } from "@effectmq/metadata/core/image/Image"
import type { SchemaBinding } from "@effectmq/schemas/metadata/Registry"
import { deniesName, deniesTopic, mayUseName, type Permissions } from "@effectmq/security/Authorizer"

type Target = Pick<SchemaBinding, "target" | "name">

export const mayReadTarget = (image: Image, tenant: string, { name, target }: Target, permissions: Permissions): boolean => {
  if (target === "filter") return permissions.subscribe(name)
  if (target === "exchange")
    return mayUseName(permissions, "subscribe", name) && permissions.key?.("subscribe", name, "#") !== false
  const topic = topicOf(image, tenant, name)
  // A topic that does not exist is judged by its name.
  return topic === undefined ? permissions.subscribe(name) : mayReadTopic(permissions, topic)
}

export const mayDivert = (image: Image, tenant: string, binding: SchemaBinding, permissions: Permissions): boolean => {
  const topic = topicOf(image, tenant, binding.deadLetterTopic ?? "")
  return mayReadTarget(image, tenant, binding, permissions) && (topic === undefined || mayWriteTopic(permissions, topic))
}

/** Whether a rule denies the target in particular. */
export const deniesTarget = (image: Image, tenant: string, { name, target }: Target, permissions: Permissions): boolean => {
  if (target === "exchange") return deniesName(permissions, "subscribe", name)
  const filter = target === "topic" ? topicOf(image, tenant, name)?.mqttFilter : undefined
  return deniesTopic(permissions, "subscribe", filter ?? name)
}
