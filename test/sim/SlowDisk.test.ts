/**
 * A node whose disk is much slower than the others hands its groups over. Nothing moves while all disks are slow.
 */
import { groupsOf } from "@effectmq/metadata/core/placement/Groups"
import { Metadata } from "@effectmq/metadata/Metadata"
import { forEachRecord } from "@effectmq/schemas/record/RecordCursor"
import * as Context from "effect/Context"
import { expect, it } from "vitest"
import { Disconnected } from "../../packages/testing/src/network/ClientSocket.js"
import { batchesOf, type Partition } from "../../packages/testing/src/clients/KafkaConnection.js"
import { produce, TimedCluster } from "./TimedCluster.js"

const fastMs = 2

const ownersOf = ({ run }: TimedCluster) =>
  run.nodes.slice(0, 1).flatMap(({ services }) => {
    const groups = services === undefined ? [] : groupsOf(Context.get(services, Metadata).image())
    return groups.map(({ epoch, owner }) => ({ epoch, owner }))
  })

/** Writes for this long, checks that every acknowledged record is stored, and returns the latency of each write. */
const writeFor = async (cluster: TimedCluster, partition: Partition, durationMs: number): Promise<ReadonlyArray<number>> => {
  const { world } = cluster.run
  const acknowledged: Array<string> = []
  const latenciesMs: Array<number> = []
  for (const untilMs = world.nowMs + durationMs; world.nowMs < untilMs; await world.sleep(500)) {
    const value = String(world.nowMs)
    const write = async () => {
      const offset = await produce(await cluster.connectToLeader(partition), partition, value)
      acknowledged.push(`${offset} ${value}`)
    }
    const latencyMs = await cluster.elapsedMs(write).catch((error) => {
      if (error instanceof Disconnected) return Number.POSITIVE_INFINITY
      throw error
    })
    latenciesMs.push(latencyMs)
  }
  const stored: Array<string> = []
  const { errorCode, records } = await (await cluster.connectToLeader(partition)).fetch(partition, 0, { bytesMax: 1_000_000 })
  expect(errorCode).toBe(0)
  for (const batch of batchesOf(records)) forEachRecord(batch, ({ offset, value }) => void stored.push(`${offset} ${value}`))
  expect(stored).toEqual(expect.arrayContaining(acknowledged))
  return latenciesMs
}

const simulate = (syncsMs: ReadonlyArray<number>, durationMs: number) =>
  TimedCluster.simulate(async (cluster) => {
    const partitions = await cluster.createPartitions()
    const before = ownersOf(cluster)
    cluster.syncsMs = syncsMs
    const latenciesMs = await Promise.all(partitions.map((partition) => writeFor(cluster, partition, durationMs)))
    return { before, after: ownersOf(cluster), latenciesMs }
  })

// The longer sync outlasts the barrier of a planned move.
it.each([80, 1_000, 2_500])("with syncs of %i ms on one node, writes are fast again within half a minute", async (slowMs) => {
  const { after, before, latenciesMs } = await simulate([fastMs, slowMs, fastMs], 25_000)
  expect(before.map(({ owner }) => owner)).toContain(2)
  expect(after.map(({ owner }) => owner)).not.toContain(2)
  expect(Math.max(...latenciesMs.map(([first]) => first))).toBeGreaterThan(slowMs)
  expect(Math.max(...latenciesMs.flatMap((ofPartition) => ofPartition.slice(-10)))).toBeLessThan(3 * fastMs)
})

it("moves no group while all disks are slow", async () => {
  const { after, before, latenciesMs } = await simulate([1_000, 1_200, 800], 30_000)
  expect(before).not.toEqual([])
  expect(after).toEqual(before)
  expect(latenciesMs.flat()).not.toContain(Number.POSITIVE_INFINITY)
})
