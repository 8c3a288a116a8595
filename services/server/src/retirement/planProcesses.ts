/**
 * Decides how many processes a node starts, and how many of them stay. Every process that has a folder starts, because only it can
 * hand its data over. See docs/architecture/shard-groups.md.
 */
import { join, resolve } from "node:path"
import * as Log from "@effectmq/metrics/Log"
import type { Settings } from "@effectmq/schemas/config/Settings"
import { directoryBytes, diskSpace } from "@effectmq/storage/disk/DiskSpace"
import * as Effect from "effect/Effect"
import * as FileSystem from "effect/FileSystem"
import { StartError } from "../lifecycle/StartError.js"
import { misfit, processFolder } from "../processes/ProcessPart.js"

export interface ProcessPlan {
  readonly count: number
  /** The processes with a higher number retire. */
  readonly lastingCount: number
}

const mebibytes = (bytes: number): string => `${Math.ceil(bytes / 2 ** 20)} MiB`

/** The names that a process creates in its folder. `lost+found` is at the root of a volume. */
const ownEntry =
  /^(shards|rocksdb(-damaged)?|witness|keys|(s3|hdfs)-cache|disk-ballast|lock(\.owner|-journal)?|(changes|last-backup)(\.new)?|lost\+found)$/

/**
 * Returns a path that the broker has not created, and that a retirement would delete. Fails for a folder without shards, such as that of
 * a volume that is not mounted, because its process would hand over empty shard groups in place of the real ones.
 */
const findForeignPath = (dataDir: string, { count, lastingCount }: ProcessPlan) =>
  Effect.gen(function* () {
    const files = yield* FileSystem.FileSystem
    let foreignPath: string | undefined
    for (let index = lastingCount + 1; index <= count; index++) {
      const folder = resolve(dataDir, processFolder(index))
      const names = yield* Effect.orElseSucceed(files.readDirectory(folder), (): Array<string> => [])
      if (!names.includes("shards")) {
        const message =
          `${resolve(dataDir, processFolder(count))} means that this node has had ${count} processes, but no shards can be read in ${folder}. ` +
          `Mount or restore that folder, move other folders of such a name away, or start with --processes ${count}`
        return yield* new StartError({ message })
      }
      const foreign = names.find((name) => !ownEntry.test(name))
      if (foreign !== undefined) foreignPath ??= join(folder, foreign)
    }
    return foreignPath
  })

/** A move copies a shard group before it deletes the original. The copies must not use up the reserve, or publishers would be refused. */
const lackOfRoom = (settings: Settings, { count, lastingCount }: ProcessPlan): Effect.Effect<string | undefined> =>
  Effect.gen(function* () {
    const space = yield* diskSpace(settings["data.dir"])
    if (space === undefined) return undefined
    const { rocksDirectory, shardsDirectory } = yield* Effect.promise(() => import("../storage/Storage.js"))
    let neededBytes = 0
    for (let index = lastingCount + 1; index <= count; index++) {
      const own = { ...settings, "data.dir": join(settings["data.dir"], processFolder(index)) }
      for (const folder of [shardsDirectory(own), rocksDirectory(own)]) neededBytes += (yield* directoryBytes(folder)) ?? 0
    }
    const reserveBytes = Math.min(settings["storage.reserveBytes"], (space.totalBytes * settings["storage.reservePercent"]) / 100)
    const roomBytes = Math.max(0, space.freeBytes - reserveBytes)
    return neededBytes <= roomBytes
      ? undefined
      : `moving their data needs ${mebibytes(neededBytes)}, and the disk has ${mebibytes(roomBytes)} above its reserve. Free some space`
  })

/** `storedCount` is the number of processes that have a folder. */
export const planProcesses = (
  settings: Settings,
  wantedCount: number,
  storedCount: number
): Effect.Effect<ProcessPlan, StartError, FileSystem.FileSystem> =>
  Effect.gen(function* () {
    const plan = { count: Math.max(wantedCount, storedCount), lastingCount: wantedCount }
    const stored = `${resolve(settings["data.dir"])} has the data of ${storedCount} processes`
    const problem = misfit(settings)
    if (problem !== undefined) {
      const advice = `${stored}, so start it with its former settings and without --processes until only one is left`
      return yield* new StartError({ message: storedCount > 1 ? `${problem}. ${advice}` : problem })
    }
    if (plan.count === wantedCount) return plan
    const foreignPath = yield* findForeignPath(settings["data.dir"], plan)
    const obstacle =
      foreignPath === undefined
        ? yield* lackOfRoom(settings, plan)
        : `${foreignPath} is not the broker's, and would be deleted. Move it away`
    if (obstacle !== undefined) {
      yield* Effect.logWarning(
        `this node keeps its ${storedCount} processes instead of ${wantedCount}: ${obstacle} and restart the node`
      )
      return { ...plan, lastingCount: plan.count }
    }
    yield* Effect.logWarning(
      `reducing this node from ${storedCount} processes to ${wantedCount}: ${stored}, and the surplus ones now move theirs while the ` +
        `node serves. To cancel that, restart with --processes ${storedCount}`
    )
    return plan
  }).pipe(Effect.provide(Log.layer({ level: settings["log.level"], format: settings["log.format"] })))
