/**
 * Answers the question "does this node still own the shard group?", for all protocols. A former owner cannot commit a write, but it does not
 * know that it has a successor while it is cut off or just after a pause. Whatever it reads from its own state may then be outdated.
 */
import { awaitCallback } from "@effectmq/runtime/scheduler/awaitCallback"
import type { StorageError } from "@effectmq/storage/StorageError"
import * as Effect from "effect/Effect"
import { type Timers, WaitingReads } from "./WaitingReads.js"

/** Called without an error if the node is the owner, and otherwise with the reason `not-owner`. */
export type Confirmed = (error: StorageError | undefined) => void

export interface OwnershipWaiter {
  wake(): void
}

export interface Ownership {
  /**
   * Succeeds only by a proof that began after the call, so the group's state here includes every write that was acknowledged before the call.
   * It depends on no clock, and writes nothing. Concurrent callers share proofs. A node without a cluster calls `done` synchronously.
   */
  confirm(done: Confirmed): void
  /**
   * As `confirm`, and the node's metadata are also brought up to date. A partition in a shared store needs this proof, because the metadata
   * leader can give it to another group without asking the replicas.
   */
  confirmByMetadata(done: Confirmed): void
  /** Whether the node is cut off or was just paused. Otherwise it is very unlikely to have a successor, which makes this a lease. */
  isInDoubt(): boolean
  /** Whether the node has heard no leader for longer than it needs to step down. */
  isLongCutOff?(): boolean
  /**
   * Whether the group may deliver messages now: the node is not in doubt, or a proof has just succeeded. If the result is false, the waiter
   * is woken when it should ask again.
   */
  allows(waiter: OwnershipWaiter): boolean
  /**
   * Whether the node has read the metadata from the leader since it was last in doubt, and would therefore know if it had been fenced.
   * While its heartbeats go unanswered, it also needs a recent proof. If the result is false, the waiter is woken when it should ask again.
   * The caller must also ask again periodically.
   */
  hasCaughtUp(waiter: OwnershipWaiter): boolean
}

/** The ownership of a node without a cluster, which cannot have a successor. */
export const soleOwnership: Ownership = {
  confirm: (done) => done(undefined),
  confirmByMetadata: (done) => done(undefined),
  isInDoubt: () => false,
  allows: () => true,
  hasCaughtUp: () => true
}

/**
 * What every request that reads a group's state declares about its answer.
 *
 * - `confirmed`: the client acts on the answer, as on an offset. Ownership is confirmed before the state is read.
 * - `written`: a successful answer follows a commit, which proves ownership. A refusal does not, so the request is also treated as `leased`.
 * - `leased`: the request is frequent, and an outdated answer loses nothing. Ownership is confirmed only while the node is in doubt.
 * - `outdated`: the answer may be outdated.
 */
export type Consistency = "confirmed" | "written" | "leased" | "outdated"

export const needsProof = (ownership: Ownership, consistency: Consistency): boolean =>
  ownership !== soleOwnership && (consistency === "confirmed" || (consistency !== "outdated" && ownership.isInDoubt()))

/** Calls back once ownership is confirmed, which on a single node is at once. */
export type WhenOwned = (callback: () => void) => void

/**
 * For answers that have no retriable error. They wait while the proof fails, but no longer than a node that is cut off needs to step down.
 * The timers of `time` must end with the shard group. The callback is then never called, and the client is disconnected.
 */
export const untilConfirmed = (ownership: Ownership, time: Timers): WhenOwned => {
  const reads = new WaitingReads(ownership, time)
  return (callback) => reads.add(callback)
}

/** Waits for the proof that an answer of this consistency needs. `isShared`: the answer is about a partition in a shared store. */
export const requireOwnership = (
  ownership: Ownership,
  consistency: Consistency,
  { isShared = false }: { readonly isShared?: boolean | undefined } = {}
): Effect.Effect<void, StorageError> =>
  awaitCallback((resume) => {
    const done: Confirmed = (error) => resume(error === undefined ? Effect.void : Effect.fail(error))
    if (!needsProof(ownership, consistency)) done(undefined)
    else if (isShared) ownership.confirmByMetadata(done)
    else ownership.confirm(done)
  })
