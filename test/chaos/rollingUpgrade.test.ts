/**
 * A replicated cluster of an earlier release is upgraded node by node under the load of all protocols. After each step another node is
 * killed, so that groups fail over while both releases run. Nothing that was acknowledged is lost, and the compatibility level stays.
 */
import { newestLevel } from "@effectmq/schemas/config/Compatibility"
import { expect, it } from "vitest"
import { isFull } from "../support/Full.js"
import { buildRelease, bundleRelease, hasRelease } from "../support/Releases.js"
import { RetainedLoad } from "./RetainedLoad.js"
import { type LoadedClusterOptions, underLoad } from "./underLoad.js"

const upgrade = async (version: string, level: number, options: Pick<LoadedClusterOptions, "bin" | "settings">) => {
  const { cluster, load, settled, well, without } = await underLoad({ nodes: 3, ...options })
  const retained = new RetainedLoad(() => Array.from(well, (nodeId) => cluster.node(nodeId)))
  for (const nodeId of cluster.nodeIds) {
    const node = cluster.node(nodeId)
    await settled()
    await retained.progress()
    expect((await cluster.call(nodeId, "GET", "status")).body).toMatchObject({ version })
    node.bin = undefined
    await without(
      nodeId,
      () => node.stop(),
      () => node.start()
    )
    await settled()
    const compatibility = (method: string, body?: object) => cluster.call(nodeId, method, "cluster/compatibility", body)
    expect((await compatibility("GET")).body).toMatchObject({ level })
    if (nodeId < 3 && level < newestLevel)
      expect((await compatibility("PUT", { level: level + 1 })).body).toMatchObject({ error: "UpgradeNeeded" })
    const other = (nodeId % 3) + 1
    await without(
      other,
      () => cluster.node(other).kill9(),
      () => cluster.node(other).start()
    )
  }
  await settled()
  await retained.verify()
  await load.verify()
}

const settings = { "registry.http.port": 0, "amqp.http.port": 0, "node.warmUp": false }

it.runIf(hasRelease("1604d468"))("a cluster of 0.8.9 is upgraded, with failovers while both releases run", async () =>
  upgrade("0.8.9", 9, { bin: await bundleRelease("1604d468"), settings })
)

it.runIf(isFull && hasRelease("67a3c791"))("a cluster of 0.8.1 is upgraded, with failovers while both releases run", async () =>
  upgrade("0.8.1", 6, { bin: await bundleRelease("67a3c791"), settings })
)

it.runIf(isFull && hasRelease("cf2f98f6"))("a cluster of 0.8.0 is upgraded, with failovers while both releases run", async () =>
  upgrade("0.8.0", 6, { bin: await bundleRelease("cf2f98f6"), settings })
)

it.runIf(isFull && hasRelease("e605bd8f"))("a cluster of 0.7.0 is upgraded, with failovers while both releases run", async () =>
  upgrade("0.7.0", 2, { bin: await bundleRelease("e605bd8f"), settings })
)

it.runIf(isFull && hasRelease("2d22d7e"))(
  "a cluster of 0.6.0 is upgraded, with failovers while both releases run",
  { timeout: 900_000 },
  async () => upgrade("0.6.0", 1, { bin: await buildRelease("2d22d7e") })
)
