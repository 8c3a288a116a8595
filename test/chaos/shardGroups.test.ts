/**
 * Real processes under the load of all protocols: groups fail over, move and are replicated, and nothing acknowledged is lost.
 */
import { rmSync } from "node:fs"
import { join } from "node:path"
import type { GroupStatus } from "@effectmq/schemas/admin/ShardGroups"
import { SeededRandom } from "@effectmq/testing/SeededRandom"
import { expect, it, onTestFailed, onTestFinished } from "vitest"
import { ClusterProcesses, type ClusterProcessesOptions } from "../support/ClusterProcesses.js"
import { isFull, sized } from "../support/Full.js"
import { buildRelease, hasRelease } from "../support/Releases.js"
import { until } from "../support/Until.js"
import { ClusterLoad } from "./ClusterLoad.js"

const underLoad = async ({ settings, ...options }: ClusterProcessesOptions) => {
  const usual = { "log.level": "info", "kafka.groups.initialDelayMs": 0, ...settings }
  const cluster = await ClusterProcesses.start({ ...options, settings: usual, hasAllProtocols: true })
  const all = [...cluster.nodeIds]
  const well = new Set(all)
  const load = new ClusterLoad(() => Array.from(well, (nodeId) => cluster.node(nodeId)))
  onTestFinished(() => load.close().then(() => cluster.remove()))
  onTestFailed(() => console.log(all.map((nodeId) => `node ${nodeId}\n${cluster.node(nodeId).output.slice(-12_000)}`).join("\n")))
  await load.start()
  const asked = () => [...well][0] as number
  const groups = async () => (await cluster.status(asked()))?.groups ?? []
  const untilAll = async (holds: (group: GroupStatus) => boolean) => {
    let seen: ReadonlyArray<GroupStatus> = []
    await until(
      async () => (seen = await groups()).length > 0 && seen.every(holds),
      () => JSON.stringify(seen),
      60_000
    )
  }
  const command = async (...words: ReadonlyArray<string>) => {
    const { code, stderr, stdout } = await cluster.node(asked()).command("cluster", ...words)
    expect(code, stderr).toBe(0)
    return stdout
  }
  const add = async (nodeId: number) => {
    const address = await cluster.prepareGuest(nodeId, { ...usual, "cluster.join": true }, true)
    all.push(nodeId)
    await Promise.all([cluster.node(nodeId).start(), command("add", String(nodeId), address)])
    well.add(nodeId)
  }
  /** The others go on while the node is away. */
  const without = async (nodeId: number, begin: () => unknown, end: () => unknown) => {
    well.delete(nodeId)
    await begin()
    await untilAll(({ owner, state }) => owner !== nodeId && state !== "recovering")
    await load.progress()
    await end()
    well.add(nodeId)
  }
  return {
    cluster,
    load,
    well,
    groups,
    untilAll,
    command,
    add,
    without,
    settled: () => untilAll(({ state }) => state === "online")
  }
}

it("a new cluster loses nothing when any one node is killed, wiped, paused or cut off", { timeout: 3_000_000 }, async () => {
  const { cluster, load, settled, untilAll, without } = await underLoad({ nodes: 3 })
  await untilAll(({ replicas, sharesHost }) => replicas.length === 3 && sharesHost)
  const random = new SeededRandom(1, 1)
  for (let round = 0; round < sized({ test: 4, full: 100 }); round++) {
    const nodeId = round < 3 ? round + 1 : random.int(1, 3)
    const node = cluster.node(nodeId)
    const others = cluster.nodeIds.filter((other) => other !== nodeId)
    const start = () => node.start()
    const heal = () => cluster.links.heal()
    const faults = [
      () => without(nodeId, () => node.kill9().then(() => rmSync(join(node.dataDir, "shards"), { recursive: true })), start),
      () =>
        without(
          nodeId,
          () => node.pause(),
          () => node.resume()
        ),
      () => without(nodeId, () => node.stop(), start),
      () =>
        Promise.all(
          cluster.nodeIds.map((one) =>
            cluster
              .node(one)
              .kill9()
              .then(() => cluster.node(one).start())
          )
        ),
      () => without(nodeId, () => node.kill9(), start),
      () => without(nodeId, () => cluster.links.partition([nodeId], "silent"), heal),
      () => without(nodeId, () => others.map((other) => cluster.links.cut(nodeId, other, "silent")), heal)
    ]
    await faults[round % faults.length]?.()
    await settled()
    await load.progress()
  }
  await load.verify()
})

it("groups with one replica are balanced, drained and then replicated", async () => {
  const { add, cluster, command, groups, load, well, without } = await underLoad({
    nodes: 3,
    settings: { "cluster.replicas": 1 }
  })
  const partitionsOn = async (nodeId: number) =>
    (await groups()).reduce((sum, { owner, partitions }) => sum + (owner === nodeId ? partitions : 0), 0)
  expect(await command("remove", "1", "--dry-run")).toMatch(/MQTT sessions.*\n.*partitions records\/\d/)
  await add(4)
  expect(await command("balance", "--dry-run")).toContain("-> 4")
  expect(await partitionsOn(4)).toBe(0)
  await command("balance")
  expect(await partitionsOn(4)).toBeGreaterThan(0)

  expect(await command("drain", "1")).toContain("Node 1 is empty")
  await load.progress()
  well.delete(1)
  expect(await command("remove", "1")).toContain("No data is lost")
  await cluster.node(1).kill9()
  expect(await command("status")).toContain("one copy only")

  await command("replicate")
  await without(
    2,
    () => cluster.node(2).kill9(),
    () => load.verify()
  )
})

it.runIf(isFull)("one node grows into three, and a fourth takes the replicas of a lost one", async () => {
  const { add, cluster, command, load, untilAll, well, without } = await underLoad({
    nodes: 1,
    settings: { "cluster.rebuildAfterSeconds": 1 }
  })
  await add(2)
  await add(3)
  await command("replicate")
  await add(4)
  well.delete(1)
  await cluster.node(1).kill9()
  await untilAll(({ replicas, state }) => state === "online" && !replicas.includes(1))
  await command("remove", "1")
  await without(
    2,
    () => cluster.node(2).kill9(),
    () => load.verify()
  )
})

it.runIf(isFull && hasRelease("8e6e543"))(
  "a cluster of 0.5.0 is upgraded node by node, and replicated",
  { timeout: 900_000 },
  async () => {
    const { cluster, command, load, settled, well, without } = await underLoad({ nodes: 3, bin: await buildRelease("8e6e543") })
    for (const nodeId of cluster.nodeIds) {
      const node = cluster.node(nodeId)
      // A node of 0.5.0 gives a client whose node is away an empty session: clients wait for their own.
      well.clear()
      await node.stop()
      node.bin = undefined
      await node.start()
      for (const one of cluster.nodeIds) well.add(one)
      await load.progress()
    }
    await settled()
    await until(async () => JSON.stringify(await cluster.call(1, "GET", "alarms")).includes("one copy"), "the alarm", 60_000)
    await command("replicate")
    await without(
      1,
      () => cluster.node(1).kill9(),
      () => load.verify()
    )
  }
)
