/**
 * The partitions of a copied topic that one shard group has, and the positions in the remote partitions that are copied to them.
 *
 * Invariant: a position is stored after its records and in their shard group. So a failover, a move, a backup and a recovery keep the two
 * together. Remote partition `r` belongs to the local partition `r` modulo the number of local partitions.
 */
import type { StreamPositions } from "@effectmq/messaging/bound/StreamPositions"
import type { JobPosition } from "@effectmq/schemas/metadata/SourceJob"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import type { PartitionHistory } from "@effectmq/storage/ports/PartitionHistory"
import type { Shard } from "@effectmq/storage/Shard"
import { ShardEngines } from "@effectmq/storage/ShardEngines"
import { openPartitionIn } from "@effectmq/storage/topics/TopicShard"
import * as Effect from "effect/Effect"
import type { CopyPosition, Destination } from "./core/copyPositions.js"
import { commonForks, divergenceOf, forksAfter } from "./core/forks.js"
import { type Outage, outageOf } from "../Connector.js"
import type { JobSettings } from "../jobs/Job.js"
import type { InboundHandover } from "../jobs/secondSite.js"

interface LocalPartition {
  readonly shard: Shard
  readonly history: PartitionHistory | undefined
}

/** `source` identifies the remote topic and group. `end` and `fork` describe the local partition when the position was stored. */
type Field = "source" | "next" | "last" | "checksum" | "end" | "fork"

export class CopyTarget {
  private constructor(
    readonly topic: Topic,
    private readonly localByIndex: ReadonlyMap<number, LocalPartition>,
    private readonly isShared: boolean,
    private readonly positions: StreamPositions,
    private readonly settings: JobSettings,
    private readonly handover: InboundHandover | undefined
  ) {}

  static open(
    topic: Topic,
    partitions: ReadonlyArray<number>,
    positions: StreamPositions,
    settings: JobSettings,
    handover?: InboundHandover
  ): Effect.Effect<CopyTarget, Outage, ShardEngines> {
    return Effect.gen(function* () {
      const engines = yield* ShardEngines
      const engine = yield* engines.engine(topic.engine)
      const localByIndex = new Map<number, LocalPartition>()
      for (const partition of partitions) {
        const shard = yield* openPartitionIn(engine, topic, partition)
        localByIndex.set(partition, { shard, history: engines.historyOf?.(topic.topicId, partition) })
      }
      return new CopyTarget(topic, localByIndex, engine.isShared === true, positions, settings, handover)
    }).pipe(Effect.mapError(outageOf))
  }

  has(remote: number): boolean {
    return this.localByIndex.has(remote % this.topic.partitions)
  }

  destinationOf(source: number, remote: number): Destination {
    const { createdAtMs, partitions, topicId } = this.topic
    const get = (field: Field) => this.get(remote, field)
    const forks = commonForks(this.localOf(remote).history?.forks() ?? [])
    const [next, last] = [get("source") === source ? get("next") : undefined, this.lastOf(remote)]
    const { revision = 0 } = this.settings
    const news = next === undefined ? forks.filter(({ version }) => version >= revision) : forksAfter(forks, get("fork"))
    return {
      log: `${createdAtMs}${topicId}/${remote % partitions}`,
      forkId: forks.at(-1)?.id ?? 0,
      stored: next === undefined ? undefined : { next, last },
      hasForked: news.length > 0,
      hasLostRecords: next !== undefined && divergenceOf(news) < (get("end") ?? 0),
      isShared: this.isShared,
      handoverId: this.handover?.id,
      takeover: this.takeoverOf(remote)
    }
  }

  /** The records before the position must have been stored. */
  save(source: number, remote: number, { last, next }: CopyPosition): Effect.Effect<void, Outage> {
    return Effect.gen({ self: this }, function* () {
      const { history, shard } = this.localOf(remote)
      const end = shard.committedOffset()
      if (history !== undefined) yield* Effect.mapError(history.expose(end), outageOf)
      const fork = commonForks(history?.forks() ?? []).at(-1)?.id
      const values = { source, next, last: last?.offset, checksum: last?.checksum, end, fork }
      for (const field of Object.keys(values) as ReadonlyArray<Field>) {
        this.positions.set(this.topic.topicId, shard.id.partition, values[field], this.keyOf(remote, field))
      }
    })
  }

  /** Ends the takeover from another site. The position must have been stored here and in the remote group. */
  confirmTakeover(remote: number): void {
    const { handover, positions, topic } = this
    if (handover !== undefined) positions.set(topic.topicId, remote % topic.partitions, handover.id, this.takeoverKeyOf(remote))
  }

  /** For the same connector at a second site. */
  *report(): Generator<readonly [remote: number, position: JobPosition]> {
    for (const local of this.localByIndex.keys()) {
      for (let remote = local; ; remote += this.topic.partitions) {
        const offset = this.get(remote, "next")
        if (offset === undefined) break
        yield [remote, { offset, last: this.lastOf(remote), logId: "0" }]
      }
    }
  }

  private takeoverOf(remote: number): Destination["takeover"] {
    const { handover, positions, topic } = this
    if (handover?.positions === undefined) return undefined
    const local = remote % topic.partitions
    const position = handover.positions.at(remote)
    return {
      isDone: positions.get(topic.topicId, local, this.takeoverKeyOf(remote)) === handover.id,
      position: position === undefined || position.isInitial === true ? undefined : { next: position.offset, last: position.last }
    }
  }

  private takeoverKeyOf(remote: number): string {
    return `site-${this.settings.inboundId}/${remote}`
  }

  private lastOf(remote: number): CopyPosition["last"] {
    const [offset, checksum] = [this.get(remote, "last"), this.get(remote, "checksum")]
    return offset === undefined || checksum === undefined ? undefined : { offset, checksum }
  }

  private get(remote: number, field: Field): number | undefined {
    return this.positions.get(this.topic.topicId, remote % this.topic.partitions, this.keyOf(remote, field))
  }

  private localOf(remote: number): LocalPartition {
    return this.localByIndex.get(remote % this.topic.partitions) as LocalPartition
  }

  private keyOf(remote: number, field: Field): string {
    return `${this.settings.run}/${remote}/${field}`
  }
}
