/**
 * The part of a surplus process in its own retirement. The reconciler moves its shard groups, and this module reports the progress,
 * decides when the process is empty, and removes it from the cluster. See docs/architecture/shard-groups.md.
 *
 * Invariant: the process leaves only after its groups have stopped, if a linearizable image names it in no group and it stores no shard.
 */
import { dirname, join } from "node:path"
import * as NodeFileSystem from "@effect/platform-node/NodeFileSystem"
import { NodeState } from "@effectmq/admin/NodeState"
import { ShardGroups } from "@effectmq/cluster/ShardGroups"
import { groupsNaming, moveProblemOf } from "@effectmq/cluster/nodes/core/retirement"
import { ClusterControl } from "@effectmq/metadata/ClusterControl"
import type { Image } from "@effectmq/metadata/core/image/Image"
import { Metadata } from "@effectmq/metadata/Metadata"
import type { GroupProgress } from "@effectmq/schemas/admin/ShardGroups"
import type { Settings } from "@effectmq/schemas/config/Settings"
import { tierTopic } from "@effectmq/schemas/ReservedTopics"
import { shardIdToString } from "@effectmq/schemas/ShardId"
import { damagedFolder } from "@effectmq/storage/engines/file/recovery/DamagedFiles"
import { damagedRocksFolder } from "@effectmq/storage/engines/rocks/DamagedRocks"
import { ShardEngines } from "@effectmq/storage/ShardEngines"
import { definiteError } from "@effectmq/storage/WriteOutcome"
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as FileSystem from "effect/FileSystem"
import * as Layer from "effect/Layer"
import type { Retirement } from "../processes/OtherProcesses.js"
import { processFolder } from "../processes/ProcessPart.js"
import { rocksDirectory, shardsDirectory } from "../storage/Storage.js"

/** What keeps the process from leaving. A problem may need an operator. */
interface Obstacle {
  readonly text: string
  readonly isProblem: boolean
}

const step = (text: string): Obstacle => ({ text, isProblem: false })
const problem = (text: string): Obstacle => ({ text, isProblem: true })

const lookMs = 250
/** Most obstacles pass within this time, also those that are problems if they last. */
const firstReportMs = 3_000
const reportMs = 15_000

const mebibytes = (bytes: number): number => Math.round(bytes / 2 ** 20)

/** A path that cannot be checked counts as present, so that nothing is deleted by mistake. */
const exists = (path: string): Effect.Effect<boolean> =>
  Effect.flatMap(FileSystem.FileSystem, (files) => files.exists(path)).pipe(
    Effect.orElseSucceed(() => true),
    Effect.provide(NodeFileSystem.layer)
  )

const groupsObstacle = (image: Image, nodeId: number, progress: ReadonlyArray<GroupProgress>): Obstacle | undefined => {
  const groups = groupsNaming(image, nodeId)
  if (groups.length === 0) return undefined
  for (const group of groups) {
    const reason = moveProblemOf(image, group, nodeId) ?? progress.find((one) => one.groupId === group.groupId)?.problem
    if (reason !== undefined) return problem(`shard group ${group.groupId} does not move: ${reason}`)
  }
  const texts = groups.map(({ groupId, replicas }) => {
    const { followers = [], sizeBytes } = progress.find((one) => one.groupId === groupId) ?? {}
    const copy = followers.find((follower) => !replicas.includes(follower.nodeId))
    if (copy === undefined || sizeBytes === undefined) return String(groupId)
    return `${groupId} (${mebibytes(copy.copiedBytes)} of ${mebibytes(sizeBytes)} MiB copied to node ${copy.nodeId})`
  })
  return step(`it is moving the shard groups ${texts.join(", ")}`)
}

const storageObstacle = (settings: Settings): Effect.Effect<Obstacle | undefined, never, ShardEngines> =>
  Effect.gen(function* () {
    const engines = (yield* ShardEngines).all.filter(({ isShared }) => isShared !== true)
    for (const engine of engines) {
      const ids = yield* engine.list
      if (ids.length > 0) {
        const named = ids.slice(0, 5).map(shardIdToString).join(", ")
        return problem(`engine ${engine.name} still has ${ids.length} shards that no move has discarded, such as ${named}`)
      }
      if (engine.hasTierLeftovers?.() !== true) continue
      const fault = engine.tierFault?.()
      return fault === undefined ? step("it is deleting its objects in the tier") : problem(`its tier fails: ${fault}`)
    }
    for (const folder of [damagedFolder(shardsDirectory(settings)), damagedRocksFolder(rocksDirectory(settings))])
      if (yield* exists(folder)) return problem(`${folder} has damaged files, which you must move or delete`)
    return undefined
  }).pipe(Effect.catch(({ message }) => Effect.succeed(problem(`its shards cannot be listed: ${message}`))))

const awaitEmpty = (settings: Settings, { index, isEmpty }: Retirement) =>
  Effect.gen(function* () {
    const [metadata, groups, state, engines] = yield* Effect.all([Metadata, ShardGroups, NodeState, ShardEngines])
    const findObstacle = Effect.gen(function* () {
      if (metadata.isStale()) return problem("no majority of the cluster's voters is reachable")
      const moving = groupsObstacle(metadata.image(), settings["node.id"], groups.progress())
      if (moving !== undefined)
        return engines.all.some(({ space }) => space?.isExhausted() === true) ? problem("the disk is full") : moving
      const stored = yield* storageObstacle(settings)
      if (stored !== undefined) return stored
      if ((state.backupCount ?? 0) > 0) return step("a backup is reading its files")
      // Backups and restores expect consecutive folders.
      const isLast = !(yield* exists(join(dirname(settings["data.dir"]), processFolder(index + 1))))
      return isLast ? undefined : step(`it is empty, and waits for process ${index + 1}`)
    })
    while (state.phase !== "serving") yield* Effect.sleep(lookMs)
    let reportAtMs = performance.now() + firstReportMs
    for (let obstacle = yield* findObstacle; obstacle !== undefined; obstacle = yield* findObstacle) {
      if (performance.now() >= reportAtMs) {
        reportAtMs = performance.now() + reportMs
        yield* obstacle.isProblem
          ? Effect.logWarning(`process ${index} cannot retire yet: ${obstacle.text}`)
          : Effect.logInfo(`process ${index} is retiring: ${obstacle.text}`)
      }
      yield* Effect.sleep(lookMs)
    }
    yield* Deferred.succeed(isEmpty, undefined)
  })

const leave = (settings: Settings, { hasLeft, index, isEmpty }: Retirement) =>
  Effect.gen(function* () {
    if (!(yield* Deferred.isDone(isEmpty))) return
    const nodeId = settings["node.id"]
    const image = yield* (yield* Metadata).sync
    const obstacle = groupsObstacle(image, nodeId, []) ?? (yield* storageObstacle(settings))
    if (obstacle !== undefined) return yield* Effect.fail({ message: obstacle.text })
    yield* Effect.catchTag((yield* ClusterControl).removeNode(nodeId), "UnknownNode", () => Effect.void)
    yield* Deferred.succeed(hasLeft, undefined)
  }).pipe(
    // A finalizer cannot be interrupted, but the timeouts of these calls must be able to end them.
    Effect.interruptible,
    Effect.forkDetach,
    Effect.flatMap(Fiber.join),
    Effect.catch(({ message }) => Effect.logWarning(`process ${index} cannot retire yet, and starts again: ${message}`))
  )

/** Without its tier, the engine shows only the local part of each shard. A move would copy that part, and discard the index of the rest. */
const requireTier = (settings: Settings, { index }: Retirement) =>
  Effect.gen(function* () {
    const engine = yield* (yield* ShardEngines).engine("file")
    if (engine.hasTier === true || !(yield* engine.list).some(({ topic }) => topic === tierTopic)) return
    const message =
      `${settings["data.dir"]} may have records in a tier, which process ${index} needs in order to retire: ` +
      "set storage.tier.store as before, or start with the former --processes"
    return yield* Effect.fail(definiteError({ reason: "unsupported", message }))
  })

/** `groups` stands between the two halves, so that the process leaves only after its shard groups and protocols have stopped. */
export const retiring = <E, R>(groups: Layer.Layer<ShardGroups, E, R>, settings: Settings, retirement: Retirement) =>
  Layer.effectDiscard(Effect.forkScoped(awaitEmpty(settings, retirement))).pipe(
    Layer.provideMerge(groups),
    Layer.provide(Layer.effectDiscard(Effect.addFinalizer(() => leave(settings, retirement)))),
    Layer.provide(Layer.effectDiscard(requireTier(settings, retirement)))
  )
