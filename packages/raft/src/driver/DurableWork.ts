/**
 * What a member's driver does with its store: writes that wait for space, snapshots that come in, chunks that go out.
 *
 * Invariants
 * - A write that found no space is tried again until there is some; whoever waits for it is told each time, and at the end (`NoSpace`).
 * - Anything else that the store cannot do is the failure of the effect, and the end of the member.
 */
import { backoffMs } from "@effectmq/runtime/clock/Backoff"
import type { RaftMessage } from "@effectmq/schemas/raft/RaftMessage"
import type { SnapshotMeta } from "@effectmq/schemas/raft/SnapshotMeta"
import { makePause } from "@effectmq/runtime/scheduler/Steps"
import * as Effect from "effect/Effect"
import * as Result from "effect/Result"
import type { ChunkRead, ReceivedChunk } from "../core/Ready.js"
import type { RaftStoreError, RaftStoreService, RaftWrite } from "../RaftStore.js"
import type { StateMachine } from "../StateMachine.js"
import type { RaftMeters } from "./RaftMeters.js"

const fullRetryMsMin = 50
const fullRetryMsMax = 2_000

export const isFull = (error: RaftStoreError): boolean => error.reason === "full"

export interface NoSpace {
  /** After every attempt that found none. */
  readonly before: (why: string) => void
  /** After the wait that follows; true ends the attempts. */
  readonly after: () => boolean
  /** There is some again. */
  readonly over: () => void
}

export const persist = (
  store: RaftStoreService,
  meters: RaftMeters,
  write: RaftWrite,
  noSpace: NoSpace
): Effect.Effect<void, RaftStoreError> =>
  Effect.gen(function* () {
    for (let retries = 0; ; retries++) {
      const startedMs = performance.now()
      const written = yield* Effect.result(Effect.uninterruptible(store.persist(write)))
      if (Result.isSuccess(written)) {
        meters.writes.value++
        meters.writeSeconds.observe((performance.now() - startedMs) / 1000)
        if (retries === 0) return
        noSpace.over()
        return yield* Effect.logInfo("the raft log has space again, resuming")
      }
      if (!isFull(written.failure)) return yield* written.failure
      meters.storeFull.value++
      if (retries === 0) {
        yield* Effect.logError(`the raft log is out of space, waiting: ${written.failure.message}`)
      }
      noSpace.before(written.failure.message)
      yield* Effect.sleep(backoffMs({ firstMs: fullRetryMsMin, maxMs: fullRetryMsMax }, retries))
      if (noSpace.after()) return
    }
  })

/** Stores chunks, and completes the snapshot where they are the last; false where there is no space: the leader sends them again. */
export const stage = (
  store: RaftStoreService,
  meters: RaftMeters,
  chunks: ReadonlyArray<ReceivedChunk>,
  install: SnapshotMeta | undefined
): Effect.Effect<boolean, RaftStoreError> => {
  const stageAll = Effect.gen(function* () {
    for (const { snapshot, chunk, data } of chunks) yield* store.stageSnapshotChunk(snapshot, chunk, data)
    if (install !== undefined) yield* store.completeSnapshot(install, "discard")
    return true
  })
  const noSpace = Effect.sync(() => {
    meters.storeFull.value++
    return false
  })
  return Effect.catchIf(Effect.uninterruptible(stageAll), isFull, () => noSpace)
}

/** The state as of a complete snapshot; fails with why it cannot be. */
export const restore = (
  store: RaftStoreService,
  stateMachine: StateMachine,
  snapshot: SnapshotMeta
): Effect.Effect<void, string | RaftStoreError> =>
  Effect.gen(function* () {
    const chunks: Array<Uint8Array> = []
    const pause = makePause("raft.durable-work")
    for (let chunk = 0; chunk < snapshot.chunks; chunk++) {
      if (chunk > 0) yield* pause
      chunks.push(yield* store.readSnapshotChunk(snapshot.index, chunk))
    }
    yield* Effect.mapError(
      stateMachine.restore(snapshot.index, chunks),
      (failure) => `the snapshot at ${snapshot.index} cannot be used: ${failure.message}`
    )
  })

export const chunkMessage = (
  store: RaftStoreService,
  from: number,
  { to, term, snapshot, chunk }: ChunkRead
): Effect.Effect<RaftMessage, RaftStoreError> =>
  Effect.map(store.readSnapshotChunk(snapshot.index, chunk), (data) => ({
    _tag: "SnapshotRequest",
    from,
    to,
    term,
    snapshot,
    chunk,
    data
  }))
