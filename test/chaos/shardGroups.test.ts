/**
 * Real processes under the load of all protocols: groups fail over, move and are replicated, and nothing acknowledged is lost.
 */
import { rmSync } from "node:fs"
import { join } from "node:path"
import { SeededRandom } from "@effectmq/testing/SeededRandom"
import { expect, it, onTestFinished } from "vitest"
import { isFull, sized } from "../support/Full.js"
import { buildRelease, hasRelease } from "../support/Releases.js"
import { SmallDisk } from "../support/SmallDisk.js"
import { until } from "../support/Until.js"
import { underLoad } from "./underLoad.js"

it("a new cluster loses nothing when any one node is killed, wiped, paused, cut off or full", {
  timeout: 3_000_000
}, async () => {
  const disk = isFull && SmallDisk.isPermitted("a full disk among other faults") ? SmallDisk.mount(2048) : undefined
  onTestFinished(() => disk?.unmount())
  const directoryOf = (nodeId: number) => (nodeId === 3 ? disk?.folder : undefined)
  const { cluster, load, settled, untilAll, well, without } = await underLoad({ nodes: 3, directoryOf })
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
      () => without(nodeId, () => others.map((other) => cluster.links.cut(nodeId, other, "silent")), heal),
      async () => {
        // The write-ahead log has reserved its space: the disk is full for the node once that is used.
        await load.bulk(100, () => {
          well.delete(3)
          disk?.fill()
        })
        await load.progress()
        disk?.free()
        well.add(3)
      }
    ]
    if (isFull) console.log(`round ${round}`)
    await faults[round % faults.length]?.()
    await settled()
    await load.progress()
  }
  await load.verify()
})

it.runIf(isFull)("groups with one replica are balanced, drained and then replicated", async () => {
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
