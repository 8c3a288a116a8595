/**
 * Acquires records for a share session, and waits while there are none.
 */
import { systemTime } from "@effectmq/messaging/Time"
import * as Effect from "effect/Effect"
import type { Call } from "../../Api.js"
import { ErrorCode } from "../../codec/ErrorCode.js"
import { storageErrorCode } from "../../topics/storageErrorCode.js"
import { failed, type Outcome } from "../admin/Administration.js"
import type { ShareSettings } from "../groups/groupConfigs.js"
import { charge } from "../turns.js"
import { Acquired, type SharePartition } from "./SharePartition.js"
import type { SharePlace, ShareSession } from "./ShareSession.js"

export interface Poll {
  readonly recordsMax: number
  readonly isExact: boolean
  readonly bytesMax: number
  readonly waitMs: number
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

/** By the key of their place. A partition without records or error is left out. */
export const pollShares = (session: ShareSession, poll: Poll, settings: ShareSettings, call: Call) =>
  Effect.suspend(() => {
    const { memory } = call.session.budget
    const polled = new Map<string, Polled>()
    const watched = new Set<SharePartition>()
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
      let isDue = false
      hasChanged = false
      for (const [key, place] of [...session.fetched]) {
        if (polled.has(key)) continue
        yield* charge(call, 8)
        const share = yield* session.open(place, call)
        if (typeof share === "number") {
          polled.set(key, { place, result: { errorCode: share, errorMessage: null } })
          isDue = true
          continue
        }
        if (!watched.has(share)) share.watch(watcher)
        watched.add(share)
        if (!share.hasMore(settings)) continue
        const wish = {
          holder: session.holder,
          recordsMax,
          isExact: poll.isExact,
          bytesMax,
          isFirst: recordsMax === poll.recordsMax
        }
        const result = yield* Effect.match(share.acquire(wish, settings, charge(call)), {
          onFailure: (error) => failed(storageErrorCode(error), error.message),
          onSuccess: (acquired) => (typeof acquired === "string" ? refusals[acquired] : acquired)
        })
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
        } else hasChanged ||= share.hasMore(settings)
      }
      return isDue
    })

    const wait = Effect.async<void>((resume) => {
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
        yield* Effect.yieldNow()
      }
      return polled
    }).pipe(
      Effect.ensuring(
        Effect.sync(() => {
          for (const share of watched) share.unwatch(watcher)
        })
      )
    )
  })
