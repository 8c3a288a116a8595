/**
 * Finds and stores the positions of a connector that copies a Kafka topic, here and in the remote consumer group.
 *
 * Invariant: a position is used only if the remote log has no other record in the place of the last one that was copied.
 */
import { crc32c } from "@effectmq/bytes/Crc32c"
import type { RecordCursor } from "@effectmq/schemas/record/RecordCursor"
import * as Effect from "effect/Effect"
import { type Commit, type CopyPosition, commitOf, positionsToTry, type RemoteRecord } from "../../core/copyPositions.js"
import { Outage } from "../Connector.js"
import type { CopyTarget } from "../CopyTarget.js"
import type { Job } from "../Job.js"
import { errorNameOf } from "./KafkaCluster.js"
import { batchesOf, cursorOf } from "./kafkaBatches.js"
import { type Connection, leaderOf } from "./kafkaLink.js"

export type CopiedRecord = Pick<RecordCursor, "key" | "offset" | "timestampMs" | "value">

export const remoteRecordOf = ({ key, offset, timestampMs, value }: CopiedRecord): RemoteRecord => ({
  offset,
  checksum: crc32c(Buffer.concat([Buffer.from(`${timestampMs} `), key ?? Buffer.alloc(0), value ?? Buffer.alloc(0)]))
})

/** A record that retention or compaction has removed proves nothing, so its position counts as valid. */
const isInRemoteLog = async (connection: Connection, partition: number, { last }: CopyPosition): Promise<boolean> => {
  if (last === undefined) return true
  const leader = leaderOf(connection, partition)
  const [fetched] = await connection.cluster.fetch(leader, [[partition, last.offset]])
  if (errorNameOf(fetched.errorCode) === "OFFSET_OUT_OF_RANGE") {
    return last.offset < (await connection.cluster.startOffset(leader, partition))
  }
  if (fetched.errorCode !== 0) throw new Outage(`the Kafka cluster answered ${errorNameOf(fetched.errorCode)}`)
  const [first] = batchesOf(fetched)
  const cursor = first && (await cursorOf(first[0]))
  while (cursor?.next() === true) if (cursor.offset === last.offset) return remoteRecordOf(cursor).checksum === last.checksum
  return true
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
    return positions
  }

  async save(positions: ReadonlyMap<number, CopyPosition>): Promise<void> {
    const { connection, source, target } = this
    const commits = new Map<number, Commit>()
    for (const [partition, position] of positions) {
      // Another connection may be copying by now.
      if (connection.isClosed) throw new Outage("the connection was closed")
      const outage = target && (await Effect.runPromise(Effect.merge(target.save(source, partition, position))))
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
    for (const one of candidates) if (found === undefined && (await isInRemoteLog(connection, partition, one))) found = one
    const position = found ?? { next: await connection.cluster.startOffset(leaderOf(connection, partition), partition) }
    const continues = `partition ${partition} of ${connection.remoteTopic} is copied from offset ${position.next}`
    const wasCopied = commit !== undefined || destination?.stored !== undefined
    if (found !== candidates[0]) job.note(`the remote topic has a new history: ${continues}`)
    else if (wasCopied && (found === undefined || (destination?.hasForked === true && destination.stored !== undefined))) {
      job.note(`${target?.topic.name} has a new history: ${continues}`)
    }
    return position
  }
}
