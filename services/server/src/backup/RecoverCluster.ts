/**
 * `effectmq cluster recover` on the data directory of a stopped node. The directory stays locked until the scope closes.
 */
import { join, resolve } from "node:path"
import * as ClusterRecovery from "@effectmq/metadata/recovery/ClusterRecovery"
import { isObserver } from "@effectmq/schemas/config/ClusterNodes"
import type { Resolved, Settings } from "@effectmq/schemas/config/Settings"
import { damagedFolder } from "@effectmq/storage/engines/file/recovery/DamagedFiles"
import { damagedRocksFolder } from "@effectmq/storage/engines/rocks/DamagedRocks"
import * as DirectoryLock from "@effectmq/storage/disk/DirectoryLock"
import * as FileSystem from "effect/FileSystem"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import type { Scope } from "effect/Scope"
import { addressOf, raftStore, storeFile } from "../cluster/Cluster.js"
import * as Encryption from "../storage/Encryption.js"
import { processesIn, processesMax, processFolder } from "../processes/ProcessPart.js"
import { refuseHalfRestored } from "./RestoreBackup.js"
import { readMetadata } from "./RestoreMetadata.js"
import { StartError } from "../lifecycle/StartError.js"
import { checkEngines, rocksDirectory, shardsDirectory, witnessPath } from "../storage/Storage.js"

export type { RecoveryReport } from "@effectmq/metadata/recovery/ClusterRecovery"

const failure = (cause: { readonly message: string }) => new StartError({ message: cause.message, cause })

/** The settings of each process of the node, with its own data directory. */
const ofProcesses = (settings: Settings): Effect.Effect<ReadonlyArray<Settings>, never, FileSystem.FileSystem> =>
  Effect.gen(function* () {
    const dataDir = resolve(settings["data.dir"])
    const processes = processesIn(yield* Effect.orElseSucceed((yield* FileSystem.FileSystem).readDirectory(dataDir), () => []))
    return Array.from({ length: Math.min(processes, processesMax) }, (_, at) => ({
      ...settings,
      "data.dir": at === 0 ? dataDir : join(dataDir, processFolder(at + 1))
    }))
  })

/** After the recovery no other replica may be left to repair this node from, so it must be able to start with what it has. */
const refuseDamaged = (settings: Settings) =>
  Effect.gen(function* () {
    const files = yield* FileSystem.FileSystem
    const advice = `Nothing was changed. Recover without this node, restore a backup, or see "Damaged files" in the manual to continue without the damaged data`
    for (const one of yield* ofProcesses(settings)) {
      const hasData = (path: string) => Effect.orElseSucceed(files.exists(path), () => true)
      if (!(yield* hasData(shardsDirectory(one))) && !(yield* hasData(witnessPath(one, "shards")))) continue
      yield* Effect.mapError(
        checkEngines(one),
        (cause) => new StartError({ message: `the messages of this node cannot be opened: ${cause.message}. ${advice}`, cause })
      )
    }
  })

/** The other survivors may know this data directory from a later time. The recovery accepts it as it is. */
const forgetGenerations = (settings: Settings) =>
  Effect.gen(function* () {
    const files = yield* FileSystem.FileSystem
    for (const one of yield* ofProcesses(settings)) yield* files.remove(witnessPath(one, "generations"), { force: true })
  })

/**
 * The folders in which this node's processes have set damaged files aside. The report of a recovery is computed from the metadata, which
 * still list such a node as a replica of data that it may not have copied back yet.
 */
export const setAsideFolders = ({ settings }: Resolved): Effect.Effect<ReadonlyArray<string>, never, FileSystem.FileSystem> =>
  Effect.gen(function* () {
    const files = yield* FileSystem.FileSystem
    const folders = (yield* ofProcesses(settings)).flatMap((one) => [
      damagedFolder(shardsDirectory(one)),
      damagedRocksFolder(rocksDirectory(one))
    ])
    return yield* Effect.filter(folders, (folder) => Effect.orElseSucceed(files.exists(folder), () => false))
  })

/** `mayBeEmpty`: the metadata come from files. */
const openStore = (settings: Settings, mayBeEmpty: boolean) =>
  Effect.gen(function* () {
    const dataDir = resolve(settings["data.dir"])
    if (isObserver(settings))
      return yield* failure({
        message: "this node keeps no metadata: run the recovery on a node with the role meta, and then restart this one"
      })
    const hasStore = yield* Effect.orElseSucceed((yield* FileSystem.FileSystem).exists(storeFile(settings)), () => false)
    if (!hasStore && !mayBeEmpty) return yield* failure({ message: `${dataDir} contains no cluster metadata: check --data-dir` })
    yield* Effect.mapError(DirectoryLock.holdHere(dataDir), ({ message, reason }) =>
      failure({ message: reason === "locked" ? `${message}. Stop the node first.` : message })
    )
    yield* refuseHalfRestored(dataDir)
    yield* refuseDamaged(settings)
    const keyring = Layer.provide(Encryption.keyring(settings), Encryption.guard(settings))
    return yield* Effect.mapError(Layer.build(Layer.provideMerge(raftStore(settings), keyring)), failure)
  })

/** The node's metadata for the other survivors, encrypted if its store is. */
export const saveState = ({ settings }: Resolved): Effect.Effect<Uint8Array, StartError, FileSystem.FileSystem | Scope> =>
  Effect.flatMap(openStore(settings, false), (store) =>
    ClusterRecovery.saveState(settings["node.id"]).pipe(
      Effect.flatMap((bytes) => Encryption.writeExport(settings, bytes)),
      Effect.mapError(failure),
      Effect.provide(store)
    )
  )

export interface RecoveryChoice {
  readonly survivors: ReadonlyArray<number> | undefined
  readonly files: ReadonlyArray<string>
}

/** Changes nothing until `carryOut` is run. undefined: there is nothing to recover. */
export const planRecovery = ({ settings }: Resolved, { files, survivors }: RecoveryChoice) =>
  Effect.gen(function* () {
    const states = yield* Effect.forEach(files, (name) => Effect.map(readMetadata(settings, name), (bytes) => ({ name, bytes })))
    const store = yield* openStore(settings, files.length > 0)
    const member = { nodeId: settings["node.id"], address: settings["cluster.nodes"].length === 0 ? "" : addressOf(settings) }
    const plan = yield* ClusterRecovery.plan({ member, survivors, states, sharedEngines: ["s3", "hdfs"] }).pipe(
      Effect.mapError(failure),
      Effect.provide(store)
    )
    const forget = Effect.provideService(forgetGenerations(settings), FileSystem.FileSystem, yield* FileSystem.FileSystem)
    return plan && { report: plan.report, carryOut: Effect.mapError(Effect.andThen(forget, plan.carryOut), failure) }
  })
