/**
 * As in Kafka, a default of allow does not open a topic, a group or a transactional id that has one of Kafka's ACLs. Nor does it open the
 * other ways to the messages of such a topic: its MQTT filter, its AMQP stream, and the topics that hold copies.
 */
import { type Image, topicOf } from "@effectmq/metadata/core/image/Image"
import type { TenantAcl } from "@effectmq/metadata/core/image/TenantAcl"
import { topicsWithFilter } from "@effectmq/metadata/core/image/topicSummaries"
import { streamTopicOf } from "@effectmq/metadata/core/placement/withStreams"
import type { AclRule } from "@effectmq/schemas/metadata/AclRule"
import { streamOfTopic } from "@effectmq/schemas/metadata/Topic"
import { holdsCopies } from "@effectmq/schemas/ReservedTopics"
import { judgePublish, judgeSubscribe, type SubjectRule, subjectRule } from "./AclRules.js"
import { levelsOf } from "./FilterRelation.js"

export const isClosed = ({ resources }: TenantAcl, name: string): boolean =>
  resources.has(name) || (resources.hasTopics && holdsCopies(name))

const isGranted = (rules: ReadonlyArray<SubjectRule>, action: "publish" | "subscribe", topic: string): boolean =>
  (action === "publish" ? judgePublish(rules, topic, false, false) : judgeSubscribe(rules, topic, false)).allowed

/** The name of the queue's topic, if that is closed. The queue may be a stream now or later. */
export const closedTopicOfQueue = (acl: TenantAcl, queue: string): string | undefined => {
  const name = acl.resources.hasTopics ? streamTopicOf(queue) : undefined
  return name !== undefined && acl.resources.has(name) ? name : undefined
}

/** Whether the closed topic is a stream on which no rule grants the action. To configure it needs the right to write. */
export const keepsOutOfStream = (
  image: Image,
  tenant: string,
  rules: ReadonlyArray<SubjectRule>,
  action: "publish" | "subscribe" | "configure",
  name: string
): boolean => {
  const topic = topicOf(image, tenant, name)
  if (topic === undefined || streamOfTopic(topic) === undefined) return false
  return !isGranted(rules, action === "subscribe" ? action : "publish", name)
}

/** Ends the subject's rules with a denial of the MQTT filter of each closed topic on which they do not grant the action. */
export const withBoundTopicsClosed = (
  image: Image,
  tenant: string,
  acl: TenantAcl,
  rules: ReadonlyArray<SubjectRule>
): ReadonlyArray<SubjectRule> => {
  if (!acl.resources.hasTopics) return rules
  const denials: Array<SubjectRule> = []
  for (const { mqttFilter: filter, name, tenant: owner } of topicsWithFilter(image)) {
    if (owner !== tenant || filter === undefined || !acl.resources.has(name)) continue
    for (const action of ["publish", "subscribe"] as const) {
      if (isGranted(rules, action, name)) continue
      const id = `acls-of-${name}`
      const rule: AclRule = { tenant, id, position: Number.MAX_SAFE_INTEGER, effect: "deny", who: {}, action, filter }
      denials.push(subjectRule(rule, levelsOf(filter)))
    }
  }
  return denials.length === 0 ? rules : [...rules, ...denials]
}
