/**
 * The folders of a node's processes are the only record of how many it has.
 *
 * Invariant: the folder of a retired process is renamed before it is deleted, so a start never finds half of it.
 */
import { join } from "node:path"
import * as Log from "@effectmq/metrics/Log"
import type { Settings } from "@effectmq/schemas/config/Settings"
import * as NodeDisk from "@effectmq/storage/disk/NodeDisk"
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import * as FileSystem from "effect/FileSystem"
import { renameDurably } from "../backup/DurableNames.js"
import type { Retirement } from "../processes/OtherProcesses.js"
import { type ProcessPart, processFolder, retiredFolder } from "../processes/ProcessPart.js"

/** If the directory cannot be read, the folder counts as present. */
export const hasFolder = (dataDir: string, index: number): boolean => {
  try {
    return NodeDisk.make.list(dataDir).includes(processFolder(index))
  } catch {
    return true
  }
}

/** Returns a function that counts the processes. It reads the directory only until the surplus ones have retired. */
export const processCounter = (dataDir: string, { lastingCount, reservedPorts = [] }: ProcessPart): (() => number) => {
  let count = 1 + reservedPorts.length
  return () => {
    while (count > lastingCount && !hasFolder(dataDir, count)) count--
    return count
  }
}

/** A folder that cannot be deleted holds no data, so it stops nothing. The next start tries again. */
export const deleteRetiredFolder = (dataDir: string): Effect.Effect<void, never, FileSystem.FileSystem> => {
  const folder = join(dataDir, retiredFolder)
  return Effect.flatMap(FileSystem.FileSystem, (files) => files.remove(folder, { recursive: true, force: true })).pipe(
    Effect.catch(({ message }) => Effect.logWarning(`${folder} is no longer needed, and cannot be deleted: ${message}`))
  )
}

/** Runs the server of a surplus process until it is empty. If the process could not leave the cluster, its folder stays. */
export const runUntilRetired = <E>(
  settings: Settings,
  index: number,
  serve: (retirement: Retirement) => Effect.Effect<never, E>
): Effect.Effect<void, E, FileSystem.FileSystem> =>
  Effect.gen(function* () {
    const dataDir = settings["data.dir"]
    const retirement = { index, isEmpty: yield* Deferred.make<void>(), hasLeft: yield* Deferred.make<void>() }
    // The race ends only when the server has stopped.
    yield* Effect.raceFirst(serve(retirement), Deferred.await(retirement.isEmpty))
    if (!(yield* Deferred.isDone(retirement.hasLeft))) return
    yield* Effect.gen(function* () {
      const folder = join(dataDir, processFolder(index))
      yield* deleteRetiredFolder(dataDir)
      // The folder may be a mount point. If the process ended, the supervisor would start it again and again.
      yield* Effect.catch(renameDurably(folder, join(dataDir, retiredFolder)), ({ message }) => {
        const advice = "Stop the node, remove that folder, and start the node again"
        return Effect.andThen(
          Effect.logError(`${folder} holds no data any more, but cannot be removed: ${message}. ${advice}`),
          Effect.never
        )
      })
      yield* deleteRetiredFolder(dataDir)
      yield* Effect.logInfo(`process ${index} has retired, and this node now has ${index - 1}`)
    }).pipe(Effect.provide(Log.layer({ level: settings["log.level"], format: settings["log.format"] })))
  })
