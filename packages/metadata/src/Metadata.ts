/**
 * The port through which a node reads the cluster's metadata. The image is in memory: reading it never waits and never fails.
 * Adapters: those of `MetadataStore` and `ObserverMetadata`.
 */
import type { MetadataUnavailable } from "@effectmq/schemas/metadata/MetadataError"
import type { HealthReport } from "@effectmq/schemas/rpc/MetadataRpcs"
import * as Context from "effect/Context"
import type * as Effect from "effect/Effect"
import type * as Stream from "effect/Stream"
import type { Delta } from "./core/image/Delta.js"
import type { Image } from "./core/image/Image.js"

/** Measures the writes of this node's shard groups. */
export interface CommitMeter {
  read(): Pick<HealthReport, "commitMs" | "slowest" | "storeMs">
  /** Commits an empty entry, so that an idle node has a figure too. */
  sample(): void
}

/** The measurements that this node's heartbeats carry to the leader. */
export interface NodeHealthService {
  commitMeter: CommitMeter | undefined
  /** Whether large frames reach less than half of these nodes, counting this one. Only the nodes that are being probed count. */
  isCutOffFrom(nodeIds: ReadonlyArray<number>): boolean
}

export interface MetadataService {
  /** The newest image of this node: committed, and so never taken back. Other nodes may have a newer one. */
  image(): Image
  /**
   * The image once it shows every change that was answered anywhere before the call: a linearizable read. Bounded in time; fails
   * where no majority of the cluster can be asked.
   */
  readonly sync: Effect.Effect<Image, MetadataUnavailable>
  /** True while this node hears from nobody who knows better: what `image()` shows may be old by any time. */
  isStale(): boolean
  /** For how long `isStale` has been true, at most since the process started; 0 while it is false. */
  staleMs(): number
  /** True if the leader has accepted no recent heartbeat of this node, so that it may have fenced the node and moved its shard groups. */
  mayBeFenced(): boolean
  /** Absent if the adapter sends no heartbeats. */
  readonly health?: NodeHealthService
  /**
   * What keeps this node from its part in the metadata, as the rest of a sentence about the node: damage, which ends with a new start of a
   * mended node, or a full disk, which ends with space. undefined while all is well.
   */
  fault(): string | undefined
  /** Whether the fault is that an operator has removed this node while it was running. */
  isRemoved(): boolean
  /**
   * Begins with the difference from the empty image to the current one and goes on from there, so that a fold over it is
   * enough. A reader that is slow gets fewer, larger deltas: none is lost and nothing piles up.
   */
  readonly changes: Stream.Stream<Delta>
  /** Called inside the change, after `image()` shows it; must be quick and not throw. Returns how to stop that. */
  onChange(listener: (delta: Delta) => void): () => void
}

export class Metadata extends Context.Service<Metadata, MetadataService>()("@effectmq/metadata/Metadata") {}

/** An election takes less. */
const electionMsMax = 2_000

/** For how long the node has been without a quorum; undefined while it has one, and during the time that an election takes. */
export const msWithoutQuorum = (metadata: Pick<MetadataService, "staleMs">): number | undefined => {
  const staleMs = metadata.staleMs()
  return staleMs >= electionMsMax ? staleMs : undefined
}
