/**
 * Three workers of a shared subscription with a standing backlog get the oldest jobs first, on one node and on three.
 */
import { setTimeout as sleep } from "node:timers/promises"
import * as Presets from "@effectmq/server/Presets"
import { simulateCluster } from "@effectmq/testing/ClusterSimulation"
import mqtt from "mqtt"
import { expect, it } from "vitest"

const roles = ["meta", "journal", "broker"] as const
const backlogCount = 60
const jobCount = 150

interface Case {
  readonly nodeIds: ReadonlyArray<number>
  readonly isPersistent: boolean
  /** For each worker, the time that it needs for a job. */
  readonly jobMs: ReadonlyArray<number>
}

/** Each finished job is replaced by a new one. Returns the numbers of the jobs in the order in which they started. */
const startOrder = async ({ isPersistent, jobMs, nodeIds }: Case): Promise<ReadonlyArray<number>> => {
  const topic = `jobs/${nodeIds.join("")}/${isPersistent}/${jobMs.join("-")}`
  const publisher = await mqtt.connectAsync("mqtt://node-1:1883")
  const started: Array<number> = []
  let publishedCount = 0
  const publish = () => void (publishedCount < jobCount && publisher.publish(topic, `${publishedCount++}`, { qos: 1 }))
  for (const [at, nodeId] of nodeIds.entries()) {
    const properties = { receiveMaximum: 1, sessionExpiryInterval: isPersistent ? 3600 : 0 }
    const options = { protocolVersion: 5, clientId: `${topic}/${at}`, clean: !isPersistent, keepalive: 0, properties } as const
    const worker = await mqtt.connectAsync(`mqtt://node-${nodeId}:1883`, options)
    worker.handleMessage = ({ payload }, acknowledge) => {
      started.push(Number(payload))
      setTimeout(() => {
        acknowledge()
        publish()
      }, jobMs[at])
    }
    await worker.subscribeAsync(`$share/workers/${topic}`, { qos: 1 })
  }
  for (let count = 0; count < backlogCount; count++) {
    publish()
    await sleep(jobMs.every((ms) => ms === jobMs[0]) ? 0 : 50)
  }
  while (started.length < jobCount) await sleep(100)
  expect(started.toSorted((left, right) => left - right)).toEqual(Array.from({ length: jobCount }, (_, job) => job))
  return started
}

/** By how many later jobs one job was overtaken at most. Only the jobs from `firstJob` on count as overtaking. */
const overtakenMax = (started: ReadonlyArray<number>, firstJob: number): number =>
  Math.max(...started.map((job, at) => started.slice(0, at).filter((earlier) => earlier > job && earlier >= firstJob).length))

const placements = [
  { nodeIds: [1, 2, 3], isPersistent: false },
  { nodeIds: [1, 2, 3], isPersistent: true },
  { nodeIds: [1, 1, 1], isPersistent: false }
]

// Jobs arrive at 15 to 20 a second. A job may fall behind by about one second, and by one more turn if its worker is slower than the others.
// That second is the difference in waits below which busy workers exchange no jobs. Equal workers reach it too, if a slow commit makes one
// shard group look idle for a moment, so that the others pass jobs to it.
// Their backlog arrives within that second, so its jobs count as equally old, however slow the workers are. The second limit leaves them out.
// For slow workers it is the jobs of that second and of two turns, because a job that is passed on waits for a turn on each side.
it.each([
  ["equal", [200, 200, 200], 15, 15],
  ["equal and slow", [700, 700, 700], 15, 10],
  ["unequal", [200, 200, 1000], 40, 40],
  ["stuck or working", [200, 200, 600_000], 20, 20]
])("few jobs overtake an older one among workers that are %s", async (_, jobMs, countMax, afterBacklogMax) => {
  let orders: ReadonlyArray<ReadonlyArray<number>> = []
  const workers = async () => {
    orders = await Promise.all(placements.map((placement) => startOrder({ ...placement, jobMs })))
  }
  const scenario = { seed: 1, nodes: [roles, roles, roles], faults: [], processFaults: [] }
  const { violations } = await simulateCluster(Presets.simulated(), scenario, {
    application: () => ({ workload: { workers }, goals: { "all jobs have started": () => orders.length > 0 } })
  })
  expect(violations).toEqual([])
  for (const started of orders) {
    expect(overtakenMax(started, 0)).toBeLessThanOrEqual(countMax)
    expect(overtakenMax(started, backlogCount)).toBeLessThanOrEqual(afterBacklogMax)
  }
})
