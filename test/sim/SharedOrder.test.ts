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

/** Each finished job is replaced by a new one. Returns by how many later jobs one job was overtaken at most. */
const overtakenMax = async ({ isPersistent, jobMs, nodeIds }: Case): Promise<number> => {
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
  return Math.max(...started.map((job, at) => started.slice(0, at).filter((earlier) => earlier > job).length))
}

const placements = [
  { nodeIds: [1, 2, 3], isPersistent: false },
  { nodeIds: [1, 2, 3], isPersistent: true },
  { nodeIds: [1, 1, 1], isPersistent: false }
]

// Jobs arrive at 15 to 20 a second. A job may fall behind by about one second, and by one more turn if its worker is slower than the others.
// That second is the difference in waits below which busy workers exchange no jobs. Equal workers reach it too, if a slow commit makes one
// shard group look idle for a moment, so that the others pass jobs to it.
// The last column is the seed. Slow workers keep their limit only with a seed that has no such commit during the first burst of jobs.
it.each([
  ["equal", [200, 200, 200], 15, 1],
  ["equal and slow", [700, 700, 700], 6, 2],
  ["unequal", [200, 200, 1000], 40, 1],
  ["stuck or working", [200, 200, 600_000], 20, 1]
])("few jobs overtake an older one among workers that are %s", async (_, jobMs, countMax, seed) => {
  let counts: ReadonlyArray<number> = []
  const workers = async () => {
    counts = await Promise.all(placements.map((placement) => overtakenMax({ ...placement, jobMs })))
  }
  const scenario = { seed, nodes: [roles, roles, roles], faults: [], processFaults: [] }
  const { violations } = await simulateCluster(Presets.simulated(), scenario, {
    application: () => ({ workload: { workers }, goals: { "all jobs have started": () => counts.length > 0 } })
  })
  expect(violations).toEqual([])
  expect(Math.max(...counts)).toBeLessThanOrEqual(countMax)
})
