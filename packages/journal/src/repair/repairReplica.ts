/**
 * Repairs a replica's damaged segments in place, from whichever replicas can be reached. It needs neither a quorum nor an owner, and the
 * replica goes on counting meanwhile.
 *
 * Each piece comes from the first replica that can read it, this one included. So a shard is recovered even if every replica is damaged,
 * as long as they are damaged in different places. A compacted shard must come whole from one other replica.
 */
import type { NodeLinkAcceptor } from "@effectmq/network/nodes/NodeTransport"
import type { RepairRequest } from "@effectmq/schemas/journal/RepairMessage"
import { batchBaseOffset } from "@effectmq/schemas/record/RecordBatch"
import type { ShardId } from "@effectmq/schemas/ShardId"
import type { DamagedRange, SoundCopy } from "@effectmq/storage/ports/ShardDamage"
import { definiteError } from "@effectmq/storage/WriteOutcome"
import { asStorageError, keyOf } from "../storageCalls.js"
import { RepairLink } from "./RepairLink.js"
import { type RepairPiece, readForRepair } from "./readForRepair.js"
import { journalTopic } from "../replica/JournalStore.js"
import type { Replica } from "../replica/Replica.js"

export interface RepairOptions {
  readonly groupId: number
  readonly replica: Replica
  /** The other nodes that store the group. */
  readonly others: ReadonlyArray<number>
  readonly connect: (nodeId: number, acceptor: NodeLinkAcceptor) => Promise<unknown>
}

interface Source {
  readonly name: string
  read(request: RepairRequest): Promise<RepairPiece>
}

const noCopy = (message: string) => definiteError({ reason: "corrupt", message })

/** One attempt to collect a range of a shard. */
class RangeCopy {
  /** A replica has let the records before this offset expire, and no other had them. */
  expiredBefore = 0

  constructor(private readonly shard: Omit<RepairRequest, "offset" | "holdsCompaction">) {}

  async *batches(given: ReadonlyArray<Source>, { from, isCompacted, to }: DamagedRange): AsyncGenerator<Uint8Array> {
    const sources = [...given]
    for (let offset = from; offset < to;) {
      const { batches, nextOffset } = await this.piece(sources, { ...this.shard, offset, holdsCompaction: isCompacted })
      yield* batches.filter((batch) => batchBaseOffset(batch) < to)
      offset = nextOffset
    }
  }

  /** Moves the source that answered to the front. */
  private async piece(sources: Array<Source>, request: RepairRequest): Promise<Omit<RepairPiece, "startOffset">> {
    const problems: Array<string> = []
    const laterStarts: Array<number> = []
    for (const [index, source] of sources.entries()) {
      const piece = await source
        .read(request)
        .catch((cause) => void problems.push(`${source.name}: ${asStorageError(cause).message}`))
      if (piece === undefined) continue
      if (piece.startOffset > request.offset) laterStarts.push(piece.startOffset)
      else if (piece.nextOffset > request.offset) {
        sources.unshift(...sources.splice(index, 1))
        return piece
      }
    }
    if (laterStarts.length === 0) throw noCopy(`no replica has a sound copy of offset ${request.offset} (${problems.join("; ")})`)
    this.expiredBefore = Math.min(...laterStarts)
    return { batches: [], nextOffset: this.expiredBefore }
  }
}

const repairShard = async (
  { groupId, replica }: RepairOptions,
  key: string,
  others: ReadonlyArray<Source>,
  repair: (copy: SoundCopy) => Promise<void>
): Promise<void> => {
  const held = await replica.shards.openings.open(key)
  if (held === undefined || others.length === 0) throw noCopy("no other replica can be reached")
  const own: Source = { name: "this node", read: (request) => readForRepair(replica, request) }
  for (const [index, other] of others.entries()) {
    const copy = new RangeCopy({ groupId, key, born: held.born, lineage: replica.position.lineage })
    let hasAlternative = false
    try {
      await repair((range) => {
        hasAlternative = range.isCompacted && index < others.length - 1
        return copy.batches(range.isCompacted ? [other] : [own, ...others], range)
      })
    } catch (error) {
      if (hasAlternative) continue
      throw error
    }
    if (copy.expiredBefore > 0) await replica.options.run(held.shard.trim(copy.expiredBefore))
    return
  }
}

/** The journal's own shards differ between replicas, but the replica has their content in memory. */
const storeCopy = (replica: Replica, id: ShardId): SoundCopy =>
  async function* ({ to }) {
    await replica.supersedeStored(id, to)
    yield* []
  }

/** Repairs one segment for each damage that the engines report. Returns why any of them remains. */
export const repairReplica = async (options: RepairOptions): Promise<ReadonlyArray<string>> => {
  const { connect, others, replica } = options
  await replica.loaded()
  const links = others.map((nodeId) => ({ nodeId, link: new RepairLink() }))
  const problems: Array<string> = []
  try {
    const reached = await Promise.allSettled(links.map(({ link, nodeId }) => connect(nodeId, link.accept)))
    const sources = links.flatMap(
      ({ link, nodeId }, index): ReadonlyArray<Source> =>
        reached[index]?.status === "fulfilled" ? [{ name: `node ${nodeId}`, read: (request) => link.read(request) }] : []
    )
    for (const engine of replica.options.engines) {
      for (const { id, message } of engine.damage?.() ?? []) {
        const repair = async (copy: SoundCopy) => engine.repair && replica.options.run(engine.repair(id, copy))
        const repairing =
          id.topic === journalTopic
            ? repair(storeCopy(replica, id))
            : repairShard(options, keyOf(engine.name, id), sources, repair)
        await repairing.catch((cause) =>
          problems.push(`${message}, and cannot be repaired yet: ${asStorageError(cause).message}`)
        )
      }
    }
  } finally {
    for (const { link } of links) link.close()
  }
  return problems
}
