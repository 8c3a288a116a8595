/**
 * A source that is a second site itself passes on the positions of the first site's jobs. After its switch, or a restore of the first site,
 * other records get the offsets that it had not copied. Those positions and the jobs' targets would take them for sent records.
 *
 * Invariant: stored positions are limited before such a record is appended, because the source may be lost before its next report.
 */
import { randomInt } from "node:crypto"
import * as Definitions from "@effectmq/metadata/Definitions"
import { type JobPosition, sourceJobs } from "@effectmq/schemas/metadata/SourceJob"
import { Steps } from "@effectmq/runtime/scheduler/Steps"
import * as Schema from "effect/Schema"
import type { Partition } from "../../topics/Partition.js"
import { PartitionWrites } from "../history/PartitionChanges.js"
import { inChunks, type MirrorContext } from "../MirrorContext.js"
import { groupBy } from "../source/SourceCluster.js"
import type { BrokerConnection } from "../../client/BrokerConnection.js"
import { askSite } from "./askSite.js"
import { limitedToCopy, type NewHistory } from "./jobPositions.js"
import { limitPositions } from "./limitPositions.js"
import { topicsPerQuestion } from "../../admin/mirrorConfigs/siteQuestions.js"

/** The `copiedHistoryOf` each partition, by topic. The list of a topic that follows no source is empty. */
const SiteHistories = Schema.Array(Schema.Array(Schema.String))

interface Switch extends NewHistory {
  readonly followed: string | undefined
}

const limitedIfOutdated = (jobId: string, position: JobPosition, change: Switch): JobPosition =>
  position.passedOnIn === undefined || position.passedOnIn === change.followed
    ? position
    : { ...limitedToCopy(jobId, position, change), passedOnIn: undefined }

/** By `topic/partition`, the histories in which the stored positions were passed on. */
type PassedOn = Map<string, Set<string>>

export class SourceSwitches {
  private readonly limits = new PartitionWrites<Switch>((values) => limitPositions(this.context, values, limitedIfOutdated))
  private known: { readonly jobs: object; readonly passedOn: PassedOn } | undefined

  constructor(private readonly context: MirrorContext) {}

  /** Takes the partitions for which a fetch over this connection has just returned records. */
  async beforeAppend(connection: BrokerConnection, partitions: ReadonlyArray<Partition>): Promise<void> {
    if (partitions.length === 0) return
    const passedOn = await this.findPassedOn()
    const storedOf = ({ index, topic }: Partition) => passedOn.get(`${topic.name}/${index}`)
    const byTopic = groupBy(partitions.filter(storedOf), ({ topic }) => topic.name)
    for (const chunk of inChunks([...byTopic], topicsPerQuestion)) {
      const histories = await askSite(this.context, `/follows/${chunk.map(([name]) => name).join()}`, SiteHistories, connection)
      if (histories === undefined) throw new Error("the source does not tell yet whether it still copies its own source")
      const limit = async (partition: Partition, followed: string | undefined) => {
        if ([...(storedOf(partition) ?? [])].every((stored) => stored === followed)) return
        // No target knows a random name, so no target skips the later records.
        await this.limits.store(partition, { historyId: randomInt(1e13, 1e14), endOffset: partition.shard.endOffset(), followed })
      }
      await Promise.all(chunk.flatMap(([, ofTopic], at) => ofTopic.map((one) => limit(one, histories[at]?.[one.index]))))
    }
  }

  private async findPassedOn(): Promise<PassedOn> {
    const { host, identity } = this.context
    const image = host.metadata.image()
    const jobs = image.definitions.setOf(sourceJobs.kind, identity.tenant)
    if (this.known?.jobs === jobs) return this.known.passedOn
    const passedOn: PassedOn = new Map()
    const steps = new Steps("kafka.mirror-fetchers")
    for (const { name, value } of Definitions.each(image, sourceJobs, identity.tenant)) {
      if (steps.isDue()) await steps.pause()
      const [mirrorId, , topic] = name.split("/")
      if (mirrorId !== identity.id) continue
      value.positions.forEach(({ passedOnIn }, index) => {
        if (passedOnIn === undefined) return
        const key = `${topic}/${index}`
        passedOn.set(key, (passedOn.get(key) ?? new Set<string>()).add(passedOnIn))
      })
    }
    this.known = { jobs, passedOn }
    return passedOn
  }
}
