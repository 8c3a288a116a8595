/**
 * Where the object engine keeps what.
 *
 * | key                                   | holds                                                                       |
 * | ------------------------------------- | --------------------------------------------------------------------------- |
 * | `manifests/<shard>`                   | who owns the shard, and where its batches are                               |
 * | `segments/<shard>/<log>.<number>`     | batches of the shard and their index; made while that log was its owner's    |
 * | `log/<log>/<number>`                  | what gathered of all shards of an owner; or the seal that ended the log      |
 * | `log/<log>/s<level>-<times>-<number>` | a shared object: merged runs of many shards, sorted by shard                |
 * | `log/<log>/checkpoint`                | where to begin reading the log, and the runs that no manifest lists         |
 * | `topics/<tenant>/<topic>`             | the definition of a topic, for a cluster that knows nothing of it yet        |
 * | `keys/<id>`                           | a node's key for encryption at rest, wrapped by the master key               |
 *
 * A run names its object briefly: by its key without `log/`, or as `<log>.<number>` for a segment.
 */
import { type ShardId, shardIdFromString, shardIdToString } from "@effectmq/schemas/ShardId"

export const manifestFolder = "manifests/"
export const segmentFolder = "segments/"
export const logFolder = "log/"
export const keyFolder = "keys/"
export const definitionFolder = "topics/"

/** Keys cannot have the `~` before a shard group's number. */
const keyOf = (id: ShardId): string => shardIdToString(id).replace("~", "=")

export const manifestKey = (id: ShardId): string => `${manifestFolder}${keyOf(id)}`

export const definitionKey = (tenant: string, topic: string): string => `${definitionFolder}${tenant}/${topic}`

export const shardOfManifest = (key: string): ShardId | undefined =>
  shardIdFromString(key.slice(manifestFolder.length).replace("=", "~"))

export const segmentsKey = (id: ShardId): string => `${segmentFolder}${keyOf(id)}/`

export const logObject = (log: string, number: number): string => `${log}/${String(number).padStart(12, "0")}`

export const checkpointKey = (log: string): string => `${logFolder}${log}/checkpoint`

/** Whether the object holds runs of many shards: a log object or a shared object. */
export const isOfLog = (object: string): boolean => object.includes("/")

/** The number of a log object. NaN for any other object of a log. */
export const numberOf = (object: string): number => Number(object.slice(object.lastIndexOf("/") + 1))

/** A level is one digit of the name. */
export const levelMax = 9

export interface SharedTimes {
  /** When the oldest batch of the object was first merged. */
  readonly oldestMs: number
  readonly createdAtMs: number
}

/** The name carries what a later owner needs to schedule the object's next merge. The times are rounded down to seconds. */
export const sharedObject = (log: string, name: SharedTimes & { readonly level: number; readonly number: number }): string => {
  const numbers = [name.oldestMs / 1000, name.createdAtMs / 1000, name.number]
  return `${log}/s${name.level}-${numbers.map((one) => Math.floor(one).toString(36)).join("-")}`
}

/** 0 for a log object, from 1 on for a shared object, and -1 for a segment. */
export const levelOf = (object: string): number => {
  const slash = object.indexOf("/")
  if (slash < 0) return -1
  return object[slash + 1] === "s" ? Number(object[slash + 2]) : 0
}

/** undefined unless the object is a shared object. */
export const sharedTimesOf = (object: string): SharedTimes | undefined => {
  if (levelOf(object) < 1) return undefined
  const [, oldest, created] = object.slice(object.indexOf("/")).split("-")
  return { oldestMs: Number.parseInt(oldest, 36) * 1000, createdAtMs: Number.parseInt(created, 36) * 1000 }
}

/** The key of an object that a run of the shard names. */
export const objectKey = (id: ShardId, object: string): string =>
  isOfLog(object) ? `${logFolder}${object}` : `${segmentsKey(id)}${object}`

/** The log whose owner made the object. */
export const logOf = (object: string): string => object.split(/[./]/, 1)[0] as string
