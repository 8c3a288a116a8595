/**
 * One attempt to back up all engines of this process.
 */
import { ClusterContext } from "@effectmq/cluster/ClusterContext"
import { backupNames } from "@effectmq/schemas/admin/Backup"
import { shardIdToString } from "@effectmq/schemas/ShardId"
import type { BackupFile, PreparedBackup } from "@effectmq/storage/ports/EngineBackup"
import { Keyring } from "@effectmq/storage/encryption/Keyring"
import { ShardEngines } from "@effectmq/storage/ShardEngines"
import type { StorageError } from "@effectmq/storage/StorageError"
import { definiteError } from "@effectmq/storage/WriteOutcome"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import * as Scope from "effect/Scope"
import * as Stream from "effect/Stream"

export interface EngineFiles {
  readonly files: Stream.Stream<BackupFile, StorageError>
  /** The data that is known to be missing from the files. */
  readonly problems: ReadonlyArray<string>
}

/** The steps of `PreparedBackup`, for all engines together. */
export interface PreparedEngines {
  readonly capture: Effect.Effect<{ readonly collect: Effect.Effect<EngineFiles, StorageError> }, StorageError, Scope.Scope>
}

export const prepareEngines: Effect.Effect<PreparedEngines, StorageError, Scope.Scope | ShardEngines> = Effect.gen(function* () {
  const scope = yield* Effect.scope
  const keyring = Option.getOrUndefined(yield* Effect.serviceOption(Keyring))
  const incompleteGroups = (yield* ClusterContext).groups?.incomplete ?? Effect.succeed([])
  const incompleteBefore = yield* incompleteGroups
  const engines = (yield* ShardEngines).all.flatMap(({ backup, list, name, prepareBackup }) => {
    // An engine that cannot pause is copied after the pause.
    const prepare =
      prepareBackup ??
      (backup && Effect.succeed<PreparedBackup>({ capture: Effect.succeed({ files: Scope.provide(backup, scope) }) }))
    return prepare === undefined
      ? []
      : [{ prepare, list, canPause: prepareBackup !== undefined, folder: name === "file" ? backupNames.shards : `${name}/` }]
  })
  const watched = engines.every(({ canPause }) => canPause) ? [] : engines
  const shardNames = Effect.forEach(watched, ({ list }) => Effect.map(list, (ids) => new Set(ids.map(shardIdToString))))
  const captures = yield* Effect.forEach(engines, ({ folder, prepare }) =>
    Effect.map(prepare, ({ capture }) => Effect.map(capture, ({ files }) => ({ files, folder })))
  )
  const before = yield* shardNames

  const capture = Effect.map(Effect.all(captures), (captured) => ({
    collect: Effect.gen(function* () {
      const copies = yield* Effect.forEach(captured, ({ files, folder }) =>
        Effect.map(
          files,
          Stream.map((file) => ({ ...file, path: folder + file.path }))
        )
      )
      // A shard that has left an engine that cannot pause may be in neither engine's copy.
      const after = yield* shardNames
      const left = before.flatMap((names, at) => [...names].filter((name) => after[at]?.has(name) !== true))
      const moved = left.find((name) => after.some((names) => names.has(name)))
      if (moved !== undefined)
        return yield* definiteError({ reason: "locked", message: `${moved} has just moved to another engine: try again` })
      // The keys are copied last, because a rotation may have added one in the meantime.
      const keys = keyring?.files() ?? []
      const incomplete = [...new Set([...incompleteBefore, ...(yield* incompleteGroups)])]
      return {
        files: Stream.concat(Stream.flatten(Stream.fromIterable(copies)), Stream.fromIterable(keys)),
        problems:
          incomplete.length === 0
            ? []
            : [`the node had not finished copying its replicas of shard group ${incomplete.join(", ")}`]
      }
    })
  }))
  return { capture }
})
