/**
 * Runs the scrub of the stores that have no background work of their own for it, namely the Raft store and RocksDB. They cannot repair
 * themselves while they are open, so `afterScrub` decides what follows from damage.
 */
import { Meters } from "@effectmq/metrics/Meters"
import { awaitCallback } from "@effectmq/runtime/scheduler/awaitCallback"
import type { Live } from "@effectmq/schemas/config/Live"
import type { Settings } from "@effectmq/schemas/config/Settings"
import { makeRatePause } from "@effectmq/runtime/scheduler/makeRatePause"
import * as Effect from "effect/Effect"
import * as Stream from "effect/Stream"
import type { AfterScrub } from "./healStores.js"

type Pass = Stream.Stream<number, { readonly reason: string; readonly message: string }>

/** A read of a few rows costs about as much as a read of this size. */
const stepBytesMin = 16 * 1024

/** Returns a function that lists the damage that the latest pass over each store has found. */
export const scrubStores = (passesByStore: ReadonlyMap<string, Pass>, live: Live<Settings>, afterScrub: AfterScrub) =>
  Effect.gen(function* () {
    const damageByPass = new Map<Pass, string>()
    ;(yield* Meters).gauge(
      "effectmq_storage_damaged_stores",
      "Raft stores and RocksDB databases in which the scrub has found damage",
      () => damageByPass.size
    )
    const rate = () => live.current["storage.scrub.bytesPerSecond"]
    const run = (store: string, pass: Pass, pauseAfter: ReturnType<typeof makeRatePause>) =>
      pass.pipe(
        Stream.takeWhile(() => rate() > 0),
        Stream.runForEach((bytes) => pauseAfter(Math.max(bytes, stepBytesMin), rate())),
        Effect.matchEffect({
          onSuccess: () => {
            if (rate() === 0) return Effect.void
            damageByPass.delete(pass)
            return afterScrub(store, undefined)
          },
          onFailure: ({ message, reason }) => {
            if (reason !== "corrupt" && reason !== "damaged")
              return Effect.logWarning(`a pass of the scrub ended early: ${message}`)
            const isKnown = damageByPass.get(pass) === message
            damageByPass.set(pass, message)
            return Effect.andThen(
              isKnown ? Effect.void : Effect.logError(`stored data is damaged: ${message}`),
              afterScrub(store, message)
            )
          }
        })
      )
    const settingsChange = awaitCallback<false>((resume) => {
      const stop = live.onChange(() => {
        stop()
        resume(Effect.succeed(false))
      })
      return Effect.sync(stop)
    })
    // A change of the settings begins the pause again, with the new interval.
    const pause = Effect.suspend(() =>
      Effect.race(Effect.as(Effect.sleep(1000 * live.current["storage.scrub.intervalSeconds"]), true), settingsChange)
    )
    for (const [store, pass] of passesByStore) {
      yield* run(store, pass, makeRatePause("server.scrub-stores")).pipe(
        Effect.when(Effect.sync(() => rate() > 0)),
        Effect.when(pause),
        Effect.forever,
        Effect.interruptible,
        Effect.forkScoped
      )
    }
    return () => [...damageByPass.values()]
  })
