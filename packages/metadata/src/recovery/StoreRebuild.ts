/**
 * Fills the new Raft store of a member that has lost its old one, before the member takes any part in Raft.
 *
 * The old store may have voted and acknowledged entries. The new one begins with a snapshot whose last entry a majority has committed without this
 * node, in the leader's term. From then on the member is only a follower that is behind. docs/architecture/metadata.md has the argument.
 *
 * Invariants
 * - The store is marked before the cluster learns its id, and only the complete snapshot ends the mark. So a crash leads to another rebuild.
 * - The member casts no vote in the leader's term or in an earlier one.
 */
import { failWhenSilent } from "../time/failWhenSilent.js"
import assert from "node:assert"
import type { RaftStoreError, RaftStoreService, StoredRaft } from "@effectmq/raft/RaftStore"
import { MetadataUnavailable, type NodeIdTaken } from "@effectmq/schemas/metadata/MetadataError"
import * as Effect from "effect/Effect"
import * as Result from "effect/Result"
import * as Stream from "effect/Stream"
import type { MetadataPeer } from "../ClusterPeers.js"
import { rebuildStoreAt } from "./rebuildStoreAt.js"
import { install } from "./seed.js"
import { readContent } from "../replication/snapshots.js"

export interface StoreRebuildParts {
  readonly nodeId: number
  readonly store: RaftStoreService
  readonly keepsShards: boolean
}

const silenceMsMax = 20_000

const notYet = (message: string) => new MetadataUnavailable({ reason: "busy", message })

/** The mark is a vote for itself without a log. Raft never stores that, because a member without a log does not campaign. */
export const isBeingRebuilt = ({ entries, hardState, snapshot }: StoredRaft, nodeId: number): boolean =>
  snapshot === undefined && entries.length === 0 && hardState.votedFor === nodeId

export class StoreRebuild {
  /** What the store holds now. */
  stored: StoredRaft

  constructor(private readonly parts: StoreRebuildParts) {
    this.stored = parts.store.stored
  }

  /** One attempt. After `MetadataUnavailable` another one may succeed. */
  from(leader: MetadataPeer): Effect.Effect<void, MetadataUnavailable | NodeIdTaken | RaftStoreError> {
    return Effect.gen({ self: this }, function* () {
      const { keepsShards, nodeId, store } = this.parts
      const { storeId } = store.stored
      if (!isBeingRebuilt(this.stored, nodeId)) yield* this.abstainIn(1)
      const [position, ...rest] = yield* rebuildStoreAt(leader, { nodeId, storeId, keepsShards }).pipe(
        failWhenSilent(silenceMsMax, notYet("the leader does not answer")),
        Stream.runCollect,
        Effect.mapError((error) => (error._tag === "NodeIdTaken" ? error : notYet(error.message)))
      )
      const content = yield* readContent(rest.flatMap((item) => (item._tag === "Chunk" ? [item.data] : [])))
      if (position?._tag !== "Position" || Result.isFailure(content)) return yield* notYet("the leader's snapshot is incomplete")
      const { membership, term } = position
      assert(
        content.success.image.nodesById.get(String(nodeId))?.storeId === storeId,
        "the snapshot lacks the change of the store"
      )
      assert(term >= this.stored.hardState.term, "a leader has committed an entry after its term had ended")
      yield* this.abstainIn(term)
      this.stored = { ...this.stored, snapshot: yield* install(store, content.success, term, membership) }
      const { index } = content.success.point
      yield* Effect.logWarning(
        `this node had lost its Raft store, and has rebuilt it from the leader's metadata at entry ${index}`
      )
    })
  }

  private abstainIn(term: number): Effect.Effect<void, RaftStoreError> {
    const { nodeId, store } = this.parts
    assert(this.stored.snapshot === undefined && this.stored.entries.length === 0, "a store that has a log is not rebuilt")
    const hardState = { term, votedFor: nodeId, commitIndex: 0 }
    return Effect.map(store.persist({ hardState }), () => {
      this.stored = { ...this.stored, hardState }
    })
  }
}
