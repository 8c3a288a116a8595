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
import { postponedMs } from "@effectmq/schemas/time/NodeClock"
import type { ObjectInfo } from "../../ObjectStore.js"
import { readLogHead } from "./LogObject.js"
import { takeOver } from "./LogRecovery.js"
import { readManifest } from "./Manifest.js"
import type { ObjectLog } from "./ObjectLog.js"
import { logFolder, logOf, objectKey, segmentFolder } from "./ObjectNames.js"

/** No seal is larger. Other objects may be as small, and stay with them. */
const sealBytesMax = 256
const sealsKeptMs = 30 * 24 * 60 * 60 * 1000

const pages = async (log: ObjectLog, prefix: string, visit: (objects: ReadonlyArray<ObjectInfo>) => void): Promise<void> => {
  for (let after: string | undefined; ; ) {
    const page = await log.calls.run(log.calls.store.list(prefix, { after }))
    visit(page.objects)
    if (page.next === undefined) return
    after = page.next
  }
}

const remove = async (log: ObjectLog, keys: ReadonlyArray<string>): Promise<number> => {
  if (keys.length > 0) await log.calls.run(log.calls.store.deleteMany(keys))
  return keys.length
}

/** Segments of a shard whose manifest names others. */
const sweepShard = async (log: ObjectLog, id: ShardId, keys: ReadonlyArray<string>): Promise<number> => {
  const shard = log.shardsByName.get(shardIdToString(id))
  if (shard !== undefined && shard.fault === undefined && !shard.isReleased) {
    const named = new Set(shard.runs.map(({ object }) => objectKey(id, object)))
    const others = keys.filter((key) => !named.has(key))
    if (others.length === 0) return 0
    // An earlier manifest whose answer was lost may name them, and may still arrive: behind this one it cannot.
    return (await log.store(shard, () => shard.nextManifest(shard.runs))) ? remove(log, others) : 0
  }
  const found = await readManifest(log.calls, id)
  const named = new Set(found?.manifest.runs.map(({ object }) => objectKey(id, object)))
  const isOwners = (key: string) => logOf(key.slice(key.lastIndexOf("/") + 1)) === found?.manifest.log
  return remove(
    log,
    keys.filter((key) => !named.has(key) && !isOwners(key))
  )
}

const sweepSegments = async (log: ObjectLog): Promise<number> => {
  const keysByShard = new Map<string, Array<string>>()
  await pages(log, segmentFolder, (objects) => {
    for (const { key } of objects) {
      const shard = key.slice(segmentFolder.length, key.lastIndexOf("/"))
      const keys = keysByShard.get(shard)
      if (keys === undefined) keysByShard.set(shard, [key])
      else keys.push(key)
    }
  })
  let count = 0
  for (const [name, keys] of keysByShard) {
    const id = shardIdFromString(name)
    if (id !== undefined) count += await sweepShard(log, id, keys)
  }
  return count
}

const logOfKey = (key: string): string => logOf(key.slice(logFolder.length))

/** Those of the objects of logs that no manifest needs. */
const unneeded = async (log: ObjectLog, keys: ReadonlyArray<string>): Promise<ReadonlyArray<string>> => {
  if (keys.length === 0) return keys
  const logs = new Set([log.logName])
  const named = new Set<string>()
  for (const id of await log.list()) {
    const shard = log.shardsByName.get(shardIdToString(id))
    const isOwn = shard !== undefined && shard.fault === undefined && !shard.isReleased
    const own = isOwn ? [shard.manifest, { log: shard.manifest.log, runs: shard.runs }] : []
    // The stored one counts in any case: this node may not know yet that the shard was taken from it.
    for (const manifest of [...own, (await readManifest(log.calls, id))?.manifest]) {
      if (manifest === undefined) continue
      logs.add(manifest.log)
      for (const { object } of manifest.runs) named.add(`${logFolder}${object}`)
    }
  }
  return keys.filter((key) => !named.has(key) && !logs.has(logOfKey(key)))
}

const hasBatches = async ({ calls }: ObjectLog, key: string): Promise<boolean> => {
  const number = Number(key.slice(key.lastIndexOf("/") + 1))
  const head = Number.isInteger(number) ? await readLogHead(calls, logOfKey(key), number) : undefined
  return head !== undefined && "parts" in head && head.parts.some(({ run }) => run !== undefined)
}

/** `thorough` reads the small objects, so that none with batches stays. */
type Depth = "quick" | "thorough"

const sweepLogs = async (log: ObjectLog, depth: Depth): Promise<number> => {
  const sealsBeforeMs = log.nowMs() - postponedMs() - sealsKeptMs
  const keys: Array<string> = []
  const small: Array<string> = []
  const recentLogs = new Set<string>()
  await pages(log, logFolder, (objects) => {
    for (const { key, modifiedMs, sizeBytes } of objects) {
      if (logOfKey(key) === log.logName) continue
      if (modifiedMs >= sealsBeforeMs) recentLogs.add(logOfKey(key))
      if (sizeBytes > sealBytesMax || modifiedMs < sealsBeforeMs) keys.push(key)
      else if (depth === "thorough") small.push(key)
    }
  })
  for (const key of small) if (await hasBatches(log, key)) keys.push(key)
  const found = await unneeded(log, keys)
  for (const name of new Set(found.map(logOfKey))) if (recentLogs.has(name)) await takeOver(log.calls, name, log.logName)
  // Its node may have opened a shard just before the seal.
  return remove(log, await unneeded(log, found))
}

/** Returns how many objects went. */
export const sweep = async (log: ObjectLog, depth: Depth = "quick"): Promise<number> =>
  (await sweepSegments(log)) + (await sweepLogs(log, depth))
