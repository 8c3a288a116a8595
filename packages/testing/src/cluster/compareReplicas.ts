/**
 * Reads the file engine of every node: each replica of a group must have all shards that another has, as far, with the same records.
 */
import { groupsOf } from "@effectmq/metadata/core/placement/Groups"
import { Metadata } from "@effectmq/metadata/Metadata"
import { forEachRecord } from "@effectmq/schemas/record/RecordCursor"
import { replayShard } from "@effectmq/storage/shards/replayShard"
import { ShardEngines } from "@effectmq/storage/ShardEngines"
import * as Cause from "effect/Cause"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Schedule from "effect/Schedule"
import type { ClusterNode } from "./ClusterNode.js"
import type { Run } from "./Run.js"

interface Copy {
  readonly start: number
  readonly end: number
  /** Trimming and compaction may have removed some. */
  readonly records: ReadonlyMap<number, string>
}

const catchUpMs = 2_000
const looksMax = 15
/** Nobody trims the topics of the Kafka workloads, and no run lasts as long as their retention. */
const untrimmedShards = /^\d+\/default\/(orders|audit|payments)\/\d+$/
/** While the replicas are compared, an auto-delete queue may end, and a node may still be removing the topic that `fillDisks` has deleted. */
const removableShards = /^\d+\/default\/(__amqp(-passing)?\.|filler\/)/

/** By `<group>/<tenant>/<topic>/<partition>`. A journal's own log differs between replicas. */
const copiesOn = (nodeId: number) =>
  Effect.gen(function* () {
    const engine = yield* (yield* ShardEngines).engine("file")
    const copies = new Map<string, Copy>()
    for (const id of yield* engine.list) {
      if (id.topic.startsWith("__effectmq-journal")) continue
      const shard = yield* engine.open(id, { durability: "fsync", cleanup: "delete" })
      const records = new Map<number, string>()
      yield* replayShard(shard, shard.startOffset(), (batch) =>
        forEachRecord(batch, ({ key, offset, value }) => void records.set(offset, `${key}=${value}`))
      )
      const [tenant, groupId = nodeId] = id.tenant.split("~")
      copies.set(`${groupId}/${tenant}/${id.topic}/${id.partition}`, {
        start: shard.startOffset(),
        end: shard.committedOffset(),
        records
      })
    }
    return { copies, groups: groupsOf((yield* Metadata).image()) }
  })

/** A read may be the first to find a damaged segment, which is then repaired. */
const read = async (node: ClusterNode) => {
  const exit = await node.run(Effect.retry(copiesOn(node.nodeId), { times: 20, schedule: Schedule.spaced(1000) }))
  if (Exit.isSuccess(exit)) return { nodeId: node.nodeId, ...exit.value }
  throw new Error(`the shards of node ${node.nodeId} cannot be read: ${Cause.squash(exit.cause)}`)
}

type Stored = Awaited<ReturnType<typeof read>>

/** Leaves out the removable shards that the node has removed since. One that remains on any replica is still compared. */
const withoutRemovedShards = (earlier: Stored, now: Stored): Stored => ({
  ...earlier,
  copies: new Map([...earlier.copies].filter(([name]) => !removableShards.test(name) || (now.copies.get(name)?.end ?? 0) > 0))
})

/** Answers where `later` has not come as far as `earlier` was. */
const compare = (run: Run, earlier: Stored, later: Stored): ReadonlyArray<string> =>
  [...earlier.copies].flatMap(([name, { end, records }]) => {
    const { replicas = [] } = later.groups.find(({ groupId }) => name.startsWith(`${groupId}/`)) ?? {}
    if (earlier.nodeId === later.nodeId || !replicas.includes(earlier.nodeId) || !replicas.includes(later.nodeId)) return []
    const other = later.copies.get(name)
    const differs = [...records].find(([offset, record]) => (other?.records.get(offset) ?? record) !== record)
    const where = `${name} on the nodes ${earlier.nodeId} and ${later.nodeId}`
    if (differs !== undefined) run.violation(`${where} differs at offset ${differs[0]}`)
    run.count("shards compared")
    return (other?.end ?? 0) < end ? [`${where} ends at ${end} and ${other?.end}`] : []
  })

export const compareReplicas = async (run: Run): Promise<void> => {
  const before = await Promise.all(run.nodes.map(read))
  for (const { copies, nodeId } of before) {
    for (const [name, { start }] of copies)
      if (start > 0 && untrimmedShards.test(name)) run.violation(`node ${nodeId} has deleted ${name} up to offset ${start}`)
  }
  for (let look = 1; ; look++) {
    await run.world.sleep(catchUpMs)
    const now = await Promise.all(run.nodes.map(read))
    const remaining = before.map((earlier, index) => withoutRemovedShards(earlier, now[index] as Stored))
    const [behind] = remaining.flatMap((earlier) => now.flatMap((later) => compare(run, earlier, later)))
    if (behind === undefined) return
    if (look === looksMax) return run.violation(behind)
  }
}
