/**
 * The file engine's handling of damage while it runs: the audit of segments and the scrub in the background, the log lines and metrics, and
 * the members of the engine's port that concern damage.
 */
import type { MetersService } from "@effectmq/metrics/Meters"
import { awaitCallback } from "@effectmq/runtime/scheduler/awaitCallback"
import type { Live } from "@effectmq/schemas/config/Live"
import { shardIdToString } from "@effectmq/schemas/ShardId"
import { makeRatePause } from "@effectmq/runtime/scheduler/makeRatePause"
import * as Effect from "effect/Effect"
import { takeDiscardRequest } from "./DamagedFiles.js"
import type { ShardEngineService } from "../../../ShardEngine.js"
import type { FileLog } from "../FileLog.js"
import { repairShard } from "./repairShard.js"
import { type ScrubReports, scrub } from "./Scrub.js"
import { toStorageError } from "../../../disk/StorageFailure.js"

export interface ScrubOptions {
  /** How fast the background scrub reads; 2 MiB. 0 turns it off. */
  readonly scrubBytesPerSecond?: number | undefined
  /** The pause before each pass of the scrub; one minute. */
  readonly scrubIntervalMs?: number | undefined
}

/**
 * A read of a small file counts as one of this size. It costs more processor time than that, which matters only if there are so many
 * files that the passes hardly pause.
 */
const stepBytesMinOf = ({ shardsByNumber }: FileLog): number => (shardsByNumber.size > 1000 ? 256 : 16) * 1024

/** The audit leaves the processor to the rest of the node's start at first. */
const auditDelayMs = 10_000
const auditRetryMs = 60_000

const auditLater = ({ audit }: FileLog) =>
  Effect.gen(function* () {
    const finish = Effect.tryPromise({ try: () => audit.finish(), catch: (cause) => toStorageError("checking segments", cause) })
    for (let delayMs = auditDelayMs; audit.isPending; delayMs = auditRetryMs) {
      yield* Effect.sleep(delayMs)
      yield* Effect.catch(finish, ({ message }) => Effect.logWarning(`the check of segment files ended early: ${message}`))
    }
  })

export const watchDamage = (log: FileLog, options: Live<ScrubOptions>, meters: MetersService | undefined) =>
  Effect.gen(function* () {
    const counter = (name: string, help: string) => meters?.counter(name, help) ?? { value: 0 }
    const scrubbed = counter("effectmq_scrub_bytes_total", "Stored bytes whose checksums the background scrub has verified")
    const passes = counter("effectmq_scrub_passes_total", "Complete passes of the background scrub")
    const found = counter("effectmq_storage_damage_found_total", "Files that were found damaged")
    const repaired = counter("effectmq_storage_damage_repaired_total", "Damaged files that were replaced with a sound copy")
    meters?.gauge("effectmq_storage_damaged_segments", "Segments that are damaged now", () => log.tables.damaged.size)

    const runFork = Effect.runForkWith(yield* Effect.context<never>())
    const reports: ScrubReports = {
      damaged: (message) => {
        found.value++
        runFork(Effect.logError(`stored data is damaged: ${message}`))
      },
      repaired: (message) => {
        repaired.value++
        runFork(Effect.logWarning(`damaged data was repaired: ${message}`))
      }
    }
    for (const message of log.tables.damaged.values()) reports.damaged(message)
    log.tables.onDamage = reports.damaged
    if (log.audit.isPending) yield* Effect.forkScoped(Effect.interruptible(auditLater(log)))

    const rate = () => options.current.scrubBytesPerSecond ?? 2 * 1024 * 1024
    const pauseAfter = makeRatePause("storage.watch-damage")
    const pass = Effect.gen(function* () {
      const runningScrub = scrub(log, reports)
      // The engine's files must not be closed under a read.
      const next = Effect.uninterruptible(
        Effect.tryPromise({ try: () => runningScrub.next(), catch: (cause) => toStorageError("scrubbing", cause) })
      )
      while (rate() > 0) {
        const step = yield* next
        if (step.done === true) return void passes.value++
        scrubbed.value += step.value
        if (rate() > 0) yield* pauseAfter(Math.max(step.value, stepBytesMinOf(log)), rate())
      }
    })
    const optionsChange = awaitCallback<false>((resume) => {
      const stop = options.onChange(() => {
        stop()
        resume(Effect.succeed(false))
      })
      return Effect.sync(stop)
    })
    // A change of the options begins the pause again, with the new interval.
    const pause = Effect.suspend(() =>
      Effect.race(Effect.as(Effect.sleep(options.current.scrubIntervalMs ?? 60_000), true), optionsChange)
    )
    yield* Effect.when(pass, pause).pipe(
      Effect.catch(({ message }) => Effect.logWarning(`a pass of the scrub ended early: ${message}`)),
      Effect.forever,
      Effect.interruptible,
      Effect.forkScoped
    )

    return {
      reports,
      damage: () =>
        Array.from(log.tables.damaged).flatMap(([segment, message]) => {
          const shard = log.shardsByNumber.get(segment.shardNumber)
          return shard === undefined ? [] : [{ id: shard.id, message }]
        }),
      finishStartChecks: Effect.tryPromise({
        try: () => log.audit.requireSizes("all"),
        catch: (cause) => toStorageError(`opening ${log.options.directory}`, cause)
      }),
      takeDiscardRequest: (name) => takeDiscardRequest(log.disk, log.options.directory, name),
      repair: (id, copy) =>
        Effect.tryPromise({
          try: async () => {
            const name = shardIdToString(id)
            const shard = log.shardsByName.get(name)
            if (shard !== undefined && (await repairShard(log, shard, copy)))
              reports.repaired(`a segment of ${name} was replaced`)
          },
          catch: (cause) => toStorageError("repairing", cause)
        })
    } satisfies Pick<ShardEngineService, "damage" | "finishStartChecks" | "repair" | "takeDiscardRequest"> & {
      readonly reports: ScrubReports
    }
  })
