/**
 * Reads the file engine of every node: each replica of a group must have all shards that its owner has, as far, with the same records.
 */
import { groupsOf } from "@effectmq/metadata/core/Groups"
import { Metadata } from "@effectmq/metadata/Metadata"
import { forEachRecord } from "@effectmq/schemas/record/RecordCursor"
import { replayShard } from "@effectmq/storage/replayShard"
import { ShardEngines } from "@effectmq/storage/ShardEngines"
import * as Cause from "effect/Cause"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import type { ClusterNode } from "./ClusterNode.js"
import type { Run } from "./Run.js"

interface Copy {
  readonly end: number
  /** Trimming and compaction may have removed some. */
  readonly records: ReadonlyMap<number, string>
}

const catchUpMs = 3_000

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
      copies.set(`${groupId}/${tenant}/${id.topic}/${id.partition}`, { end: shard.committedOffset(), records })
    }
    return { copies, groups: groupsOf((yield* Metadata).image()) }
  })

export const compareReplicas = async (run: Run): Promise<void> => {
  const read = async (node: ClusterNode) => {
    const exit = await node.run(Effect.retry(copiesOn(node.nodeId), { times: 3 }))
    if (Exit.isSuccess(exit)) return exit.value
    throw new Error(`the shards of node ${node.nodeId} cannot be read: ${Cause.squash(exit.cause)}`)
  }
  const before = await Promise.all(run.nodes.map(read))
  await run.world.sleep(catchUpMs)
  for (const node of run.nodes) {
    const { copies, groups } = await read(node)
    for (const { groupId, replicas } of groups.filter((group) => group.replicas.includes(node.nodeId))) {
      for (const [at, { nodeId }] of run.nodes.entries()) {
        for (const [name, { end, records }] of replicas.includes(nodeId) ? (before[at]?.copies ?? []) : []) {
          if (!name.startsWith(`${groupId}/`)) continue
          const own = copies.get(name)
          const differs = [...records].find(([offset, record]) => (own?.records.get(offset) ?? record) !== record)
          const where = `${name} on the nodes ${nodeId} and ${node.nodeId}`
          if (differs !== undefined) run.violation(`${where} differs at offset ${differs[0]}`)
          if ((own?.end ?? 0) < end) run.violation(`${where} ends at ${end} and ${own?.end}`)
          run.count("shards compared")
        }
      }
    }
  }
}
