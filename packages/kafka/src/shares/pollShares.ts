/**
 * Acquires records for a share session, and waits while there are none.
 */
import { LargeSet } from "@effectmq/messaging/collections/LargeSet"
import { systemTime } from "@effectmq/runtime/clock/Time"
import { awaitCallback } from "@effectmq/runtime/scheduler/awaitCallback"
import type { ShareRefusal } from "@effectmq/schemas/rpc/ShareRpcs"
import { visitInSteps } from "@effectmq/runtime/scheduler/inSteps"
import * as Effect from "effect/Effect"
import type { Call } from "../requests/Api.js"
import { ErrorCode } from "../codec/ErrorCode.js"
import { storageErrorCode } from "../topics/storageErrorCode.js"
import { failed, type Outcome } from "../admin/Administration.js"
import type { ShareSettings } from "../groups/groupConfigs.js"
import { limits } from "../limits.js"
import { charge } from "../requests/turns.js"
import type { AnswerMemory } from "./AnswerMemory.js"
import { Acquired, type SharePartition } from "./SharePartition.js"
import type { SharePlace, ShareSession } from "./ShareSession.js"

export interface Poll {
  readonly recordsMax: number
  readonly isExact: boolean
  readonly bytesMax: number
  readonly waitMs: number
  /** The caller gives it back once the answer is complete. */
  readonly memory: AnswerMemory
}

export interface Polled {
  readonly place: SharePlace
  readonly result: Acquired | Outcome
}

/** With codes after which clients try again. */
const refusals = {
  fenced: failed(ErrorCode.notLeaderOrFollower, "a newer leader of the partition has the group's state"),
  noGroup: failed(ErrorCode.unknownTopicOrPartition, "there is no such share group"),
  noRoom: failed(ErrorCode.kafkaStorageError, "the group has no room for the state of another partition"),
  unavailable: failed(ErrorCode.kafkaStorageError, "the group's state cannot be read now")
}

/** An answer takes at most this share of the free memory budget. */
const freeMemoryShare = 1 / 8

/** Loads the state of these partitions, so that their writes share batches. Refusals are added to `polled`. */
const loadTogether = Effect.fnUntraced(function* (
  session: ShareSession,
  places: ReadonlyArray<readonly [key: string, place: SharePlace]>,
  polled: Map<string, Polled>,
  settings: ShareSettings,
  call: Call
) {
  const loads: Array<{ key: string; place: SharePlace; loaded: Effect.Effect<ShareRefusal | undefined> }> = []
  for (const [key, place] of places) {
    if (polled.has(key)) continue
    yield* charge(call)
    const share = yield* session.open(place, call)
    if (typeof share !== "number" && share.needsLoad) loads.push({ key, place, loaded: share.beginLoad(settings) })
  }
  for (const { key, loaded, place } of loads) {
    const refusal = yield* loaded
    if (refusal !== undefined) polled.set(key, { place, result: refusals[refusal] })
  }
})

/** By the key of their place. A partition without records or error is left out. */
export const pollShares = (session: ShareSession, poll: Poll, settings: ShareSettings, call: Call) =>
  Effect.suspend(() => {
    const { memory } = call.session.budget
    const polled = new Map<string, Polled>()
    const watched = new LargeSet<SharePartition>()
    const deadlineMs = performance.now() + poll.waitMs
    let hasChanged = false
    let wake = () => {}
    const watcher = {
      changed: () => {
        hasChanged = true
        wake()
      }
    }

    /** True: the answer is due. */
    const pass = Effect.gen(function* () {
      let { recordsMax } = poll
      let bytesMax = Math.min(poll.bytesMax, Math.floor(memory.freeBytes * freeMemoryShare))
      let answerBytes = 0
      let isDue = false
      hasChanged = false
      const [keys, places] = [[...session.fetched.keys()], [...session.fetched.values()]]
      let loadedUntil = 0
      for (let at = 0; at < places.length; at++) {
        const [key, place] = [keys[at], places[at]]
        if (polled.has(key)) continue
        yield* charge(call, 8)
        const share = yield* session.open(place, call)
        if (typeof share === "number") {
          polled.set(key, { place, result: { errorCode: share, errorMessage: null } })
          isDue = true
          continue
        }
        if (share.needsLoad && at >= loadedUntil) {
          // The locks of the acquired records must not run out while very many other partitions are loaded.
          if (loadedUntil > 0 && recordsMax < poll.recordsMax && performance.now() >= deadlineMs) break
          loadedUntil = at + limits.shareCallsMax
          const next = places.slice(at, loadedUntil).map((one, index) => [keys[at + index], one] as const)
          yield* loadTogether(session, next, polled, settings, call)
          if (polled.has(key)) continue
        }
        if (!watched.has(share)) share.watch(watcher)
        watched.add(share)
        if (!share.hasMore(settings)) continue
        let hasRoom = true
        const wish = {
          holder: session.holder,
          recordsMax,
          isExact: poll.isExact,
          bytesMax,
          isFirst: recordsMax === poll.recordsMax,
          freeBytes: () => poll.memory.freeBytes,
          reserve: (sizeBytes: number) => (hasRoom = poll.memory.growTo(answerBytes + sizeBytes))
        }
        const result = yield* Effect.match(share.acquire(wish, settings, charge(call)), {
          onFailure: (error) => failed(storageErrorCode(error), error.message),
          onSuccess: (acquired) => (typeof acquired === "string" ? refusals[acquired] : acquired)
        })
        if (result instanceof Acquired) answerBytes += result.sizeBytes
        poll.memory.shrinkTo(answerBytes)
        // A failure of the group's state waits for the deadline, so that the client does not ask in a loop.
        if (!(result instanceof Acquired)) polled.set(key, { place, result })
        else if (result.count > 0) {
          polled.set(key, { place, result })
          // It goes to the end of the line.
          session.fetched.delete(key)
          session.fetched.set(key, place)
          isDue = true
          recordsMax -= result.count
          bytesMax -= result.sizeBytes
          if (recordsMax <= 0 || bytesMax <= 0) break
        } else hasChanged ||= hasRoom && share.hasMore(settings)
      }
      return isDue
    })

    const wait = awaitCallback<void>((resume) => {
      const stop = systemTime.after(deadlineMs - performance.now(), () => wake())
      wake = () => {
        wake = () => {}
        stop()
        resume(Effect.void)
      }
      return Effect.sync(stop)
    })

    return Effect.gen(function* () {
      while (!(yield* pass) && performance.now() < deadlineMs) {
        if (!hasChanged) yield* wait
        // Whoever has woken it finishes first.
        yield* Effect.yieldNow
      }
      return polled
    }).pipe(Effect.ensuring(visitInSteps("kafka.poll-shares", watched, (share) => share.unwatch(watcher))))
  })
