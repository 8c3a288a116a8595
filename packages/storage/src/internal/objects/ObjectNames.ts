/**
 * Where the object engine keeps what.
 *
 * | key                                   | holds                                                                       |
 * | ------------------------------------- | --------------------------------------------------------------------------- |
 * | `manifests/<shard>`                   | who owns the shard, and where its batches are                               |
 * | `segments/<shard>/<log>.<number>`     | batches of the shard and their index; made while that log was its owner's    |
 * | `log/<log>/<number>`                  | what gathered of all shards of an owner; or the seal that ended the log      |
 * | `log/<log>/checkpoint`                | where to begin reading the log                                              |
 * | `topics/<tenant>/<topic>`             | the definition of a topic, for a cluster that knows nothing of it yet        |
 * | `keys/<id>`                           | a node's key for encryption at rest, wrapped by the master key               |
 *
 * A run names its object briefly: `<log>/<number>` or `<log>.<number>`.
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

export const isOfLog = (object: string): boolean => object.includes("/")

/** The key of an object that a run of the shard names. */
export const objectKey = (id: ShardId, object: string): string =>
  isOfLog(object) ? `${logFolder}${object}` : `${segmentsKey(id)}${object}`

/** The log whose owner made the object. */
export const logOf = (object: string): string => object.split(/[./]/, 1)[0] as string
