/**
 * Real processes under the load of all protocols: groups move and are replicated, and nothing acknowledged is lost.
 */
import { expect, it } from "vitest"
import type { BrokerProcess } from "../support/BrokerProcess.js"
import { isFull } from "../support/Full.js"
import { bundleRelease, hasRelease } from "../support/Releases.js"
import { until } from "../support/Until.js"
import { underLoad } from "./underLoad.js"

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

it("one node grows into three, and a fourth takes the replicas of a lost one", async () => {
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
  "a cluster of 0.5.0 refuses a rolling upgrade, is upgraded after a full stop, and is replicated",
  { timeout: 900_000 },
  async () => {
    const { cluster, command, load, settled, well, without } = await underLoad({ nodes: 3, bin: await bundleRelease("8e6e543") })
    const nodes = cluster.nodeIds.map((nodeId) => cluster.node(nodeId))
    await load.progress()
    // A node of 0.5.0 gives a client whose node is away an empty session: clients wait for their own.
    well.clear()
    await Promise.all(nodes.map((node) => node.stop()))
    const [first, ...others] = nodes as [BrokerProcess, ...Array<BrokerProcess>]
    first.bin = undefined
    const starting = Promise.allSettled(nodes.map((node) => node.start()))
    await until(() => /node \d still runs release 0\.5\.0.* stop all nodes/.test(first.output), "the refusal", 60_000)
    await starting
    await Promise.all(nodes.map((node) => node.stop()))
    for (const node of others) node.bin = undefined
    await Promise.all(nodes.map((node) => node.start()))
    for (const nodeId of cluster.nodeIds) well.add(nodeId)
    await load.progress()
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
