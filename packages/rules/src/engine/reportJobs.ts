/**
 * Tells a mirror how far the rules and connectors of this node have read.
 */
import type { TenantSpace } from "@effectmq/messaging/space/TenantSpace"
import { limits } from "@effectmq/metadata/core/limits"
import { type Image, topicOf } from "@effectmq/metadata/core/image/Image"
import { topicsWhere, topicsWithFilter } from "@effectmq/metadata/core/image/topicSummaries"
import { streamTopicOf, streamTopicsOf } from "@effectmq/metadata/core/placement/withStreams"
import * as Definitions from "@effectmq/metadata/Definitions"
import { activeMirrorOf, copiedHistoryOf, mirrorStateOf } from "@effectmq/metadata/core/image/MirroredTopics"
import { connectors, ownTopicOf } from "@effectmq/schemas/metadata/Connector"
import { type RuleAction, ruleDeadLetterTopicOf, rules } from "@effectmq/schemas/metadata/Rule"
import { filterRulesId, type JobPosition, type JobReport, unknownOffset } from "@effectmq/schemas/metadata/SourceJob"
import { streamOfTopic, type Topic } from "@effectmq/schemas/metadata/Topic"
import { visitInSteps } from "@effectmq/runtime/scheduler/inSteps"
import { hasConnectorMark } from "@effectmq/security/acl/core/connectorTopics"
import * as Effect from "effect/Effect"
import { mayOverlap, mayReadBound } from "../evaluation/filterHandover.js"
import { jobBranchAt, withRun } from "../positions/jobBranches.js"
import { deadLettersIdOf, hasRelativeSource, hasRelativeTarget } from "../definitions/jobIdentity.js"
import { firstLifeOf, historyIdOf } from "../positions/LogLife.js"
import { sharedRunOf } from "../evaluation/outputIds.js"
import type { RunningRule } from "../evaluation/RunningRule.js"
import { siteMirrorsOf, sourceJobOf } from "../jobs/secondSite.js"
import type { Work } from "./serveGroup.js"

/** The second site keeps a definition for each bound topic, and has room for 20,000 in all. */
const boundTopicsMax = 10_000

const cautions = {
  relativeTarget:
    "waits here, because the source has one with the same address. If that address means another target here, give it another name or table",
  inbound: "must be paused at the source before a switch, or both sites read the other system",
  relativeSource: "It waits here, so give it another name if its address means another broker at this site",
  replay:
    "reads its last records again after a failover. They have no username or peerhost, and their retained outputs can replace newer ones",
  rows: "can give a connector's table or files a row twice after a failover, if the source has sent an output that is not copied yet. Let the connector read the rule's input, or use PostgreSQL's --upsert",
  session: "It needs the same --client-id at both sites, or it misses the messages that arrive during a switch"
}

const madeForStreams = topicsWhere((topic) => streamOfTopic(topic) !== undefined)

/** The stored topics that a rule or connector may write. */
const outputsOf = (image: Image, { job: { kind, name, settings, tenant } }: Work): ReadonlyArray<string> => {
  const namesOf = (topics: ReadonlyArray<Topic>) => topics.flatMap((topic) => (topic.tenant === tenant ? [topic.name] : []))
  // A stream that was declared on an existing topic, such as a mirrored one, has left no mark on it.
  const streams = () => namesOf([...madeForStreams(image), ...streamTopicsOf(image, tenant)])
  const ofAction = (action: RuleAction): ReadonlyArray<string> => {
    if (action.to === "connector") return [ownTopicOf(action.connector)]
    if (action.to === "topic") return [action.topic.includes("${") ? "*" : action.topic]
    if (action.to === "exchange") return [...streams(), ...namesOf(topicsWithFilter(image))]
    if (action.to === "queue") {
      if (action.queue.includes("${")) return streams()
      const topic = topicOf(image, tenant, streamTopicOf(action.queue))
      return topic === undefined ? [] : [topic.name]
    }
    const filter = action.topic.replace(/\$\{.*/s, "#")
    return topicsWithFilter(image).flatMap((topic) => (topic.tenant === tenant && mayOverlap(topic, filter) ? [topic.name] : []))
  }
  const written = kind === "rule" ? (Definitions.get(image, rules, tenant, name)?.value.actions.flatMap(ofAction) ?? []) : []
  return fewOrAll(written.concat(settings.deadLetterTopic ?? ruleDeadLetterTopicOf(name)))
}

const fewOrAll = (outputs: ReadonlyArray<string>): ReadonlyArray<string> => {
  const distinct = [...new Set(outputs)]
  return distinct.length > 32 ? ["*"] : distinct
}

const byPartition = (count: number, positionOf: (partition: number) => JobPosition): ReadonlyArray<JobPosition> =>
  Array.from({ length: Math.min(count, limits.partitionsPerMirroredTopicMax) }, (_, partition) => positionOf(partition))

/** A site that waits itself passes on the positions of its own source. */
const awaitedPositionsOf = (image: Image, topic: Topic | undefined, sharedId: string | undefined) =>
  topic &&
  activeMirrorOf(image, topic) &&
  sourceJobOf(image, topic, { sharedId })?.positions.map(
    (position, partition): JobPosition => ({ ...position, passedOnIn: copiedHistoryOf(image, topic, partition) })
  )

const reportInbound = (image: Image, { into, job }: Work, outputs: ReadonlyArray<string>): ReadonlyArray<JobReport> => {
  const { name, settings, tenant } = job
  const options = Definitions.get(image, connectors, tenant, name)?.value.options
  if (settings.inboundId === undefined || options === undefined) return []
  const common = {
    id: settings.inboundId,
    title: `connector ${name}`,
    isInbound: true,
    mayRepeat: false,
    caution: cautions.inbound
  }
  if (into === undefined) {
    const lacksSession = options.type === "mqtt" && options.clientId === undefined
    const caution = [cautions.inbound, lacksSession && cautions.session, hasRelativeSource(options) && cautions.relativeSource]
      .filter(Boolean)
      .join(". ")
    return [{ ...common, caution, topic: "", positions: [], outputs: [], isStandby: siteMirrorsOf(image, tenant).length > 0 }]
  }
  const known = new Map([...job.remotePositions].flatMap((report) => [...report()]))
  const count = [...known.keys()].reduce((most, remote) => Math.max(most, remote + 1), 0)
  const positions =
    awaitedPositionsOf(image, topicOf(image, tenant, into), settings.inboundId) ??
    byPartition(count, (remote) => known.get(remote) ?? { offset: 0, logId: "0", isInitial: true })
  return [{ ...common, topic: into, positions, outputs: outputs.concat(into) }]
}

/** Whether the action feeds a target that otherwise gets each record once, and that would store a repeated output as another row. */
const appendsRows = (image: Image, tenant: string, action: RuleAction): boolean => {
  const options =
    action.to === "connector" ? Definitions.get(image, connectors, tenant, action.connector)?.value.options : undefined
  return options?.type === "parquet" || (options?.type === "postgres" && options.upsertKeys === undefined)
}

/** `readTopics` has the stored topics that any job reads. The records of a bound topic can also reach a job through its filter. */
const reportReader = (
  image: Image,
  { job, rule, topics }: Work,
  outputs: ReadonlyArray<string>,
  readTopics: ReadonlySet<string>
): ReadonlyArray<JobReport> => {
  const { kind, name, settings, tenant } = job
  const options = kind === "connector" ? Definitions.get(image, connectors, tenant, name)?.value.options : undefined
  const type = options?.type
  const { actions = [], sql = "" } = (rule && Definitions.get(image, rules, tenant, name)?.value) ?? {}
  const rowsCaution = actions.some((action) => appendsRows(image, tenant, action)) ? cautions.rows : undefined
  // Such a position must not wait for dead letters, because an earlier one could repeat rows. Parquet and Iceberg refuse no record.
  const hasPositionInTarget = type === "parquet" || type === "postgres"
  const isUnread = (output: string) =>
    output !== "*" && !readTopics.has(output) && topicOf(image, tenant, output)?.mqttFilter === undefined
  const common = {
    id: settings.sharedId ?? "",
    title: `${kind} ${name}`,
    mayRepeat: settings.isPaused !== true && !hasPositionInTarget,
    outputs: hasPositionInTarget ? [] : outputs,
    hasUnreadOutputs: (rule !== undefined && outputs.every(isUnread)) || undefined,
    caution: options !== undefined && hasRelativeTarget(options) ? cautions.relativeTarget : rowsCaution
  }
  const run =
    rule !== undefined ? sharedRunOf(settings.run) : type === "webhook" || type === "postgres" ? settings.run : undefined
  const positionsIn = (topic: Topic, id: string): ReadonlyArray<JobPosition> => {
    const awaited = awaitedPositionsOf(image, topic, id)
    if (awaited !== undefined) return awaited
    const firstLogId = `${firstLifeOf(topic)}${topic.topicId}`
    const wasMirrored = mirrorStateOf(image, topic) !== undefined
    return byPartition(topic.partitions, (partition) => {
      const startOffset = settings.startOffsets[topic.topicId]?.[partition]
      const reader = job.positionsByPartition.get(`${topic.topicId}/${partition}`)
      const current: JobPosition = (id === common.id ? reader?.report() : reader?.reportDeadLetters()) ?? {
        offset: startOffset ?? 0,
        logId: firstLogId,
        checksumsFrom: 0,
        isInitial: true
      }
      // A new history of the log, or a takeover, can move a job back before its start.
      const keepsStart = jobBranchAt(current, current.offset).logId === firstLogId && !wasMirrored
      return withRun({ ...current, startOffset: keepsStart ? startOffset : undefined, historyId: reader?.historyId }, run)
    })
  }
  const parts = type === "postgres" ? [common, { ...common, id: deadLettersIdOf(common.id), outputs }] : [common]
  const isReplayVisible =
    /\b(username|peerhost)\b|select\s+\*/i.test(sql) || actions.some((action) => action.to === "mqtt" && action.retain === true)
  const filterCaution = [isReplayVisible && cautions.replay, rowsCaution].filter(Boolean).join(". It ") || undefined
  const readsFilters = rule?.compiled.query.sources.some(({ is }) => is === "filter") === true
  return [
    ...topics
      .flatMap((one) => topicOf(image, tenant, one) ?? [])
      .flatMap((topic) => parts.map((part) => ({ ...part, topic: topic.name, positions: positionsIn(topic, part.id) }))),
    ...(readsFilters ? [{ ...common, topic: "", positions: [], outputs: [], caution: filterCaution }] : [])
  ]
}

/** `works` and `spaces` are those of one tenant. `mayCopy` tells which topics the asking mirror may read. */
export const reportJobs = (
  image: Image,
  works: ReadonlyArray<Work>,
  spaces: ReadonlyArray<TenantSpace>,
  mayCopy?: (topic: string) => boolean
) =>
  Effect.gen(function* () {
    const reports: Array<JobReport> = []
    const outputsByRule = new Map<RunningRule, ReadonlyArray<string>>()
    const readTopics = new Set(works.flatMap(({ topics }) => topics))
    yield* visitInSteps("rules.report-jobs", works, (work) => {
      if (mayCopy?.(ownTopicOf(work.job.name)) === true)
        for (const { trim } of work.job.positionsByPartition.values()) trim.noteMirror()
      const outputs = outputsOf(image, work)
      if (work.rule !== undefined) outputsByRule.set(work.rule, outputs)
      reports.push(...reportReader(image, work, outputs, readTopics), ...reportInbound(image, work, outputs))
    })
    const reportsMax = reports.length + boundTopicsMax
    yield* visitInSteps("rules.report-jobs", outputsByRule.size === 0 ? [] : topicsWithFilter(image), (topic) => {
      // A connector's own topic is trimmed as it is sent.
      if (hasConnectorMark(topic) || reports.length >= reportsMax) return
      const readers = [...outputsByRule.keys()].filter((rule) => mayReadBound(rule, topic))
      if (readers.length === 0) return
      const positionOf = (partition: number): JobPosition => {
        const offset = Math.min(unknownOffset, ...spaces.flatMap(({ streams }) => streams.relayedUntil(topic, partition) ?? []))
        if (offset === unknownOffset) return { offset, logId: "0", isInitial: true }
        const owner = spaces.find(({ streams }) => streams.relayedUntil(topic, partition) === offset)
        return { offset, logId: "0", historyId: historyIdOf(owner?.streams.historyOf(topic, partition)) }
      }
      const nowMs = performance.now()
      reports.push({
        id: filterRulesId,
        title: "rule on MQTT filters",
        topic: topic.name,
        positions: awaitedPositionsOf(image, topic, filterRulesId) ?? byPartition(topic.partitions, positionOf),
        mayRepeat: true,
        outputs: fewOrAll(readers.flatMap((rule) => outputsByRule.get(rule) ?? [])),
        busyMs: Math.max(...readers.map(({ openTakes: [oldest] }) => nowMs - (oldest?.sinceMs ?? nowMs)))
      })
    })
    return reports
  })
