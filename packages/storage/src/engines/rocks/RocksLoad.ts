/**
 * From an open database to the shards that it has: their names and runs are read, no batches.
 */
import { shardIdFromString } from "@effectmq/schemas/ShardId"
import type { ShardOptions } from "../../Shard.js"
import { definiteError } from "../../WriteOutcome.js"
import type { EngineWitness } from "../../disk/EngineWitness.js"
import { decodeRun, decodeShard, decodeSyncCount, runKeys, shardKeys, shardNumberOf, syncKeys } from "./RocksKeys.js"
import type { RocksLog } from "./RocksLog.js"
import { scan } from "./RocksReads.js"
import { RocksShard } from "./RocksShard.js"

/** How a shard is kept until its owner opens it and says so. */
const optionsUntilOpened: ShardOptions = { durability: "fsync", cleanup: "delete" }

/** RocksDB takes a truncated or damaged log for a shorter one. Rejects with `corrupt` if the witness knows of later writes. */
export const checkWitness = async (log: RocksLog, witness: EngineWitness, directory: string): Promise<void> => {
  const [witnessed = 0] = (await witness.read(1)) ?? []
  await scan(log.database, syncKeys, (_, value) => {
    log.syncCount = decodeSyncCount(value) ?? witnessed
    return false
  })
  log.witness = witness
  if (log.syncCount >= witnessed) return
  await witness.preserve()
  const advice = `Restore its files, or delete ${witness.path} to start without those writes`
  const message = `${directory} lacks ${witnessed - log.syncCount} acknowledged writes. ${advice}`
  throw definiteError({ reason: "corrupt", message })
}

export const loadShards = async (log: RocksLog): Promise<void> => {
  const shardsByNumber = new Map<number, RocksShard>()
  await scan(log.database, shardKeys, (key, value) => {
    const { cleanEnd, name, startOffset } = decodeShard(value)
    const id = shardIdFromString(name)
    if (id === undefined) throw definiteError({ reason: "corrupt", message: `the database names a shard ${name}` })
    const shard = new RocksShard(log, id, shardNumberOf(key), optionsUntilOpened)
    shard.start = startOffset
    shard.cleanEnd = cleanEnd
    shard.end = startOffset
    log.add(name, shard)
    shardsByNumber.set(shard.number, shard)
    return true
  })
  const ownerless = new Set<number>()
  await scan(log.database, runKeys, (key, value) => {
    const shard = shardsByNumber.get(shardNumberOf(key))
    const run = decodeRun(key, value)
    if (shard === undefined) ownerless.add(shardNumberOf(key))
    else {
      shard.runs.push(run)
      shard.bytes += run.sizeBytes
      shard.end = run.endOffset
    }
    return true
  })
  for (const shard of shardsByNumber.values()) {
    shard.end = Math.max(shard.end, shard.start)
    shard.committed = shard.end
    shard.tailStart = shard.end
    // A crash may have come before what lies there was cleared.
    if (shard.runs.length > 0 && shard.runs[0].endOffset <= shard.start) log.moved(shard, undefined)
  }
  log.nextShardNumber = [...shardsByNumber.keys(), ...ownerless].reduce((max, number) => Math.max(max, number), 0) + 1
  for (const number of ownerless) log.sweep(number)
}
