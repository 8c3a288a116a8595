/**
 * Meta, journal and broker as separate services, under the load of all protocols.
 */
import { existsSync, readdirSync, rmSync } from "node:fs"
import { join } from "node:path"
import { expect, it } from "vitest"
import { until } from "../support/Until.js"
import { underLoad } from "./underLoad.js"

it("brokers keep nothing, and any broker or journal node may be lost", async () => {
  const { cluster, command, groups, load, settled, startGuest, untilAll, well, without } = await underLoad({
    nodes: 1,
    settings: { "node.roles": "meta" },
    guests: { 2: "journal", 3: "journal", 4: "journal", 5: "broker", 6: "broker" }
  })
  await settled()
  const isLagShown = async () => /"lagBytes"/.test(JSON.stringify(await cluster.call(5, "GET", "cluster/groups")))
  await until(isLagShown, "a broker shows the lag that journal nodes know", 60_000)
  const replicas = async () => (await groups()).map((group) => [group.groupId, [...group.replicas].sort()])
  const before = await replicas()
  expect(before).toEqual([1001, 1002, 1003, 1004].map((groupId) => [groupId, [2, 3, 4]]))
  expect(await command("status")).toMatch(/meta: 1; journal: 2, 3, 4; broker: 5, 6.*online +[56] via [234]/s)
  for (const nodeId of [1, 5, 6]) {
    const stored = join(cluster.node(nodeId).dataDir, "shards")
    const names = existsSync(stored) ? readdirSync(stored, { recursive: true, encoding: "utf8" }) : []
    expect(names.filter((name) => name.includes("default"))).toEqual([])
  }

  for (const nodeId of [5, 2]) {
    const node = cluster.node(nodeId)
    await without(
      nodeId,
      () => node.kill9().then(() => rmSync(node.dataDir, { recursive: true })),
      () => node.start()
    )
    await settled()
  }
  expect((await groups()).filter(({ owner }) => owner === 5)).toHaveLength(2)
  const paused = cluster.node(6)
  await without(
    6,
    () => paused.pause(),
    () => paused.resume()
  )
  await without(
    3,
    () => cluster.node(3).stop(),
    () => cluster.node(3).start()
  )

  expect(await command("drain", "5")).toContain("Node 5 is empty")
  well.delete(5)
  await cluster.node(5).stop()
  expect(await command("remove", "5")).toContain("No data is lost")
  await startGuest(7, "broker")
  await command("balance")
  await untilAll(({ state }) => state === "online")
  expect((await groups()).some(({ owner }) => owner === 7)).toBe(true)
  expect(await replicas()).toEqual(before)

  await load.stop()
  const kept = [1, 2, 3, 4].map((nodeId) => cluster.node(nodeId))
  const backup = `${cluster.node(1).dataDir}-backup`
  const voterLast = kept.toReversed().flatMap(({ adminUrl }) => ["--node", adminUrl])
  expect(await cluster.node(1).command("backup", backup, ...voterLast)).toMatchObject({ code: 0, stderr: "" })
  const lost = [1, 2, 3, 4, 6, 7].map((nodeId) => cluster.node(nodeId))
  await Promise.all(lost.map((node) => node.kill9().then(() => rmSync(node.dataDir, { recursive: true }))))
  for (const node of kept) expect(await node.command("restore", backup, ...node.settingsFlags())).toMatchObject({ code: 0 })
  await Promise.all(lost.map((node) => node.start()))
  await untilAll(({ inSync }) => inSync.length === 3)
  await load.verify({ isRestored: true })
})
