/**
 * Finds the names in a rule that are probably mistakes, although the broker accepts them.
 */
import type { RuleAction } from "@effectmq/schemas/metadata/Rule"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import { find } from "../api.js"
import { short } from "../text.js"

/** The MQTT filters behind FROM that could also be the name of a stored topic. */
const plainSourcesOf = (sql: string): ReadonlyArray<string> =>
  Array.from(sql.matchAll(/\bFROM\s*((?:(?:"[^"]*"|'[^']*')\s*,?\s*)+)/gi), ([, sources]) =>
    Array.from(sources.matchAll(/["'](\w[\w.-]*)["']/g), ([, name]) => name)
  ).flat()

export const sourceWarningsOf = async (sql: string): Promise<ReadonlyArray<string>> => {
  const topics = await Promise.all(plainSourcesOf(sql).map((name) => find<Topic>(["topics", name])))
  return topics.flatMap((topic) =>
    topic === undefined || topic.mqttFilter === topic.name
      ? []
      : [
          `FROM "${topic.name}" reads the MQTT topic ${topic.name}, not the stored topic. For its records, write FROM "$topics/${topic.name}".`
        ]
  )
}

/** The field that names an action's destination. */
export const destinationFieldOf = (to: string): string => (to === "mqtt" ? "topic" : to)

export const destinationOf = (action: RuleAction): string =>
  "topic" in action ? action.topic : "queue" in action ? action.queue : "exchange" in action ? action.exchange : action.connector

const pathsByKind: Readonly<Record<string, ReadonlyArray<string> | undefined>> = {
  topic: ["topics"],
  queue: ["amqp", "queues"],
  exchange: ["amqp", "details", "exchanges"]
}

export const destinationWarningsOf = async (to: string, name: string): Promise<ReadonlyArray<string>> => {
  const path = pathsByKind[to]
  if (path === undefined || name.includes("${") || (await find([...path, name])) !== undefined) return []
  return [
    to === "topic"
      ? `There is no topic ${short(name)}, so it is created.`
      : `There is no ${to} ${short(name)}, so the outputs cannot be delivered.`
  ]
}
