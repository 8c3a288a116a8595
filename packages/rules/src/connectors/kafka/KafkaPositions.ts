/**
 * Finds and stores the positions of a connector that copies a Kafka topic, here and in the remote consumer group.
 *
 * Invariant: a position is used only if the remote log has no other record in the place of the last one that was copied.
 */
import { crc32c } from "@effectmq/bytes/Crc32c"
import type { RecordCursor } from "@effectmq/schemas/record/RecordCursor"
import * as Effect from "effect/Effect"
import {
  type Commit,
  type CopyPosition,
  commitOf,
  positionsToTry,
  type RemoteRecord
} from "../../positions/core/copyPositions.js"
import { Outage } from "../../Connector.js"
import type { CopyTarget } from "../../positions/CopyTarget.js"
import type { Job } from "../../jobs/Job.js"
import { errorNameOf } from "@effectmq/kafka/client/errorNameOf"
import { batchesOf, cursorOf } from "./kafkaBatches.js"
import { type Connection, leaderOf } from "./kafkaLink.js"

export type CopiedRecord = Pick<RecordCursor, "key" | "offset" | "timestampMs" | "value">

export const remoteRecordOf = ({ key, offset, timestampMs, value }: CopiedRecord): RemoteRecord => ({
  offset,
  checksum: crc32c(Buffer.concat([Buffer.from(`${timestampMs} `), key ?? Buffer.alloc(0), value ?? Buffer.alloc(0)]))
})

/** `removed`: retention or compaction has removed the record. `unreached`: the log ends before it. */
const recordAt = async (
  connection: Connection,
  partition: number,
  offset: number
): Promise<RemoteRecord | "removed" | "unreached"> => {
  const leader = leaderOf(connection, partition)
  const [fetched] = await connection.cluster.fetch(leader, [[partition, offset]])
  if (errorNameOf(fetched.errorCode) === "OFFSET_OUT_OF_RANGE") {
    return offset < (await connection.cluster.startOffset(leader, partition)) ? "removed" : "unreached"
  }
  if (fetched.errorCode !== 0) throw new Outage(`the Kafka cluster answered ${errorNameOf(fetched.errorCode)}`)
  const [first] = batchesOf(fetched)
  const cursor = first && (await cursorOf(first[0]))
  while (cursor?.next() === true) if (cursor.offset === offset) return remoteRecordOf(cursor)
  return "removed"
}

/** undefined if the position is of another history of the remote log. A position that names no record yet gets the one before it. */
const confirmed = async (
  connection: Connection,
  partition: number,
  position: CopyPosition
): Promise<CopyPosition | undefined> => {
  const { last, next } = position
  const found = next === 0 ? "removed" : await recordAt(connection, partition, last?.offset ?? next - 1)
  if (found === "removed") return position
  return found === "unreached" || (last !== undefined && last.checksum !== found.checksum) ? undefined : { next, last: found }
}

export class KafkaPositions {
  private readonly source: number

  /** Without a target, the remote group alone keeps the positions of all partitions. */
  constructor(
    private readonly job: Job,
    private readonly connection: Connection,
    private readonly group: string,
    private readonly target: CopyTarget | undefined
  ) {
    this.source = crc32c(Buffer.from(`${connection.remoteTopic} ${group}`))
  }

  /** The positions from which these partitions are copied. They are stored, so that they name the present history. */
  async resume(partitions: ReadonlyArray<number>): Promise<ReadonlyMap<number, CopyPosition>> {
    const commits = await this.connection.cluster.committedOffsets(this.group, partitions)
    const positions = new Map<number, CopyPosition>()
    for (const partition of partitions) positions.set(partition, await this.find(partition, commits.get(partition)))
    await this.save(positions)
    for (const partition of partitions) this.target?.confirmTakeover(partition)
    return positions
  }

  async save(positions: ReadonlyMap<number, CopyPosition>): Promise<void> {
    const { connection, source, target } = this
    const commits = new Map<number, Commit>()
    for (const [partition, position] of positions) {
      // Another connection may be copying by now.
      if (connection.isClosed) throw new Outage("the connection was closed")
      const outage = target && (await Effect.runPromise(Effect.catch(target.save(source, partition, position), Effect.succeed)))
      if (outage instanceof Outage) throw outage
      const commit = target && commitOf(target.destinationOf(source, partition), position)
      commits.set(partition, commit ?? { offset: position.next, metadata: "" })
    }
    if (commits.size > 0) await connection.cluster.commit(this.group, commits)
  }

  private async find(partition: number, commit: Commit | undefined): Promise<CopyPosition> {
    const { connection, job, target } = this
    const destination = target?.destinationOf(this.source, partition)
    const committed = commit === undefined ? [] : [{ next: commit.offset }]
    const candidates: ReadonlyArray<CopyPosition> = destination === undefined ? committed : positionsToTry(destination, commit)
    let found: CopyPosition | undefined
    let hasRemoteForked = false
    for (const one of candidates) {
      found ??= await confirmed(connection, partition, one)
      hasRemoteForked ||= found === undefined
    }
    const position = found ?? { next: await connection.cluster.startOffset(leaderOf(connection, partition), partition) }
    const hasLocalForked = destination?.stored === undefined ? commit !== undefined && found === undefined : destination.hasForked
    if (hasRemoteForked || hasLocalForked) {
      const forked = hasRemoteForked ? "the remote topic" : target?.topic.name
      job.note(
        `${forked} has a new history: partition ${partition} of ${connection.remoteTopic} is copied from offset ${position.next}`
      )
    }
    return position
  }
}
