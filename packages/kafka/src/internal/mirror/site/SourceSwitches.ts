/**
 * A source that is a second site itself passes on the positions of the first site's jobs. After its switch, it gives the offsets that it had
 * not copied to new records, which those positions and the jobs' targets would take for sent ones.
 *
 * Invariant: such positions are limited before a record from after the switch is appended. The source may be lost before its next report.
 */
import { randomInt } from "node:crypto"
import * as Definitions from "@effectmq/metadata/Definitions"
import { sourceJobs } from "@effectmq/schemas/metadata/SourceJob"
import { Steps } from "@effectmq/schemas/Ticks"
import * as Schema from "effect/Schema"
import type { Partition } from "../../../topics/Partition.js"
import { PartitionWrites } from "../history/PartitionChanges.js"
import type { MirrorContext } from "../MirrorContext.js"
import { groupBy } from "../source/SourceCluster.js"
import type { SourceConnection } from "../source/SourceConnection.js"
import { askSite } from "./askSite.js"
import { limitedToCopy, type NewHistory } from "./jobPositions.js"
import { limitPositions } from "./limitPositions.js"

/** For each partition, the end of the records that the source has copied, or null while it still copies. */
const SiteSeals = Schema.Array(Schema.NullOr(Schema.Int.pipe(Schema.nonNegative())))

const limitedIfPassedOn: typeof limitedToCopy = (jobId, position, history) =>
  position.isPassedOn === true ? { ...limitedToCopy(jobId, position, history), isPassedOn: undefined } : position

export class SourceSwitches {
  private readonly limits = new PartitionWrites<NewHistory>((values) => limitPositions(this.context, values, limitedIfPassedOn))
  private passedOn: { readonly jobs: object; readonly indexesByTopic: ReadonlyMap<string, ReadonlySet<number>> } | undefined

  constructor(private readonly context: MirrorContext) {}

  /** Takes the partitions for which a fetch over this connection has just returned records. */
  async beforeAppend(connection: SourceConnection, partitions: ReadonlyArray<Partition>): Promise<void> {
    if (partitions.length === 0) return
    const indexesByTopic = await this.passedOnPartitions()
    const affected = partitions.filter(({ index, topic }) => indexesByTopic.get(topic.name)?.has(index))
    const limit = async ([name, ofTopic]: readonly [string, ReadonlyArray<Partition>]) => {
      const seals = await askSite(this.context, `/seals/${name}`, SiteSeals, connection)
      if (seals === undefined) throw new Error("the source does not tell yet whether it still copies its own source")
      // No target knows this name, so no target skips the later records.
      const historyId = randomInt(1e13, 1e14)
      await Promise.all(
        ofTopic.flatMap((partition) => {
          const endOffset = seals[partition.index] ?? null
          return endOffset === null ? [] : [this.limits.store(partition, { historyId, endOffset })]
        })
      )
    }
    await Promise.all(
      Array.from(
        groupBy(affected, ({ topic }) => topic.name),
        limit
      )
    )
  }

  /** For each topic, the partitions in which a job has such a position. */
  private async passedOnPartitions(): Promise<ReadonlyMap<string, ReadonlySet<number>>> {
    const { host, identity } = this.context
    const image = host.metadata.image()
    const jobs = image.definitions.setOf(sourceJobs.kind, identity.tenant)
    if (this.passedOn?.jobs === jobs) return this.passedOn.indexesByTopic
    const [indexesByTopic, steps] = [new Map<string, Set<number>>(), new Steps("kafka.mirror-fetchers")]
    for (const { name, value } of Definitions.each(image, sourceJobs, identity.tenant)) {
      if (steps.isDue()) await steps.pause()
      const [mirrorId, , topic] = name.split("/")
      if (mirrorId !== identity.id) continue
      value.positions.forEach(({ isPassedOn }, index) => {
        if (isPassedOn === true) indexesByTopic.set(topic, (indexesByTopic.get(topic) ?? new Set<number>()).add(index))
      })
    }
    this.passedOn = { jobs, indexesByTopic }
    return indexesByTopic
  }
}
