/**
 * The open shards of one shard group that hold messages, by tenant: partitions of topics, queues, and the log of MQTT sessions. Their sizes
 * count against the tenant's quota of stored bytes.
 */
import { topicWithId } from "@effectmq/metadata/core/image/Image"
import { has, isInternalTopic } from "@effectmq/metadata/core/placement/Placement"
import type { MetadataService } from "@effectmq/metadata/Metadata"
import { holdsBrokerState, logTopic } from "@effectmq/schemas/ReservedTopics"
import type { ShardId } from "@effectmq/schemas/ShardId"
import type { Shard } from "@effectmq/storage/Shard"
import { liveBytesOf } from "@effectmq/storage/shards/liveBytes"

interface OpenShard {
  readonly id: ShardId
  /** undefined if the shard belongs to no topic of the metadata. */
  readonly topicId: number | undefined
  /** A shard that its engine has closed must not be kept alive here. */
  readonly shard: WeakRef<Shard>
}

const keyOf = ({ partition, topic }: ShardId): string => `${partition}/${topic}`

export class MessageShards {
  private readonly byTenant = new Map<string, Map<string, OpenShard>>()

  constructor(
    private readonly metadata: Pick<MetadataService, "image">,
    private readonly groupId: number
  ) {}

  opened(id: ShardId, topicId: number | undefined, shard: Shard): void {
    if (id.topic !== logTopic && (holdsBrokerState(id.topic) || isInternalTopic(id.topic))) return
    const shards = this.byTenant.getOrInsertComputed(id.tenant, () => new Map())
    const key = keyOf(id)
    const known = shards.get(key)
    if (known?.shard.deref() !== shard) shards.set(key, { id, topicId, shard: new WeakRef(shard) })
    else if (topicId !== undefined && topicId !== known.topicId) shards.set(key, { ...known, topicId })
  }

  removed(id: ShardId): void {
    const shards = this.byTenant.get(id.tenant)
    shards?.delete(keyOf(id))
    if (shards?.size === 0) this.byTenant.delete(id.tenant)
  }

  forgetTenant(tenant: string): void {
    this.byTenant.delete(tenant)
  }

  *sizesOf(tenant: string): Generator<number> {
    for (const { id, shard: reference, topicId } of this.byTenant.get(tenant)?.values() ?? []) {
      const image = this.metadata.image()
      const shard = reference.deref()
      const topic = topicId === undefined ? undefined : topicWithId(image, tenant, id.topic, topicId)
      if (shard === undefined || (topicId !== undefined && topic === undefined)) this.removed(id)
      else yield topic === undefined || has(image, this.groupId, topic, id.partition) ? liveBytesOf(shard) : 0
    }
  }
}
