/**
 * Records the state of the shards at one moment, so that a catalog can be encoded in steps while the shards change. A new snapshot copies
 * only the list of shards. A shard's state is copied just before its first change, and an unchanged shard is read when its turn comes.
 *
 * Invariants
 * - `FileShard.beforeChange` precedes every change of a shard's start, its stored offset, its list of segments or its growing segment.
 * - A sealed segment never changes, and only the last segment of a shard can be unsealed.
 * - A shard that is created later has a number from `nextShardNumber` on.
 */
import assert from "node:assert"
import type { CatalogShard } from "./Catalog.js"
import type { FileShard } from "../FileShard.js"
import { Segment } from "../segments/Segment.js"

export interface SnapshotSource {
  readonly shardsByNumber: ReadonlyMap<number, FileShard>
  readonly nextShardNumber: number
  /** The snapshots that are notified before a shard changes. */
  readonly snapshots: Set<ShardsSnapshot>
}

export interface SnapshotSegment {
  readonly segment: Segment
  readonly sizeBytes: number
  readonly indexBytes: number
  readonly startOffset: number
}

interface ShardState extends CatalogShard {
  /** The shard's own growing segment, of which `segments` has a copy. */
  readonly growing: Segment | undefined
}

const copyOf = (growing: Segment): Segment => {
  const segment = new Segment(growing.shardNumber, growing.baseOffset, growing.generation, growing.openedAtMs)
  segment.clean = growing.clean
  segment.endOffset = growing.endOffset
  segment.sizeBytes = growing.sizeBytes
  segment.indexBytes = growing.indexBytes
  segment.maxTimestampMs = growing.maxTimestampMs
  return segment
}

const currentStateOf = (shard: FileShard): ShardState => {
  const segments = shard.segments.slice()
  const last = segments.at(-1)
  const growing = last?.sealed === false ? last : undefined
  if (growing !== undefined) segments[segments.length - 1] = copyOf(growing)
  return { number: shard.number, name: shard.name, startOffset: shard.start, storedOffset: shard.stored, segments, growing }
}

export class ShardsSnapshot implements Iterable<CatalogShard> {
  readonly #source: SnapshotSource
  readonly #shards: ReadonlyArray<FileShard>
  readonly #nextShardNumber: number
  readonly #preservedByNumber = new Map<number, ShardState>()

  /** The caller must release the snapshot. */
  constructor(source: SnapshotSource) {
    this.#source = source
    this.#shards = [...source.shardsByNumber.values()]
    this.#nextShardNumber = source.nextShardNumber
    source.snapshots.add(this)
  }

  /** Stops following the shards. The snapshot cannot be read afterwards. */
  release(): void {
    this.#source.snapshots.delete(this)
  }

  /** Keeps the state of a shard that is about to change. */
  preserve(shard: FileShard): void {
    if (shard.removed || shard.number >= this.#nextShardNumber || this.#preservedByNumber.has(shard.number)) return
    this.#preservedByNumber.set(shard.number, currentStateOf(shard))
  }

  /** Returns undefined if the shard did not exist at the moment of the snapshot. */
  storedOffsetOf(number: number): number | undefined {
    this.#assertFollowing()
    if (number >= this.#nextShardNumber) return undefined
    return this.#preservedByNumber.get(number)?.storedOffset ?? this.#source.shardsByNumber.get(number)?.stored
  }

  /** The segments themselves rather than copies, with their sizes and their shard's start as they were. */
  *segments(): Generator<SnapshotSegment> {
    for (const { growing, segments, startOffset } of this) {
      for (const segment of segments) {
        const { indexBytes, sealed, sizeBytes } = segment
        yield { segment: sealed ? segment : (growing ?? segment), sizeBytes, indexBytes, startOffset }
      }
    }
  }

  /** The yielded states do not change, so the caller may keep them across a pause. */
  *[Symbol.iterator](): Iterator<ShardState> {
    for (const shard of this.#shards) {
      this.#assertFollowing()
      yield this.#preservedByNumber.get(shard.number) ?? currentStateOf(shard)
    }
  }

  #assertFollowing(): void {
    assert(this.#source.snapshots.has(this), "a snapshot of the shards was read after its release")
  }
}
