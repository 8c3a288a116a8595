/**
 * Connects one share partition with its node and its group's coordinator. It is a class because a session can have 100,000 partitions, and
 * an object of closures would take ten times the memory.
 */
import { randomBytes } from "node:crypto"
import type { LoadedShare, LoadShareCall, StoredShare, StoreShareCall } from "@effectmq/schemas/rpc/ShareRpcs"
import * as Effect from "effect/Effect"
import type { Fiber } from "effect/Fiber"
import type { Partition } from "../topics/Partition.js"
import type { ShareSettings } from "../groups/groupConfigs.js"
import type { ShareCallQueue } from "./ShareCallQueue.js"
import type { ShareHost } from "./SharePartition.js"

/** What all share partitions of a node have in common. */
export interface ShareNode {
  settings(tenant: string, groupId: string): ShareSettings
  load(call: LoadShareCall): Effect.Effect<LoadedShare>
  store(call: StoreShareCall): Effect.Effect<StoredShare>
  run(effect: Effect.Effect<unknown>): Fiber<unknown>
  expireSoon(expire: () => void): void
  countUnsettled(tenant: string, more: number, own: number): number
  readonly dropped: { value: number }
  forget(partition: Partition, groupId: string): void
}

export class NodeShareHost implements ShareHost {
  private readonly token = randomBytes(9).toString("base64")
  private readonly tenant: string
  private readonly topic: string
  private readonly topicId: number
  private sequence = 0
  private isWarned = false
  private isForgotten = false

  constructor(
    private readonly node: ShareNode,
    private readonly partition: Partition,
    private readonly groupId: string,
    /** It keeps this queue even if the group moves, so that its calls stay in order. */
    private readonly queue: ShareCallQueue
  ) {
    this.tenant = partition.topic.tenant
    this.topic = partition.topic.name
    this.topicId = partition.topic.topicId
  }

  settings(): ShareSettings {
    return this.node.settings(this.tenant, this.groupId)
  }

  load(call: Pick<LoadShareCall, "firstOffset">): Effect.Effect<LoadedShare> {
    return this.node.load({ ...this.nextCall(), ...call })
  }

  store(call: Pick<StoreShareCall, "state">): Effect.Effect<StoredShare> {
    return this.node.store({ ...this.nextCall(), ...call })
  }

  run(effect: Effect.Effect<unknown>): void {
    this.queue.add(this.tenant, this.groupId, (ended) => this.node.run(effect).addObserver(ended))
  }

  expireSoon(expire: () => void): void {
    this.node.expireSoon(expire)
  }

  count(more: number, own: number): number {
    return this.node.countUnsettled(this.tenant, more, own)
  }

  dropped(count: number): void {
    const { groupId, node, partition, tenant, topic } = this
    node.dropped.value += count
    if (this.isWarned) return
    this.isWarned = true
    const line = Effect.logWarning("a share group gives up records at its delivery limit")
    node.run(Effect.annotateLogs(line, { tenant, groupId, topic, partition: partition.index }))
  }

  forget(): void {
    // After the first call, the node's entry may be that of a successor.
    if (!this.isForgotten) this.node.forget(this.partition, this.groupId)
    this.isForgotten = true
  }

  private nextCall() {
    const { groupId, partition, tenant, token, topic, topicId } = this
    const { index, leaderEpoch } = partition
    return { tenant, groupId, topic, topicId, partition: index, leaderEpoch, token, sequence: ++this.sequence }
  }
}
