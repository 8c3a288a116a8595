/**
 * The history of a partition's log, as all rules and connectors of a shard group see it: the life of the log, and the forks within it.
 *
 * A log that has lost its end forks, which `PartitionHistory` records. A log in memory begins a new life when a restart or a failover empties it.
 * A drain or a reassignment copies the log, which keeps its identity.
 *
 * Beside the readers' positions stand the id of the life and an anchor: the end of the log and the checksum of the batch there. A log
 * that has the anchored batch is the same log. Any other gets a new id and is read from its start. That is exact also where retention took
 * the batch, because no reader has been given a record beyond the anchor.
 *
 * Compaction rewrites or removes the anchored batch and leaves older ones. So the id is also kept in a shard of the engine `memory`, the
 * witness, which is copied and emptied together with the log. A compacted log is the same while the witness has its id.
 */
import { randomInt } from "node:crypto"
import type { StreamPositions } from "@effectmq/messaging/bound/StreamPositions"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import { batchLayout } from "@effectmq/schemas/record/RecordBatch"
import type { Fork, Opening } from "@effectmq/schemas/state/PartitionForks"
import type { PartitionHistory } from "@effectmq/storage/ports/PartitionHistory"
import { compacts, type Shard } from "@effectmq/storage/Shard"
import * as Effect from "effect/Effect"
import { commonForks } from "./core/forks.js"
import { type Outage, outageOf } from "../Connector.js"

/** The key of a life's id, among the positions and in the witness. */
export const lifeKey = "life"

const keys = { id: lifeKey, offset: "life/offset", checksum: "life/checksum" }

interface Anchor {
  readonly offset: number
  readonly checksum: number
}

/** undefined where no batch ends there. */
const anchorAt = (shard: Shard, offset: number): Effect.Effect<Anchor | undefined, Outage> =>
  offset <= shard.startOffset() || offset > shard.committedOffset()
    ? Effect.succeed(undefined)
    : shard.read(offset - 1, { bytesMax: 1 }).pipe(
        Effect.map(
          ({ batches: [batch] }) =>
            batch && { offset, checksum: new DataView(batch.buffer, batch.byteOffset).getUint32(batchLayout.crc) }
        ),
        Effect.catch((error) => ("offset" in error ? Effect.succeed(undefined) : Effect.fail(outageOf(error))))
      )

/** Of a log that was never in memory. Another installation gives the same topic ids, but not the same time. */
export const firstLifeOf = ({ createdAtMs }: Topic): number => createdAtMs

const noForks: ReadonlyArray<Fork> = []

const runsMax = 1000

const idsAtOpening = new WeakMap<PartitionHistory, number>()

/** The history that mirrors copy. It is undefined once this owner has forked, because a mirror asks each owner only once. */
export const historyIdOf = (history: PartitionHistory | undefined): number | undefined => {
  if (history === undefined) return undefined
  const id = commonForks(history.forks()).at(-1)?.id ?? 0
  if (!idsAtOpening.has(history)) idsAtOpening.set(history, id)
  return idsAtOpening.get(history) === id ? id : undefined
}

export class LogLife {
  /** The highest offset that this owner has let a sink name without a checksum. */
  namedUntil = 0
  private anchor: Anchor | undefined = undefined
  /** The highest position that this owner has let each run store in its target. */
  private readonly givenOutByRun = new Map<string, number>()

  private constructor(
    readonly id: number,
    private readonly shard: Shard,
    private readonly topic: () => Topic,
    private readonly positions: StreamPositions,
    private readonly witness: StreamPositions | undefined,
    private readonly history: PartitionHistory | undefined
  ) {
    // The first call notes the id, before a reader can fork.
    historyIdOf(history)
  }

  /** Once for each shard, before any of it is read. `witness`: of a log in memory. */
  static open(
    shard: Shard,
    topic: () => Topic,
    positions: StreamPositions,
    witness?: StreamPositions,
    history?: PartitionHistory
  ): Effect.Effect<LogLife, Outage> {
    return Effect.gen(function* () {
      const stored = (key: string) => positions.get(topic().topicId, shard.id.partition, key)
      const offset = stored(keys.offset)
      const anchor = offset === undefined ? undefined : yield* anchorAt(shard, offset)
      const isAnchored = offset === undefined ? topic().engine !== "memory" : anchor?.checksum === stored(keys.checksum)
      const witnessed = witness?.get(topic().topicId, shard.id.partition, keys.id)
      // A replica drops a copy that broke off. Still, a log that ends before the anchor is not the same.
      const isWhole = shard.committedOffset() >= (offset ?? 0)
      const isWitnessed = compacts(topic().cleanup) && isWhole && witnessed === (stored(keys.id) ?? firstLifeOf(topic()))
      const id = isAnchored || isWitnessed ? (stored(keys.id) ?? firstLifeOf(topic())) : randomInt(2 ** 47, 2 ** 48)
      const life = new LogLife(id, shard, topic, positions, witness, history)
      yield* life.observe()
      life.save()
      return life
    })
  }

  forks(): ReadonlyArray<Fork> {
    return this.history?.forks() ?? noForks
  }

  get historyId(): number | undefined {
    return historyIdOf(this.history)
  }

  /** No former owner has seen later offsets. It is infinite for a shared store, which a rollback of a data directory does not affect. */
  get openedAt(): number {
    return this.history?.openedAt ?? this.shard.committedOffset()
  }

  /** See `PartitionHistory`. */
  openings(): ReadonlyArray<Opening> {
    return this.history?.openings() ?? []
  }

  /** See `PartitionHistory`. */
  recordOpenings(): Effect.Effect<void> {
    return this.history?.recordOpenings() ?? Effect.void
  }

  /** Must succeed before an offset up to `until` is sent or stored. */
  expose(until: number): Effect.Effect<void, Outage> {
    return this.history === undefined ? Effect.void : Effect.mapError(this.history.expose(until), outageOf)
  }

  giveOut(run: string, position: number): void {
    const { givenOutByRun } = this
    givenOutByRun.set(run, Math.max(position, givenOutByRun.get(run) ?? 0))
    const [oldest] = givenOutByRun.keys()
    if (givenOutByRun.size > runsMax) givenOutByRun.delete(oldest)
  }

  /** The last position of another run counts too, because a connector that is created again can continue the same target. */
  hasGivenOut(run: string, position: number): boolean {
    return position <= (this.givenOutByRun.get(run) ?? 0) || [...this.givenOutByRun.values()].includes(position)
  }

  /** Forks if no former owner of this log can have stored the position, and says whether it did. */
  forkIfUnreached(position: number): Effect.Effect<boolean, Outage> {
    const { history } = this
    if (history === undefined || position <= history.openedAt) return Effect.succeed(false)
    return Effect.as(Effect.mapError(history.fork(), outageOf), true)
  }

  /** Returns a private fork at that offset of a branch, other than those in `usedIds`. Undefined: this log cannot fork. */
  forkPrivately(
    offset: number,
    branchId: number | undefined,
    usedIds: ReadonlySet<number>
  ): Effect.Effect<Fork | undefined, Outage> {
    const within = branchId ?? 0
    const known = this.forks().find((fork) => fork.within === within && fork.offset === offset && !usedIds.has(fork.id))
    if (known !== undefined) return Effect.succeed(known)
    // With the id of its opening, the fork is the same in each copy of this log that finds the divergence.
    const id = this.openings().find((opening) => opening.offset === offset)?.id
    return Effect.mapError(this.history?.forkPrivately(offset, within, id) ?? Effect.succeed(undefined), outageOf)
  }

  /** Moves the anchor to the end of the log. It also follows a batch that compaction has rewritten. */
  observe(): Effect.Effect<void, Outage> {
    return Effect.suspend(() => {
      const { shard } = this
      const now = this.topic().engine === "memory" ? anchorAt(shard, shard.committedOffset()) : Effect.succeed(undefined)
      return Effect.map(now, (anchor) => {
        if (anchor === undefined || anchor.offset >= (this.anchor?.offset ?? 0)) this.anchor = anchor
      })
    })
  }

  save(): void {
    const { anchor, id, positions, shard } = this
    const topic = this.topic()
    const set = (key: string, value: number | undefined) => positions.set(topic.topicId, shard.id.partition, value, key)
    set(keys.id, id === firstLifeOf(topic) ? undefined : id)
    set(keys.offset, anchor?.offset)
    set(keys.checksum, anchor?.checksum)
    this.witness?.set(topic.topicId, shard.id.partition, id, keys.id)
  }
}
