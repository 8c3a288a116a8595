/**
 * Copies the positions of the rules and connectors of an EffectMQ source into the metadata, where the same jobs of this cluster find them.
 *
 * Invariant: the position of a job is stored only when the topics that it writes are copied as far as they reached at that position.
 * Otherwise a failover would lose outputs or dead letters whose inputs are here.
 */
import { choosesTopic } from "@effectmq/schemas/metadata/MirrorPatterns"
import type { Image } from "@effectmq/metadata/core/image/Image"
import * as Definitions from "@effectmq/metadata/Definitions"
import { mirrorStateOf } from "@effectmq/metadata/core/image/MirroredTopics"
import { clusterMirrors, type MirrorDifference } from "@effectmq/schemas/metadata/ClusterMirror"
import { connectors } from "@effectmq/schemas/metadata/Connector"
import { rules } from "@effectmq/schemas/metadata/Rule"
import { filterRulesId, JobReport, sourceJobName, sourceJobs } from "@effectmq/schemas/metadata/SourceJob"
import { visitInSteps } from "@effectmq/runtime/scheduler/inSteps"
import * as Effect from "effect/Effect"
import * as Schema from "effect/Schema"
import { stopReasonOf } from "../history/undecided.js"
import { inChunks, type MirrorContext, replacementOf } from "../MirrorContext.js"
import { messageOf } from "../MirrorHost.js"
import type { SourceMetadata } from "../source/SourceCluster.js"
import { copiedEndOf, endsOf, type SourceEnd } from "../sourceEnds.js"
import type { Findings } from "../syncTopics.js"
import { askSite, isSite } from "./askSite.js"
import { FilterPositions, fitted, inCopiedHistories, keyOf, merged, unconfirmed } from "./jobPositions.js"
import { PendingPositions } from "./PendingPositions.js"

/** Positions and definitions in one change of the metadata. */
const changeSizeMax = 500
const unansweredMsMax = 5 * 60_000

export class JobCopy {
  /** The source's jobs that this cluster has too, as of the last round. */
  shared: ReadonlyArray<JobReport> = []
  private readonly pending = new PendingPositions()
  failingSinceMs: number | undefined
  private readonly filterPositions = new FilterPositions()
  private newest = { version: -1, revision: 0 }

  constructor(private readonly context: MirrorContext) {}

  /** Whether the source has never been asked, or a job or a topic is newer than the last question. Such a job waits for the next one. */
  get isAwaited(): boolean {
    const { host, identity } = this.context
    const image = host.metadata.image()
    if (this.newest.version !== image.version) {
      let revision = 0
      for (const { kind } of [rules, connectors])
        for (const job of image.definitions.setOf(kind, identity.tenant).byName.values())
          revision = Math.max(revision, job.revision)
      if (revision > 0) for (const { topic } of this.context.copiedTopics().values()) revision = Math.max(revision, topic.topicId)
      this.newest = { version: image.version, revision }
    }
    return this.newest.revision > (this.context.definitionIn(image)?.value.jobsAskedAtVersion ?? -1)
  }

  async round(): Promise<Findings> {
    const { context } = this
    const image = context.host.metadata.image()
    const isOfSite = isSite(context)
    // Without topics, the source is no longer asked, so new jobs must not wait for its answer.
    if (!isOfSite && context.definitionIn(image)?.value.jobsAskedAtVersion !== undefined)
      await context.changeMirror((mirror) => ({ ...mirror, jobsAskedAtVersion: undefined }))
    if (!isOfSite) return { problems: [], warnings: [] }
    const { isAwaited } = this
    this.failingSinceMs ??= performance.now()
    try {
      const findings = await this.copy(image.version)
      if (findings.problems.length === 0) this.failingSinceMs = undefined
      return findings
    } finally {
      // A job that only exports the copy must not wait for ever for a source that is down.
      const givesUp = performance.now() - (this.failingSinceMs ?? Number.POSITIVE_INFINITY) > unansweredMsMax
      if (isAwaited && context.isCopying && (this.failingSinceMs === undefined || givesUp)) {
        if (givesUp && this.newest.revision > 0)
          context.log(
            "warn",
            "new rules and connectors read mirrored topics, although the source has not said whether it runs them"
          )
        await context.changeMirror((mirror) => ({ ...mirror, jobsAskedAtVersion: image.version }))
      }
    }
  }

  private async copy(version: number): Promise<Findings> {
    const { context } = this
    const problems: Array<string> = []
    const ask = async (broker: SourceMetadata["brokers"][number]) =>
      askSite(context, "/jobs", Schema.Array(JobReport), await context.source.connectionTo(broker))
    const { brokers } = await context.source.metadata([])
    const askedAtMs = performance.now()
    const answers = await Promise.all(
      brokers.map((broker) => ask(broker).catch((error) => void problems.push(`rules and connectors: ${messageOf(error)}`)))
    )
    const isComplete = answers.length > 0 && !answers.includes(undefined)
    const byKey = new Map<string, JobReport>()
    for (const report of answers.flatMap((answer) => answer ?? [])) {
      if (!this.concerns(report)) continue
      const earlier = byKey.get(keyOf(report))
      const { busyMs = 0, outputs = [], positions = [] } = earlier ?? {}
      byKey.set(keyOf(report), {
        ...report,
        // A node does not name a new dead-letter topic before it has heard of it.
        outputs: [...new Set([...outputs, ...report.outputs])],
        hasUnreadOutputs: (earlier ?? report).hasUnreadOutputs && report.hasUnreadOutputs,
        positions: merged(report.id, positions, report.positions),
        busyMs: Math.max(busyMs, report.busyMs ?? 0)
      })
    }
    const reports = this.filterPositions.confirm([...byKey.values()], isComplete ? askedAtMs : undefined, performance.now())
    if (reports.length > 0) await this.storeAll(reports, await context.source.metadata(), version)
    await this.removeStale(isComplete ? { keys: byKey, version } : undefined)
    const own = await context.host.run(context.host.jobReports(context.identity.tenant))
    const ownKeys = new Set(own.map(keyOf))
    const warnings = isComplete ? this.abandoned(own.filter((report) => !byKey.has(keyOf(report)))) : []
    this.shared = reports.filter((report) => ownKeys.has(keyOf(report)))
    const texts = reports
      .filter((report) => !ownKeys.has(keyOf(report)) && report.id !== filterRulesId)
      .map(({ isInbound, title = "job", topic }) => {
        const read = isInbound === true ? "another system" : topic || "MQTT filters"
        return `the source's ${title}, which reads ${read}, is not defined here with the same name and target`
      })
    const sourceKeys = new Set(answers.flatMap((answer) => answer ?? []).map(keyOf))
    for (const report of own.filter((one) => sourceKeys.has(keyOf(one)))) {
      const ofUnheld =
        report.topic === "" ? "runs at both sites: pause one of them if only one site should get its messages" : undefined
      const caution = byKey.has(keyOf(report)) ? report.caution : ofUnheld
      if (caution !== undefined) texts.push(`the ${report.title} ${caution}`)
    }
    if (problems.length === 0 && answers.includes(undefined))
      texts.push("the source runs a release that does not tell the positions of its rules and connectors")
    // One job can have several reports.
    return {
      problems,
      warnings: [...new Set(warnings)],
      differences: [...new Set(texts)].map((text): MirrorDifference => ({ area: "jobs", text }))
    }
  }

  private concerns({ isInbound, isStandby, topic }: JobReport): boolean {
    const { context } = this
    if (topic !== "") return context.copiedTopics().has(topic) || choosesTopic(context.options, topic)
    return isInbound !== true || (isStandby !== true && context.definitionIn()?.value.holdsInboundJobs === true)
  }

  /** Warns of each local reader that the source no longer has. It keeps waiting, because it can take over only when the copy has an end. */
  private abandoned(onlyHere: ReadonlyArray<JobReport>): ReadonlyArray<string> {
    const { host, identity } = this.context
    const wasAtSource = ({ id, topic }: JobReport) =>
      Definitions.get(host.metadata.image(), sourceJobs, identity.tenant, sourceJobName(identity.id, topic, id)) !== undefined
    return onlyHere
      .filter((job) => job.topic !== "" && job.id !== filterRulesId && job.isInbound !== true && wasAtSource(job))
      .map(
        ({ title, topic }) =>
          `the ${title} reads ${topic} at neither site: define it alike at both, promote the mirror, or give it another name or table here`
      )
  }

  private async storeAll(answers: ReadonlyArray<JobReport>, source: SourceMetadata, version: number): Promise<void> {
    const { context } = this
    const reports = answers.map((report) => ({
      ...report,
      positions: inCopiedHistories(report.id, report.positions, context.copiedTopics().get(report.topic)?.state.sourceHistories)
    }))
    // The job here must wait from now on, even if the position cannot be stored yet.
    await this.store(
      reports.map((report) => (report.outputs.length === 0 ? report : { ...unconfirmed(report), reported: report.positions })),
      source,
      version
    )
    await this.storeWaiting(source)
    // A job's position waits until all its outputs are copied. The status names each chosen topic that is not.
    const uncopied = new Set<string>()
    for (const name of reports.some(({ outputs }) => outputs.length > 0) ? source.topicsByName.keys() : [])
      if (!context.copiedTopics().has(name) && choosesTopic(context.options, name)) uncopied.add(name).add("*")
    const writers = this.pending
      .admissible(reports)
      .filter(({ outputs }) => outputs.length > 0 && !outputs.some((name) => uncopied.has(name)))
    if (writers.length === 0) return
    const outputs = new Set(writers.flatMap(({ outputs }) => outputs))
    const written = [...context.copiedTopics().values()].filter(
      ({ topic: { name } }) => (outputs.has("*") || outputs.has(name)) && this.follows(name, source)
    )
    this.pending.add({ reports: writers, ends: await endsOf(context, source, written), version })
    await this.storeWaiting(source)
  }

  private storeWaiting(source: SourceMetadata): Promise<void> {
    const { context } = this
    const isCopied = async ({ endOffset, partition, topic }: SourceEnd) => {
      const local = context.copiedTopics().get(topic)?.topic
      if (local === undefined || !this.follows(topic, source)) return true
      // An offline partition holds back only the jobs that write to it.
      return partition < local.partitions && (await copiedEndOf(context, local, partition).catch(() => -1)) >= endOffset
    }
    return this.pending.release(isCopied, (reports, version) => this.store(reports, source, version))
  }

  /** Whether the source's offsets in this topic mean the same records here, or will once it is created. */
  private follows(name: string, source: SourceMetadata): boolean {
    const local = this.context.copiedTopics().get(name)
    return (
      source.topicsByName.has(name) &&
      (local === undefined || (stopReasonOf(local.state) ?? replacementOf(local, source)) === undefined)
    )
  }

  private async store(
    reports: ReadonlyArray<JobReport & { readonly reported?: JobReport["positions"] }>,
    source: SourceMetadata,
    askedAtVersion: number
  ): Promise<void> {
    const { context } = this
    const { host, identity } = context
    for (const chunk of inChunks(reports, changeSizeMax, ({ positions }) => positions.length + 5)) {
      const stepsIn = (image: Image) => {
        const mirror = context.definitionIn(image)
        if (mirror === undefined || !context.isCopying) return []
        const steps = chunk.flatMap(({ hasUnreadOutputs, id, positions, reported, topic }) => {
          if (topic !== "" && !this.follows(topic, source)) return []
          const name = sourceJobName(identity.id, topic, id)
          const sourceTopicId = source.topicsByName.get(topic)?.topicId ?? ""
          const { revision = 0, value: before } = Definitions.get(image, sourceJobs, identity.tenant, name) ?? {}
          const after = {
            sourceTopicId,
            hasUnreadOutputs,
            positions: fitted(merged(id, before?.sourceTopicId === sourceTopicId ? before.positions : [], positions, reported))
          }
          const isSame =
            before?.sourceTopicId === sourceTopicId &&
            before.hasUnreadOutputs === hasUnreadOutputs &&
            JSON.stringify(after.positions) === JSON.stringify(before.positions)
          if (isSame || askedAtVersion < (before?.askedAtVersion ?? 0)) return []
          return [Definitions.put(sourceJobs, name, { ...after, askedAtVersion }, revision)]
        })
        return steps.length === 0 ? [] : [...steps, Definitions.unchanged(clusterMirrors, identity.name, mirror.revision)]
      }
      await host.run(Definitions.update(identity.tenant, (image) => Effect.succeed({ steps: stepsIn(image), result: undefined })))
    }
  }

  /**
   * Removes the definitions of deleted mirrors once no topic has their records. With the `current` jobs of the source, it also removes the
   * rules on MQTT filters, bridges and shovels that the source no longer has. The same jobs of this cluster run from then on.
   */
  private async removeStale(current?: { readonly keys: ReadonlyMap<string, unknown>; readonly version: number }): Promise<void> {
    const { host, identity, topics } = this.context
    const image = host.metadata.image()
    const mirrorIds = new Set(Definitions.list(image, clusterMirrors, identity.tenant).map(({ value }) => value.id))
    const all = [...image.definitions.setOf(sourceJobs.kind, identity.tenant).byName.values()]
    if (all.some(({ name }) => !mirrorIds.has(name.split("/")[0])))
      await host.run(
        visitInSteps("kafka.mirror-job-copy", topics.list(), (topic) =>
          mirrorIds.add(mirrorStateOf(image, topic)?.mirrorId ?? "")
        )
      )
    const stale = all.filter(({ name, revision }) => {
      const [mirrorId, id, topic] = name.split("/")
      if (mirrorId !== identity.id || current === undefined) return !mirrorIds.has(mirrorId)
      return (topic === "" || id === filterRulesId) && revision <= current.version && !current.keys.has(keyOf({ id, topic }))
    })
    const steps = stale.slice(0, 100).map(({ name }) => Definitions.remove(sourceJobs, name))
    if (steps.length > 0 && this.context.isCopying) await host.run(Definitions.change(identity.tenant, steps))
  }
}
