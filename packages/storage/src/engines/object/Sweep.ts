/**
 * Removes objects that a crash has left and no manifest names. Any node may do it, beside the others.
 *
 * Invariants
 * - Objects are listed before manifests are read. What is needed of the listed ones is named by then: an owner names his log in the
 *   manifest before he writes to the log, and only the log that a shard's manifest names can make segments for it.
 * - The log that some manifest names as its owner's is that owner's own business.
 * - Any other log is sealed before its objects go: its node may be alive, and must not go on in a log with gaps.
 * - A seal stays for a month: it keeps an owner who was paused from going on.
 */
import { type ShardId, shardIdFromString, shardIdToString } from "@effectmq/schemas/ShardId"
import { postponedMs } from "@effectmq/runtime/clock/NodeClock"
import { inParallel } from "./inParallel.js"
import { readLogHead, sealBytesMax } from "./LogObject.js"
import { takeOver } from "./LogRecovery.js"
import { readManifest } from "./Manifest.js"
import type { ObjectLog } from "./ObjectLog.js"
import { levelOf, logFolder, logOf, numberOf, objectKey, segmentFolder } from "../../objects/ObjectNames.js"
import type { ObjectShard } from "./ObjectShard.js"
import { listShards, visitObjects } from "./StoredShards.js"

const sealsKeptMs = 30 * 24 * 60 * 60 * 1000
const readsAtOnce = 16

/** Runs a task once every segment that was being written for the shard is named or given up, and keeps merges off the shard's runs. */
export type Reserve = <A>(shard: ObjectShard, run: () => Promise<A>) => Promise<A>

const remove = async (log: ObjectLog, keys: ReadonlyArray<string>): Promise<number> => {
  if (keys.length > 0) await log.calls.run(log.calls.store.deleteMany(keys))
  return keys.length
}

const sweepOwnShard = async (
  log: ObjectLog,
  shard: ObjectShard,
  keys: ReadonlyArray<string>,
  reserve: Reserve
): Promise<number> => {
  const unnamed = () => {
    const named = new Set(shard.runs.map(({ object }) => objectKey(shard.id, object)))
    return keys.filter((key) => !named.has(key))
  }
  if (unnamed().length === 0) return 0
  return reserve(shard, async () => {
    const others = unnamed()
    // An earlier manifest whose answer was lost may name them, and may still arrive: behind this one it cannot.
    return others.length > 0 && (await log.store(shard, () => shard.nextManifest())) ? remove(log, others) : 0
  })
}

/** Segments of a shard whose manifest names others. */
const sweepShard = async (log: ObjectLog, id: ShardId, keys: ReadonlyArray<string>, reserve: Reserve): Promise<number> => {
  const shard = log.shardsByName.get(shardIdToString(id))
  if (shard?.isOwned === true) return sweepOwnShard(log, shard, keys, reserve)
  const found = await readManifest(log.calls, id)
  const named = new Set(found?.manifest.runs.map(({ object }) => objectKey(id, object)))
  const isOwners = (key: string) => logOf(key.slice(key.lastIndexOf("/") + 1)) === found?.manifest.log
  return remove(
    log,
    keys.filter((key) => !named.has(key) && !isOwners(key))
  )
}

const sweepSegments = async (log: ObjectLog, reserve: Reserve): Promise<number> => {
  const keysByShard = new Map<string, Array<string>>()
  await visitObjects(log.calls, segmentFolder, ({ key }) => {
    const shard = key.slice(segmentFolder.length, key.lastIndexOf("/"))
    const keys = keysByShard.get(shard)
    if (keys === undefined) keysByShard.set(shard, [key])
    else keys.push(key)
  })
  let count = 0
  await inParallel([...keysByShard], readsAtOnce, async ([name, keys]) => {
    const id = shardIdFromString(name)
    const removed = id === undefined ? 0 : await sweepShard(log, id, keys, reserve)
    count += removed
  })
  return count
}

const objectOfKey = (key: string): string => key.slice(logFolder.length)

const logOfKey = (key: string): string => logOf(objectOfKey(key))

/** Those of the objects of logs that no manifest needs. */
const unneeded = async (log: ObjectLog, keys: ReadonlyArray<string>): Promise<ReadonlyArray<string>> => {
  if (keys.length === 0) return keys
  const logs = new Set([log.logName])
  const named = new Set<string>()
  await inParallel(await listShards(log.calls), readsAtOnce, async (id) => {
    const shard = log.shardsByName.get(shardIdToString(id))
    const own = shard?.isOwned === true ? [shard.manifest, { log: shard.manifest.log, runs: shard.runs }] : []
    // The stored one counts in any case: this node may not know yet that the shard was taken from it.
    for (const manifest of [...own, (await readManifest(log.calls, id))?.manifest]) {
      if (manifest === undefined) continue
      logs.add(manifest.log)
      for (const { object } of manifest.runs) if (levelOf(object) >= 0) named.add(object)
    }
  })
  return keys.filter((key) => !named.has(objectOfKey(key)) && !logs.has(logOfKey(key)))
}

const hasBatches = async ({ calls }: ObjectLog, key: string): Promise<boolean> => {
  if (levelOf(objectOfKey(key)) > 0) return true
  const number = numberOf(key)
  const head = Number.isInteger(number) ? await readLogHead(calls, logOfKey(key), number) : undefined
  return head !== undefined && "parts" in head && head.parts.some(({ run }) => run !== undefined)
}

/** A trim is recorded only in the log. So a manifest can still name trimmed runs of earlier logs, which would keep their objects. */
const dropTrimmedRuns = (log: ObjectLog): Promise<void> => {
  const isOfEarlierLog = (object: string) => levelOf(object) >= 0 && logOf(object) !== log.logName
  const outdated = [...log.shardsByName.values()].filter(
    (shard) =>
      log.mayChange(shard) &&
      shard.manifest.runs.some((run) => run.endOffset <= shard.startOffset() && isOfEarlierLog(run.object))
  )
  return inParallel(outdated, readsAtOnce, (shard) => log.store(shard, () => shard.nextManifest()))
}

/** Deletes the unused log objects, shared objects and checkpoints. Objects that are as small as a seal and hold no batch stay as long as seals. */
export const sweepLogs = async (log: ObjectLog): Promise<number> => {
  await dropTrimmedRuns(log)
  const { ledger, logName } = log
  const sealsBeforeMs = log.nowMs() - postponedMs() - sealsKeptMs
  const [keys, small, strays]: Array<Array<string>> = [[], [], []]
  const recentLogs = new Set<string>()
  await visitObjects(log.calls, logFolder, ({ key, modifiedMs, sizeBytes }) => {
    if (logOfKey(key) === logName) {
      if (ledger.isStray(objectOfKey(key))) strays.push(key)
      return
    }
    if (modifiedMs >= sealsBeforeMs) recentLogs.add(logOfKey(key))
    if (sizeBytes > sealBytesMax || modifiedMs < sealsBeforeMs) keys.push(key)
    else small.push(key)
  })
  await inParallel(small, readsAtOnce, async (key) => (await hasBatches(log, key)) && keys.push(key))
  const found = await unneeded(log, keys)
  for (const name of new Set(found.map(logOfKey))) if (recentLogs.has(name)) await takeOver(log.calls, name, log.logName)
  // Its node may have opened a shard just before the seal.
  return remove(log, [...strays, ...(await unneeded(log, found))])
}

/** Returns how many objects were deleted. */
export const sweep = async (log: ObjectLog, reserve: Reserve): Promise<number> =>
  (await sweepSegments(log, reserve)) + (await sweepLogs(log))
