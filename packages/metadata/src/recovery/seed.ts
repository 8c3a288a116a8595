/**
 * Makes an image the beginning of a Raft group: the first snapshot of a store in which nothing is yet. Members that are seeded with
 * the same image and the same list begin alike.
 *
 * Until the snapshot is complete the store counts as one in which nothing is: a crash before that is as if nothing had been done.
 */
import { firstMembership } from "@effectmq/raft/core/MembershipChange"
import type { RaftStoreError, RaftStoreService, StoredRaft } from "@effectmq/raft/RaftStore"
import type { Member, Membership } from "@effectmq/schemas/raft/Membership"
import type { SnapshotMeta } from "@effectmq/schemas/raft/SnapshotMeta"
import * as Effect from "effect/Effect"
import type { Image } from "../core/image/Image.js"
import type { SnapshotContent } from "../core/log/SnapshotFormat.js"
import { writeContent } from "../replication/snapshots.js"

const seedIndex = 1
const seedTerm = 1
const chunkBytesMax = 512 * 1024

/** Nothing but, perhaps, a seed that was not completed, or the mark of a rebuild that the leader has refused. */
export const isSeedable = ({ hardState, snapshot, entries }: StoredRaft): boolean =>
  snapshot === undefined && entries.length === 0 && hardState.term <= seedTerm

/** Replaces the store's log by a snapshot of the content, in one atomic step. The store's term must be at least `term`. */
export const install = (
  store: RaftStoreService,
  content: SnapshotContent,
  term: number,
  membership: Membership
): Effect.Effect<SnapshotMeta, RaftStoreError> =>
  Effect.gen(function* () {
    const chunks = yield* writeContent(content, chunkBytesMax)
    const bytes = chunks.reduce((sum, chunk) => sum + chunk.length, 0)
    const snapshot: SnapshotMeta = { index: content.point.index, term, membership, chunks: chunks.length, bytes }
    for (const [at, chunk] of chunks.entries()) yield* store.stageSnapshotChunk(snapshot, at, chunk)
    yield* store.completeSnapshot(snapshot, "discard")
    return snapshot
  })

export const seed = (
  store: RaftStoreService,
  image: Image,
  /** With which the chain begins. */
  hash: Uint8Array,
  members: ReadonlyArray<Member>
): Effect.Effect<SnapshotMeta, RaftStoreError> =>
  Effect.andThen(
    store.persist({ hardState: { term: seedTerm, votedFor: 0, commitIndex: 0 } }),
    install(store, { image, point: { index: seedIndex, hash } }, seedTerm, firstMembership(members))
  )
