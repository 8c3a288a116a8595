/**
 * What rules and connectors lose when a topic, a queue, an exchange, a user or a schema is deleted or emptied. Only the definitions count, because other nodes
 * may run the jobs.
 */
import { type Image, userOf } from "@effectmq/metadata/core/image/Image"
import * as Definitions from "@effectmq/metadata/Definitions"
import { Metadata } from "@effectmq/metadata/Metadata"
import { lossByChange, type TopicChange } from "@effectmq/schemas/admin/topicLoss"
import { type ConnectorOptions, connectors, ownTopicOf, ownTopicPrefix, sentTopicOf } from "@effectmq/schemas/metadata/Connector"
import { clusterMirrors } from "@effectmq/schemas/metadata/ClusterMirror"
import { type Rule, type RuleAction, rules } from "@effectmq/schemas/metadata/Rule"
import { streamOfTopic, type Topic } from "@effectmq/schemas/metadata/Topic"
import * as Effect from "effect/Effect"

/** The names under which jobs can know one thing. A stream is both a topic and a queue. */
export interface Place {
  readonly topic?: string | undefined
  readonly queue?: string | undefined
  readonly exchange?: string | undefined
}

const jobsNamedMax = 5

const isAmong = (name: string | undefined, ...others: ReadonlyArray<string | undefined>): boolean =>
  name !== undefined && others.includes(name)

const jobsWhere = (
  image: Image,
  tenant: string,
  isRule: (rule: Rule) => boolean,
  isConnector: (name: string, options: ConnectorOptions) => boolean
): ReadonlyArray<string> => [
  ...Definitions.list(image, rules, tenant).flatMap(({ name, value }) => (isRule(value) ? [`the rule ${name}`] : [])),
  ...Definitions.list(image, connectors, tenant).flatMap(({ name, value }) =>
    isConnector(name, value.options) ? [`the connector ${name}`] : []
  )
]

/** The jobs that read the place, or would once it exists. */
export const readersOf = (image: Image, tenant: string, { queue, topic }: Place): ReadonlyArray<string> => {
  // A source is one quoted text. The same text elsewhere in the SQL counts too, which errs on the safe side.
  const sources = [...(topic === undefined ? [] : [`$topics/${topic}`]), ...(queue === undefined ? [] : [`$queues/${queue}`])]
  const quoted = sources.flatMap((source) => ['"', "'"].map((quote) => quote + source.replaceAll(quote, quote + quote) + quote))
  return jobsWhere(
    image,
    tenant,
    ({ sql }) => quoted.some((source) => sql.includes(source)),
    (name, options) =>
      isAmong(topic, sentTopicOf(name, options)) ||
      (options.type === "shovel" && options.from?.url === undefined && isAmong(queue, options.from?.queue))
  )
}

const writersOf = (image: Image, tenant: string, { exchange, queue, topic }: Place): ReadonlyArray<string> => {
  const isTarget = (action: RuleAction) =>
    (action.to === "topic" && action.topic === topic) ||
    (action.to === "queue" && action.queue === queue) ||
    (action.to === "exchange" && action.exchange === exchange)
  return jobsWhere(
    image,
    tenant,
    ({ actions }) => actions.some(isTarget),
    (_, options) =>
      (options.type === "kafka" && isAmong(topic, options.intoTopic)) ||
      (options.type === "shovel" &&
        options.to.url === undefined &&
        (isAmong(queue, options.to.queue) || isAmong(exchange, options.to.exchange)))
  )
}

const listed = (jobs: ReadonlyArray<string>): string =>
  jobs.slice(0, jobsNamedMax).join(", ") + (jobs.length > jobsNamedMax ? ` and ${jobs.length - jobsNamedMax} more` : "")

export const placeOfTopic = (topic: Topic): Place => ({ topic: topic.name, queue: streamOfTopic(topic) })

/** The connector whose unsent messages this topic holds. */
export const connectorOfBuffer = (image: Image, { name, tenant }: Topic): string | undefined => {
  const connector = name.startsWith(ownTopicPrefix)
    ? Definitions.get(image, connectors, tenant, name.slice(ownTopicPrefix.length))
    : undefined
  return connector && sentTopicOf(connector.name, connector.value.options) === ownTopicOf(connector.name)
    ? connector.name
    : undefined
}

/** `what` names the place, such as `The topic orders`. */
export const lossByDeletion = (tenant: string, what: string, place: Place) =>
  Effect.map(Metadata, (metadata) => {
    const [readers, writers] = [readersOf(metadata.image(), tenant, place), writersOf(metadata.image(), tenant, place)]
    const sentences = [
      ...(readers.length === 0 ? [] : [`${what} is read by ${listed(readers)}. Messages that were not passed on yet are lost.`]),
      ...(writers.length === 0 ? [] : [`${what} is the destination of ${listed(writers)}.`])
    ]
    return sentences.length === 0 ? undefined : sentences.join(" ")
  })

export const lossByUserDeletion = (tenant: string, user: string) =>
  Effect.map(Metadata, (metadata) => {
    const image = metadata.image()
    if (userOf(image, tenant, user) === undefined) return undefined
    const mirrors = Definitions.list(image, clusterMirrors, tenant).flatMap(({ name, value }) =>
      value.options.user === user && value.ending === undefined ? [`the mirror ${name}`] : []
    )
    const ownJobs = jobsWhere(
      image,
      tenant,
      (rule) => rule.user === user,
      (_, options) => options.user === user
    )
    const jobs = [...ownJobs, ...mirrors]
    return jobs.length === 0 ? undefined : `Deleting the user ${user} stops ${listed(jobs)}.`
  })

/** A subject that SQL computes is not found. */
export const lossBySubjectDeletion = (tenant: string, subject: string) =>
  Effect.map(Metadata, (metadata) => {
    const literal = RegExp.escape(subject.replaceAll("'", "''"))
    const call = new RegExp(`(?i:schema_(?:de|en)code)\\s*\\(\\s*'${literal}'`)
    const jobs = jobsWhere(
      metadata.image(),
      tenant,
      ({ actions, sql }) => actions.some(({ schema }) => schema === subject) || call.test(sql),
      (_, options) => "schema" in options && options.schema === subject
    )
    return jobs.length === 0 ? undefined : `The subject ${subject} is used by ${listed(jobs)}.`
  })

export const lossByTrim = (topic: Topic) =>
  Effect.map(Metadata, (metadata) => {
    const readers = readersOf(metadata.image(), topic.tenant, placeOfTopic(topic))
    return readers.length === 0
      ? undefined
      : `The topic ${topic.name} is read by ${listed(readers)}. Deleted records that were not passed on yet are lost.`
  })

export const lossByBufferChange = (topic: Topic, change: TopicChange & { readonly mqttFilter?: string | null | undefined }) =>
  Effect.map(Metadata, (metadata) => {
    const connector = connectorOfBuffer(metadata.image(), topic)
    if (connector === undefined) return undefined
    const isRebound = change.mqttFilter !== undefined && (change.mqttFilter ?? undefined) !== topic.mqttFilter
    const loss = isRebound ? "With another filter, the connector no longer gets its messages." : lossByChange(topic, change)
    return loss && `The topic ${topic.name} holds the unsent messages of the connector ${connector}. ${loss}`
  })

/** Why a client of a protocol, which cannot ask for consent, may not delete the topic. */
export const bufferRefusal = (image: Image, topic: Topic): string | undefined => {
  const connector = connectorOfBuffer(image, topic)
  return connector && `the topic holds the unsent messages of the connector ${connector}: delete the connector instead`
}
