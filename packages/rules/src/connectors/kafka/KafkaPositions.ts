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
import { Outage, outageOf } from "../../Connector.js"
import type { CopyTarget } from "../../positions/CopyTarget.js"
import type { Job } from "../../jobs/Job.js"
import { errorNameOf } from "@effectmq/kafka/client/errorNameOf"
import type { Leader } from "@effectmq/kafka/client/RemoteTopic"
import { batchesOf, cursorOf } from "./kafkaBatches.js"
import type { Connection } from "./kafkaLink.js"
import type { CopyResults } from "./LeaderFetchers.js"

export type CopiedRecord = Pick<RecordCursor, "key" | "offset" | "timestampMs" | "value">

export const remoteRecordOf = ({ key, offset, timestampMs, value }: CopiedRecord): RemoteRecord => ({
  offset,
  checksum: crc32c(Buffer.concat([Buffer.from(`${timestampMs} `), key ?? Buffer.alloc(0), value ?? Buffer.alloc(0)]))
})

/** `removed`: retention or compaction has removed the record. `unreached`: the log ends before it. */
const recordAt = async (
  connection: Connection,
  leader: Leader,
  partition: number,
  offset: number
): Promise<RemoteRecord | "removed" | "unreached"> => {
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
  leader: Leader,
  partition: number,
  position: CopyPosition
): Promise<CopyPosition | undefined> => {
  const { last, next } = position
  const found = next === 0 ? "removed" : await recordAt(connection, leader, partition, last?.offset ?? next - 1)
  if (found === "removed") return position
  return found === "unreached" || (last !== undefined && last.checksum !== found.checksum) ? undefined : { next, last: found }
}

export class KafkaPositions {
  private readonly source: number
  /** The latest positions that the remote group does not have yet. */
  private readonly uncommitted = new Map<number, Commit>()
  /** The end of the last commit that was started. It never rejects. */
  private lastCommit: Promise<unknown> = Promise.resolve()
  private nextCommit: Promise<void> | undefined
  private failingSinceMs: number | undefined
  private isClosed = false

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
  async resume(leader: Leader, partitions: ReadonlyArray<number>): Promise<CopyResults> {
    await this.lastCommit
    const commits = await this.connection.cluster.committedOffsets(this.group, partitions)
    const results = new Map<number, CopyPosition | Outage>()
    const positions = new Map<number, CopyPosition>()
    for (const partition of partitions) {
      const result = await this.find(leader, partition, commits.get(partition)).catch(outageOf)
      results.set(partition, result)
      if (!(result instanceof Outage)) positions.set(partition, result)
    }
    await this.store(positions)
    await this.commit()
    for (const partition of positions.keys()) this.target?.confirmTakeover(partition)
    return results
  }

  /** The commit to the remote group follows in the background, so the copy goes on while the group's coordinator is down. */
  async save(positions: ReadonlyMap<number, CopyPosition>): Promise<void> {
    await this.store(positions)
    if (this.uncommitted.size === 0 || this.nextCommit !== undefined) return
    this.commit().catch((error) => {
      if (this.isClosed || this.connection.isClosed) return
      this.job.noteProblem(this, outageOf(error), (this.failingSinceMs ??= performance.now()))
    })
  }

  /** Waits for the commits that were started. */
  async close(): Promise<void> {
    this.isClosed = true
    this.job.tally.problems.delete(this)
    await this.lastCommit
  }

  /** One commit is in flight at a time, and the next one takes all positions that were stored meanwhile. */
  private commit(): Promise<void> {
    this.nextCommit ??= this.lastCommit.then(async () => {
      this.nextCommit = undefined
      const commits = new Map(this.uncommitted)
      if (commits.size > 0) await this.connection.cluster.commit(this.group, commits)
      for (const [partition, commit] of commits)
        if (this.uncommitted.get(partition) === commit) this.uncommitted.delete(partition)
      this.failingSinceMs = undefined
      this.job.tally.problems.delete(this)
    })
    this.lastCommit = this.nextCommit.catch(() => undefined)
    return this.nextCommit
  }

  private async store(positions: ReadonlyMap<number, CopyPosition>): Promise<void> {
    const { connection, source, target } = this
    for (const [partition, position] of positions) {
      // Another connection may be copying by now.
      if (connection.isClosed) throw new Outage("the connection was closed")
      const outage = target && (await Effect.runPromise(Effect.catch(target.save(source, partition, position), Effect.succeed)))
      if (outage instanceof Outage) throw outage
      const commit = target && commitOf(target.destinationOf(source, partition), position)
      this.uncommitted.set(partition, commit ?? { offset: position.next, metadata: "" })
    }
  }

  private async find(leader: Leader, partition: number, commit: Commit | undefined): Promise<CopyPosition> {
    const { connection, job, target } = this
    const destination = target?.destinationOf(this.source, partition)
    const committed = commit === undefined ? [] : [{ next: commit.offset }]
    const candidates: ReadonlyArray<CopyPosition> = destination === undefined ? committed : positionsToTry(destination, commit)
    let found: CopyPosition | undefined
    let hasRemoteForked = false
    for (const one of candidates) {
      found ??= await confirmed(connection, leader, partition, one)
      hasRemoteForked ||= found === undefined
    }
    const position = found ?? { next: await connection.cluster.startOffset(leader, partition) }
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
