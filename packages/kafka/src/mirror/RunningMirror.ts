/**
 * The loops of one mirror on one node. Every node copies its own partitions and the offsets of its own consumer groups. The node that runs
 * the cluster's single jobs also copies topics, configs, ACLs and schemas, and completes a promotion. If two nodes do that for a moment,
 * the conditions of their changes keep the result right.
 */
import { hasSingleJobs } from "@effectmq/metadata/core/placement/Placement"
import { followsSchemas, schemaIdsLeftToSource } from "@effectmq/schemas/metadata/ClusterMirror"
import { checkAdopted } from "./checkAdopted.js"
import { compareSides } from "./comparison/compareSides.js"
import { listed } from "./comparison/differences.js"
import { readSourceFacts, type SourceFacts } from "./comparison/SourceFacts.js"
import { storeCompleteness } from "./completeness.js"
import { copyAcls } from "./copyAcls.js"
import { copyOffsets } from "./copyOffsets.js"
import { copyKey, Fetchers } from "./Fetchers.js"
import type { MirrorContext } from "./MirrorContext.js"
import { messageOf } from "./MirrorHost.js"
import { Pauses } from "./Pauses.js"
import { reserveSchemaIds, SchemaCopy } from "./SchemaCopy.js"
import { sealPartitions, unsealedOf } from "./sealPartitions.js"
import { JobCopy } from "./site/JobCopy.js"
import type { SourceMetadata } from "./source/SourceCluster.js"
import { type Findings, syncTopics } from "./syncTopics.js"

export interface JobReport extends Findings {
  /** Since when the job has had problems without a break, on the monotonic clock. */
  readonly failingSinceMs: number | undefined
}

const tickMs = 250
const sealTickMs = 25
const metadataMs = 2000
const offsetsMs = 400
/** For configs, ACLs and schemas. It grows with the number of topics. */
const catalogMs = 5000
const topicsPerCatalogPeriod = 500
/** One short request shows whether the schemas of an EffectMQ source have changed. */
const siteSchemasMs = 500
/** For what is only compared. A source may log each of these requests as a denial. */
const factsMs = 60_000
const findingsMax = 100
const warningPauseMs = 60_000

export const comparisonJob = "comparison"

const nothing: Findings = { problems: [], warnings: [] }

export class RunningMirror {
  readonly fetchers: Fetchers
  readonly reportsByJob = new Map<string, JobReport>()
  readonly schemas = new SchemaCopy()
  private readonly jobs: JobCopy
  private jobsAtMs = Number.NEGATIVE_INFINITY
  private facts: { readonly value: SourceFacts; readonly atMs: number; readonly hasTopics: boolean } | undefined
  private readonly pauses = new Pauses()
  private readonly warnedAtMsByJob = new Map<string, number>()
  private source: SourceMetadata | undefined
  private sourceAtMs = Number.NEGATIVE_INFINITY
  private configsAtMs = Number.NEGATIVE_INFINITY
  /** The findings of the last round that compared configs. They stay in the report until the next such round. */
  private configFindings = nothing
  private changeCount = 0

  constructor(readonly context: MirrorContext) {
    this.fetchers = new Fetchers(context)
    this.jobs = new JobCopy(context)
  }

  /** Resolves when the mirror is closed or promoted, and none of its jobs or fetches is under way. */
  async run(): Promise<void> {
    const { context } = this
    const { copiesAcls, schemaRegistry } = context.options
    const copying = [
      this.repeat("metadata", tickMs, () => this.refreshMetadata()),
      this.repeat("offsets", offsetsMs, async () => {
        const { fetchers, source } = this
        return source === undefined
          ? nothing
          : copyOffsets(context, source, (groupIds) => fetchers.areAllVerified(source, groupIds))
      }),
      this.repeat("topics", metadataMs, async () => (this.isHome ? this.copyTopics() : nothing)),
      this.repeat("completeness", metadataMs, () => this.storeCompleteness()),
      copiesAcls === true && this.repeat("ACLs", catalogMs, async () => (this.isHome ? copyAcls(context) : nothing)),
      this.repeat("schemas", schemaRegistry === undefined ? siteSchemasMs : catalogMs, async () =>
        this.isHome ? this.schemas.round(context) : nothing
      ),
      this.repeat("rules and connectors", tickMs, async () => (this.isHome ? this.copyJobs() : nothing)),
      this.repeat(comparisonJob, metadataMs, async () => (this.isHome ? this.compare() : nothing))
    ]
    await this.repeat("partitions", tickMs, () => this.followPartitions())
    context.source.close()
    this.reportsByJob.clear()
    while (!context.isClosed && context.definitionIn()?.value.isPromoted !== true && context.definitionIn() !== undefined) {
      const hasWorked = await this.attempt("promotion", () => this.seal())
      if (!context.isClosed) await this.pauses.sleep(hasWorked ? sealTickMs : tickMs)
    }
    await Promise.all(copying)
    while ([...this.fetchers.copiesByKey.values()].some(({ isBusy }) => isBusy)) await this.pauses.sleep(sealTickMs)
    this.reportsByJob.clear()
  }

  /** The mirror's definition has changed. */
  wake(): void {
    this.changeCount++
    this.pauses.wakeAll()
  }

  close(): void {
    this.context.close()
    this.fetchers.close()
    this.wake()
  }

  private get isHome(): boolean {
    return hasSingleJobs(this.context.host.metadata.image(), this.context.topics.nodeId)
  }

  private async repeat(job: string, pauseMs: number, round: () => Promise<Findings | undefined>): Promise<void> {
    while (this.context.isCopying) {
      const { changeCount } = this
      await this.attempt(job, round)
      if (this.context.isCopying && changeCount === this.changeCount) await this.pauses.sleep(pauseMs)
    }
  }

  /** A round that returns undefined has done nothing, and leaves the job's last report. Returns whether the round had no problem. */
  private async attempt(job: string, round: () => Promise<Findings | undefined>): Promise<boolean> {
    const findings = await round().catch((error): Findings => ({ problems: [`${job}: ${messageOf(error)}`], warnings: [] }))
    if (findings === undefined || this.context.isClosed || (job !== "promotion" && !this.context.isCopying)) return true
    const [problems, warnings] = [findings.problems.slice(0, findingsMax), findings.warnings.slice(0, findingsMax)]
    const nowMs = performance.now()
    const failingSinceMs = problems.length === 0 ? undefined : (this.reportsByJob.get(job)?.failingSinceMs ?? nowMs)
    // The last known differences matter most when the source is lost.
    const kept = problems.length > 0 ? this.reportsByJob.get(job)?.differences : undefined
    const differences = findings.differences === undefined ? kept : listed(findings.differences)
    this.reportsByJob.set(job, { problems, warnings, differences, failingSinceMs })
    if (problems.length > 0 && nowMs - (this.warnedAtMsByJob.get(job) ?? Number.NEGATIVE_INFINITY) > warningPauseMs) {
      this.warnedAtMsByJob.set(job, nowMs)
      this.context.log("warn", "a mirror has a problem, and retries", { problem: problems[0], count: problems.length })
    }
    return problems.length === 0
  }

  private async refreshMetadata(): Promise<Findings | undefined> {
    const { context, fetchers } = this
    const ageMs = performance.now() - this.sourceAtMs
    if (ageMs < (fetchers.needsMetadata || this.source === undefined ? 2 * tickMs : metadataMs)) return undefined
    if (fetchers.needsMetadata) context.source.distrust()
    fetchers.needsMetadata = false
    this.sourceAtMs = performance.now()
    this.source = await context.source.metadata()
    return nothing
  }

  private async copyTopics(): Promise<Findings> {
    const { context } = this
    // A topic that is created from old metadata would be stopped as soon as the source's newer topic is seen.
    const source = await context.source.metadata()
    this.source = source
    const periodMs = catalogMs * Math.ceil(context.copiedTopics().size / topicsPerCatalogPeriod)
    const withConfigs = performance.now() - this.configsAtMs >= periodMs
    const findings = await syncTopics(context, source, withConfigs)
    if (withConfigs) [this.configsAtMs, this.configFindings] = [performance.now(), findings]
    const merged = (kind: "problems" | "warnings") => [...new Set([...findings[kind], ...this.configFindings[kind]])]
    const differences = [...(findings.differences ?? []), ...(this.configFindings.differences ?? [])]
    return { problems: merged("problems"), warnings: merged("warnings"), differences }
  }

  private async copyJobs(): Promise<Findings | undefined> {
    const isUrgent = this.jobs.failingSinceMs === undefined && this.jobs.isAwaited
    if (performance.now() - this.jobsAtMs < metadataMs && !isUrgent) return undefined
    this.jobsAtMs = performance.now()
    return this.jobs.round()
  }

  private async compare(): Promise<Findings | undefined> {
    const { context, source } = this
    if (source === undefined || !this.reportsByJob.has("topics")) return undefined
    // The first topic shows which kind of broker the source is.
    const hasTopics = context.copiedTopics().size > 0
    if (this.facts?.hasTopics !== hasTopics || performance.now() - this.facts.atMs > factsMs)
      this.facts = { value: await readSourceFacts(context, source), atMs: performance.now(), hasTopics }
    return { ...nothing, differences: (await compareSides(context, source, this.facts.value, "status")).differences }
  }

  private async followPartitions(): Promise<Findings> {
    const { context, fetchers } = this
    const failure = await fetchers.openPartitions().catch((error) => error)
    if (this.source !== undefined && context.isCopying) await fetchers.assign(this.source)
    await checkAdopted(context, fetchers.copiesByKey)
    await this.storeStops()
    if (failure !== undefined) throw failure
    const failing = [...fetchers.copiesByKey.values()].find(({ problem }) => problem !== undefined)
    if (
      failing === undefined ||
      performance.now() - (this.warnedAtMsByJob.get("fetch") ?? Number.NEGATIVE_INFINITY) < warningPauseMs
    )
      return nothing
    this.warnedAtMsByJob.set("fetch", performance.now())
    const { index, topic } = failing.partition
    context.log("warn", "a mirror cannot copy a partition now", { topic: topic.name, partition: index, problem: failing.problem })
    return nothing
  }

  private async storeCompleteness(): Promise<Findings> {
    const { copiesByKey } = this.fetchers
    await storeCompleteness(this.context, (topic, index) => copiesByKey.get(copyKey(topic, index))?.completeAtMs ?? 0)
    return nothing
  }

  private async storeStops(): Promise<void> {
    const { context } = this
    const stops = new Map(this.fetchers.stopsByTopicId)
    if (stops.size === 0) return
    const topics = Array.from(context.copiedTopics().values(), ({ topic }) => topic).filter(({ topicId }) => stops.has(topicId))
    await context.changeTopics(topics, ({ state }) =>
      state.stopped === undefined ? { ...state, stopped: stops.get(state.topicId) } : undefined
    )
    for (const { name, topicId } of topics)
      context.log("warn", "a mirror has stopped a topic", { topic: name, reason: stops.get(topicId) })
    for (const topicId of stops.keys()) this.fetchers.stopsByTopicId.delete(topicId)
  }

  private async seal(): Promise<Findings> {
    const { context } = this
    await this.storeStops()
    await sealPartitions(context, this.fetchers.copiesByKey)
    const isSealed = () => [...context.copiedTopics().values()].every((copied) => unsealedOf(copied).length === 0)
    if (!this.isHome || !isSealed()) return nothing
    const ended = context.definitionIn()?.value
    if (ended !== undefined && ended.ending !== "promote" && followsSchemas(ended))
      await reserveSchemaIds(context, (lastId) => lastId + schemaIdsLeftToSource)
    await context.changeMirror((mirror) => {
      if (!isSealed() || mirror.isPromoted === true) return undefined
      return mirror.ending === "delete" ? null : { ...mirror, isPromoted: true }
    })
    return nothing
  }
}
