/**
 * Makes an empty data directory begin with the metadata of an exported file, before the node's first start.
 */
import { resolve } from "node:path"
import * as SnapshotRestore from "@effectmq/metadata/recovery/SnapshotRestore"
import { hasSomeRoles, isObserver, membersOf } from "@effectmq/schemas/config/ClusterNodes"
import type { Resolved, Settings } from "@effectmq/schemas/config/Settings"
import type { Node } from "@effectmq/schemas/metadata/Node"
import * as DirectoryLock from "@effectmq/storage/disk/DirectoryLock"
import * as FileSystem from "effect/FileSystem"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { raftStore } from "../cluster/Cluster.js"
import * as Encryption from "../storage/Encryption.js"
import { processStep } from "../processes/ProcessPart.js"
import { StartError, startErrorOf } from "../lifecycle/StartError.js"

export interface RestoredMetadata extends SnapshotRestore.Restored {
  readonly dataDir: string
  /** Who takes part in what begins with it. */
  readonly memberIds: ReadonlyArray<number>
}

/** Decrypted, where it was encrypted. */
export const readMetadata = (settings: Settings, file: string): Effect.Effect<Uint8Array, StartError, FileSystem.FileSystem> =>
  Effect.flatMap(FileSystem.FileSystem, (files) => files.readFile(file)).pipe(
    Effect.mapError((cause) => new StartError({ message: `${file} cannot be read: ${cause.message}`, cause })),
    Effect.flatMap((bytes) => Effect.mapError(Encryption.readExport(settings, file, bytes), startErrorOf))
  )

/** The caller holds the data directory. */
export const restoreInto = (
  { settings }: Resolved,
  file: string,
  { withMessages = false } = {}
): Effect.Effect<RestoredMetadata, StartError, FileSystem.FileSystem> =>
  Effect.gen(function* () {
    if (settings["cluster.join"] || (isObserver(settings) && !(withMessages && hasSomeRoles(settings)))) {
      const message = "a node that joins or observes a cluster gets its metadata from the others: there is nothing to restore"
      return yield* Effect.fail(new StartError({ message }))
    }
    const bytes = yield* readMetadata(settings, file)
    const store = Layer.provide(raftStore(settings), Layer.provide(Encryption.keyring(settings), Encryption.guard(settings)))
    const listed = membersOf(settings["cluster.nodes"])
    const members = listed.length === 0 ? [{ nodeId: settings["node.id"], address: "" }] : listed
    const isJournalService = (node?: Node) => hasSomeRoles(settings) && node?.roles.includes("journal") === true
    const returnsWithData = (id: number, node?: Node) =>
      withMessages && (isJournalService(node) || members.some(({ nodeId }) => nodeId === id || nodeId === id % processStep))
    const restored = yield* Effect.mapError(
      isObserver(settings)
        ? SnapshotRestore.inspect([bytes])
        : Effect.provide(SnapshotRestore.restore([bytes], members, returnsWithData), store),
      startErrorOf
    )
    return { ...restored, dataDir: resolve(settings["data.dir"]), memberIds: members.map(({ nodeId }) => nodeId) }
  })

export const restoreMetadata = (
  resolved: Resolved,
  file: string
): Effect.Effect<RestoredMetadata, StartError, FileSystem.FileSystem> => {
  const held = Effect.mapError(DirectoryLock.holdHere(resolve(resolved.settings["data.dir"])), startErrorOf)
  return Effect.scoped(Effect.andThen(held, restoreInto(resolved, file)))
}
