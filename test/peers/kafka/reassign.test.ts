/**
 * `kafka-reassign-partitions` on three nodes, under a transactional producer.
 */
import { writeFileSync } from "node:fs"
import { join } from "node:path"
import { setTimeout as sleep } from "node:timers/promises"
import { expect, it, onTestFailed, onTestFinished } from "vitest"
import { ClusterProcesses } from "../../support/ClusterProcesses.js"
import { until } from "../../support/Until.js"
import { startToolShell } from "./ToolShell.js"

interface Placement {
  readonly topic: string
  readonly partition: number
  readonly replicas: ReadonlyArray<number>
}

const patienceMs = 90_000

it("generates, executes, lists, cancels and verifies plans, and no transaction is lost", { timeout: 600_000 }, async () => {
  const [cluster, shell] = await Promise.all([
    ClusterProcesses.start({ nodes: 3, settings: { "log.level": "info" }, hasAllProtocols: true }),
    startToolShell("Transactor")
  ])
  onTestFinished(() => shell.stop().then(() => cluster.remove()))
  onTestFailed(() => console.log(cluster.nodeIds.map((nodeId) => cluster.node(nodeId).output.slice(-4000)).join("\n------\n")))
  const eventually = async (look: () => Promise<string>, holds: (seen: string) => boolean) => {
    let seen = ""
    await until(
      async () => holds((seen = await look().catch(String))) || sleep(300, false),
      () => seen,
      patienceMs
    )
  }
  const untilWhole = () =>
    eventually(
      async () => String((await cluster.status(1))?.groups?.map(({ state }) => state)),
      (states) => /^(online,?){3,}$/.test(states)
    )
  const servers = [1, 2].map((nodeId) => `127.0.0.1:${cluster.node(nodeId).kafkaPort}`).join(",")
  const toolOf = (name: string) => (line: string) =>
    shell.run(`org.apache.kafka.tools.${name}`, "--bootstrap-server", servers, ...line.split(" "))
  const [topics, reassign] = [toolOf("TopicCommand"), toolOf("reassign.ReassignPartitionsCommand")]
  const fileOf = (content: object) => {
    const file = join(shell.folder, "plan.json")
    writeFileSync(file, JSON.stringify({ version: 1, ...content }))
    return file
  }
  const withPlan = (words: string, partitions: ReadonlyArray<Placement>) =>
    reassign(`${words} --reassignment-json-file ${fileOf({ partitions })}`)
  const planOf = (topic: string, ...lists: ReadonlyArray<ReadonlyArray<number>>) =>
    lists.map((replicas, partition) => ({ topic, partition, replicas }))
  const untilDone = async (plan: ReadonlyArray<Placement>) => {
    await eventually(
      () => withPlan("--verify", plan),
      (output) => output.match(/is completed/g)?.length === plan.length
    )
    await eventually(
      () => topics(`--describe --topic ${plan[0].topic}`),
      (output) =>
        plan.every(({ partition, replicas }) =>
          output.includes(`: ${partition}\tLeader: ${replicas[0]}\tReplicas: ${replicas}\t`)
        )
    )
    await shell.run("Transactor", "progress")
  }

  await untilWhole()
  await topics("--create --topic orders --partitions 3 --replication-factor 3")
  await topics("--create --topic lone --replica-assignment 3")
  await shell.run("Transactor", "start", servers, "orders")

  const topicsFile = fileOf({ topics: [{ topic: "orders" }] })
  const generated = await reassign(`--generate --broker-list 1,2,3 --topics-to-move-json-file ${topicsFile}`)
  const proposed: ReadonlyArray<Placement> = JSON.parse(generated.trim().split("\n").at(-1) ?? "").partitions
  const executed = await withPlan("--execute", proposed)
  expect(executed).toContain("Successfully started")
  await untilDone(proposed)

  const rollback: ReadonlyArray<Placement> = JSON.parse(/^\{.*/m.exec(executed)?.[0] ?? "").partitions
  expect(await withPlan("--execute", rollback)).toContain("Successfully started")
  await untilDone(rollback)

  const fewer = planOf("orders", [2, 1], [1, 2], [2, 1])
  await expect(withPlan("--execute --disallow-replication-factor-change", fewer)).rejects.toThrow("forbids a change")
  await withPlan("--execute", fewer)
  await untilDone(fewer)
  expect(await topics("--describe --topic orders")).toContain("ReplicationFactor: 2")

  expect(await cluster.call(1, "PUT", "topics/volatile", { engine: "memory", partitions: 1 })).toMatchObject({
    body: { engine: "memory" }
  })
  await expect(withPlan("--execute", planOf("volatile", [1, 2]))).rejects.toThrow("engine memory are not replicated")

  // A partition whose only node is down cannot be copied, so its move stays.
  await cluster.node(3).stop()
  const stuck = planOf("lone", [1])
  await eventually(
    () => topics("--describe --topic lone"),
    (output) => output.includes("Leader: none")
  )
  await withPlan("--execute", stuck)
  await eventually(
    () => reassign("--list"),
    (output) => output.includes("lone-0: replicas: 1,3. adding: 1. removing: 3.")
  )
  expect(await withPlan("--verify --preserve-throttles", stuck)).toContain("is still in progress")
  expect(await withPlan("--cancel", stuck)).toContain("Successfully cancelled")
  await eventually(
    () => reassign("--list"),
    (output) => output.includes("No partition reassignments found")
  )
  await cluster.node(3).start()
  await untilWhole()
  await untilDone(planOf("lone", [3]))

  const more = planOf("orders", [1, 2, 3], [1, 2, 3], [1, 2, 3])
  await withPlan("--execute", more)
  await untilDone(more)
  expect(await shell.run("Transactor", "stop")).toMatch(/every partition has the \d+ committed transactions/)
})
