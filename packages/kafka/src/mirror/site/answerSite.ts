/**
 * Answers the questions in `siteQuestions`, which a mirror sends to its EffectMQ source. An answer includes only the topics and subjects
 * that the asking client may read.
 */
import { mirroredSourcesOf } from "@effectmq/eventsource/deduplication/streamSources"
import { aclRulesOf, type Image } from "@effectmq/metadata/core/image/Image"
import * as Definitions from "@effectmq/metadata/Definitions"
import { activeMirrorOf, copiedHistoryOf } from "@effectmq/metadata/core/image/MirroredTopics"
import { schemaCounter, storedSchemas, subjectConfigs, subjects } from "@effectmq/schemas/metadata/Registry"
import { visitInSteps } from "@effectmq/runtime/scheduler/inSteps"
import * as Effect from "effect/Effect"
import type { Client } from "../../sessions/Session.js"
import { configType } from "../../configs/ConfigDefinition.js"
import { type ShownConfig, source } from "../../configs/describeConfigs.js"
import { mayRead, quietly } from "../../access/rights.js"
import { bindingOf } from "../../admin/aclBindings.js"
import { allowsAnonymous, deniesByDefault, ruleKeyOf } from "../comparison/localAccess.js"
import type { MirrorHost } from "../MirrorHost.js"
import { type SiteQuestion, topicsPerQuestion } from "../../admin/mirrorConfigs/siteQuestions.js"

type Site = Pick<MirrorHost, "jobReports" | "metadata" | "rights" | "settings">

/** An answer is split into parts of this length, because a string in Kafka's protocol is limited to 32,767 bytes. */
const partLength = 16_000
/** One fetch of a mirror has fewer outputs of rules in a partition. */
const sourceOffsetsMax = 65_536

const accessOf = (site: Site, { client, mayDescribe }: SiteQuestion) =>
  Effect.gen(function* () {
    const { tenant } = client.principal
    const otherRules: Array<string> = []
    let hasDenials = false
    yield* visitInSteps("kafka.mirror-answer-site", aclRulesOf(site.metadata.image(), tenant), (rule) => {
      hasDenials ||= rule.effect === "deny"
      if (mayDescribe && bindingOf(rule) === undefined) otherRules.push(ruleKeyOf(rule))
    })
    return { deniesByDefault: deniesByDefault(site, tenant), allowsAnonymous: allowsAnonymous(site), hasDenials, otherRules }
  })

const jobsOf = (site: Site, { client, mayDescribe }: SiteQuestion) => {
  const isReadable = (name: string) => {
    const topic = client.topics.get(name)
    return topic !== undefined && mayRead(client, topic)
  }
  return Effect.map(site.jobReports(client.principal.tenant, isReadable), (reports) =>
    reports
      .filter(({ topic }) => topic === "" || isReadable(topic))
      .map((report) => ({
        ...report,
        title: mayDescribe ? report.title : undefined,
        caution: undefined,
        outputs: report.outputs.filter((name) => name === "*" || isReadable(name))
      }))
  )
}

/** The mirror has just fetched these batches, so the partition is open. Ids that cannot be read must not stop the copying of records. */
const sourcesAt = ({ client, path }: SiteQuestion): Effect.Effect<unknown> => {
  const [, name = "", ...numbers] = /^\/sources\/(.+)\/(\d{1,9})\/(\d{1,15})\/(\d{1,15})$/.exec(path) ?? []
  const [index, firstEnd, lastEnd] = numbers.map(Number)
  const [topic, partition] = [client.topics.get(name), client.topics.opened(name, index)]
  if (topic === undefined || partition?.topic.topicId !== topic.topicId || !mayRead(client, topic)) return Effect.succeed([])
  return client.topics.sourcesOf(partition).pipe(
    Effect.map((sources) =>
      sources === undefined ? [] : mirroredSourcesOf(sources, Math.max(firstEnd, lastEnd - sourceOffsetsMax), lastEnd)
    ),
    Effect.map((batches) =>
      batches.map(({ crc, offset, sourceIds }) => [offset, crc, Buffer.from(sourceIds.join(""), "latin1").toString("base64")])
    ),
    Effect.orElseSucceed(() => [])
  )
}

const historiesAt = (image: Image, { client, path }: SiteQuestion) =>
  Effect.gen(function* () {
    const histories: Array<ReadonlyArray<string | undefined>> = []
    yield* visitInSteps("kafka.mirror-answer-site", path.slice("/follows/".length).split(",", topicsPerQuestion), (name) => {
      const topic = client.topics.get(name)
      const isShown = topic !== undefined && mayRead(client, topic) && activeMirrorOf(image, topic) !== undefined
      histories.push(isShown ? Array.from({ length: topic.partitions }, (_, index) => copiedHistoryOf(image, topic, index)) : [])
    })
    return histories
  })

/** Applies the rule of the registry's HTTP API: an anonymous client may read subjects only if the broker has no authentication. */
const mayReadSubject = (client: Client, subject: string): boolean =>
  client.isManager() || (client.principal.user !== undefined && client.permissions.subscribe(`$schemas/${subject}`))

const subjectsOf = (image: Image, client: Client) => {
  const names: Array<string> = []
  const all = image.definitions.setOf(subjects.kind, client.principal.tenant).byName.values()
  return Effect.as(
    visitInSteps("kafka.mirror-answer-site", all, ({ name }) => mayReadSubject(client, name) && names.push(name)),
    names
  )
}

const registryAt = (image: Image, client: Client, path: string): unknown => {
  const { tenant } = client.principal
  const levelOf = (name: string) => Definitions.get(image, subjectConfigs, tenant, name)?.value.compatibility
  if (path === "/registry") {
    const { revision = 0, value: lastId = 0 } = Definitions.get(image, schemaCounter, tenant, "last") ?? {}
    return { revision, lastId, subjectCount: Definitions.count(image, subjects, tenant) }
  }
  if (path === "/registry/config") return { compatibilityLevel: levelOf("tenant") ?? "BACKWARD" }
  const [, kind, name, number, withDeleted] =
    /^\/registry\/(config|subjects)\/([^/]+)(?:\/versions(?:\/(\d+))?(\?deleted=true)?)?$/.exec(path) ?? []
  const subject = new URLSearchParams(`name=${name}`).get("name") ?? ""
  const versions = kind && Definitions.get(image, subjects, tenant, subject)?.value.versions
  if (!versions || !mayReadSubject(client, subject)) return null
  if (kind === "config") return { compatibilityLevel: levelOf(`subject/${subject}`) }
  if (number === undefined)
    return versions.filter(({ deleted }) => withDeleted !== undefined || deleted !== true).map(({ version }) => version)
  const id = versions.find(({ version }) => version === Number(number))?.id
  const stored = Definitions.get(image, storedSchemas, tenant, String(id))?.value
  if (stored === undefined) return null
  const { descriptor, metadata = "null", references, ruleSet = "null", schema, type } = stored
  return {
    id,
    schemaType: type,
    schema: descriptor ?? schema,
    references,
    metadata: JSON.parse(metadata),
    ruleSet: JSON.parse(ruleSet)
  }
}

const jsonOf = (site: Site, question: SiteQuestion): Effect.Effect<unknown> => {
  const { client, path } = question
  if (path === "/access") return accessOf(site, question)
  if (path === "/jobs") return jobsOf(site, question)
  if (path.startsWith("/follows/")) return historiesAt(site.metadata.image(), question)
  if (path.startsWith("/sources/")) return sourcesAt(question)
  if (path === "/registry/subjects?deleted=true") return subjectsOf(site.metadata.image(), client)
  return Effect.succeed(registryAt(site.metadata.image(), client, path))
}

export const answerSite = (site: Site, question: SiteQuestion): Effect.Effect<ReadonlyArray<ShownConfig>> =>
  Effect.map(jsonOf(site, { ...question, client: quietly(question.client) }), (json) => {
    const text = Buffer.from(JSON.stringify(json)).toString("base64")
    return Array.from({ length: Math.ceil(text.length / partLength) }, (_, index) => ({
      name: question.path,
      value: text.slice(index * partLength, (index + 1) * partLength),
      readOnly: true,
      configSource: source.topic,
      isSensitive: false,
      configType: configType.string,
      documentation: ""
    }))
  })
