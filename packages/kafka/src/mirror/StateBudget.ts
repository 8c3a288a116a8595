/**
 * Reserves room in the metadata for the state of mirrored topics. The state is largest when its partitions are sealed, and a failover must
 * not fail for lack of room. So a topic is counted at its largest size from the moment at which the mirror creates, adopts or extends it.
 */
import { type ConfiguredLimits, limitInForce, settingByLimit } from "@effectmq/metadata/core/ConfiguredLimits"
import type { Image } from "@effectmq/metadata/core/image/Image"
import { limits } from "@effectmq/metadata/core/limits"
import { quotaInForce } from "@effectmq/metadata/core/deciders/quotaInForce"
import { mirrorStateOf } from "@effectmq/metadata/core/image/MirroredTopics"
import { mirroredTopics } from "@effectmq/schemas/metadata/ClusterMirror"
import type { Topic } from "@effectmq/schemas/metadata/Topic"

/** This covers the topic's name, the ids and the reason for a stop. */
const topicLength = 1024
/** This covers a partition's entries in all arrays of the state, with the largest offsets. */
const partitionLengthMax = 240

/** The characters that the state of a topic may need as JSON. */
export const reservedLengthOf = ({ partitions }: Pick<Topic, "partitions">): number =>
  topicLength + partitions * partitionLengthMax

export class StateBudget {
  private countedIn: Image | undefined
  private readonly lengthsByName = new Map<string, number>()
  private totalLength = 0

  constructor(
    private readonly metadata: { image(): Image },
    private readonly tenantTopics: { list(): Iterable<Topic> },
    private readonly configured?: ConfiguredLimits
  ) {}

  /** Throws unless the topic can be mirrored with this many partitions. The reservation counts until the metadata change. */
  reserve(name: string, sourcePartitions: number, localPartitions = 0): void {
    const partitions = Math.max(sourcePartitions, localPartitions)
    const partitionsMax = limits.partitionsPerMirroredTopicMax
    const where = localPartitions > sourcePartitions ? "here" : "in the source"
    if (partitions > partitionsMax)
      throw new Error(`it has ${partitions} partitions ${where}, and a mirrored topic can have at most ${partitionsMax}`)
    this.count()
    const length = reservedLengthOf({ partitions })
    const growth = length - (this.lengthsByName.get(name) ?? 0)
    if (growth <= 0) return
    const { lengthMax, setting } = this.room()
    if (this.totalLength + growth > lengthMax)
      throw new Error(`the tenant has reached its limit of mirrored topics and partitions: delete some, or raise ${setting}`)
    this.lengthsByName.set(name, length)
    this.totalLength += growth
  }

  /** The states leave a quarter of the tenant's characters, which are half of the cluster's, to its other definitions. */
  private room(): { readonly lengthMax: number; readonly setting: string } {
    const { lengthMax } = quotaInForce(mirroredTopics, this.configured)
    const shareMax = (limitInForce("definitionsLengthMax", this.configured) / 2) * 0.75
    return lengthMax <= shareMax
      ? { lengthMax, setting: settingByLimit.mirroredTopicsMax }
      : { lengthMax: shareMax, setting: settingByLimit.definitionsLengthMax }
  }

  /** Promoted topics count too, because they keep their state. */
  private count(): void {
    const image = this.metadata.image()
    if (image === this.countedIn) return
    this.countedIn = image
    this.lengthsByName.clear()
    this.totalLength = 0
    for (const topic of this.tenantTopics.list()) {
      if (mirrorStateOf(image, topic) === undefined) continue
      this.lengthsByName.set(topic.name, reservedLengthOf(topic))
      this.totalLength += reservedLengthOf(topic)
    }
  }
}
