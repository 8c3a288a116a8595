/**
 * A cluster of 0.7.0 with a topic in S3 and a topic with a tier is upgraded node by node, on MinIO.
 */
import { expect, it } from "vitest"
import { bundleRelease, hasRelease } from "../../support/Releases.js"
import { until } from "../../support/Until.js"
import { startMinioCluster, waitMsMax, withTier } from "./MinioCluster.js"

const release = "e605bd8f"
const sharedObjects = /^topics\/log\/.*\/s\d-/
/** More log objects than make a merge due. */
const mergeRounds = 70

it.runIf(hasRelease(release))("the bucket and the tiers of 0.7.0 stay readable through a rolling upgrade", async () => {
  const { call, cluster, create, expectRecords, objects, settled, untilNoObjects, untilOnlyInTier, write } =
    await startMinioCluster({ bin: await bundleRelease(release), settings: { "registry.http.port": 0, "amqp.http.port": 0 } })
  const upgrade = async (nodeId: number) => {
    const node = cluster.node(nodeId)
    await node.stop()
    node.bin = undefined
    await node.start({ "storage.tier.shared": true })
    await settled()
  }
  const untilObjects = (pattern: RegExp) => until(async () => (await objects(pattern)).length > 0, `${pattern}`, waitMsMax)
  expect((await call("GET", "status")).body).toMatchObject({ version: "0.7.0" })
  await create("logs", { engine: "s3" })
  await create("tiered", withTier)
  await write("tiered", 3)
  await write("logs", mergeRounds)
  await untilObjects(/^topics\/segments\//)
  await write("logs", 3)
  await untilOnlyInTier("tiered")

  // The upgraded node reads what 0.7.0 has stored, and 0.7.0 takes its partitions over after it has written to them.
  await upgrade(1)
  expect((await cluster.node(1).command("cluster", "balance")).code).toBe(0)
  const isOwner = async () => (await cluster.status(1))?.groups?.some(({ owner }) => owner === 1) === true
  await until(isOwner, "node 1 owns a shard group", waitMsMax)
  await write("logs", mergeRounds)
  await expectRecords()
  await cluster.node(1).kill9()
  await expectRecords()
  expect([await objects(sharedObjects), await objects(/^tier\/shared\/segments\//)]).toEqual([[], []])
  await upgrade(1)

  await upgrade(2)
  await write("logs", 3)
  await write("tiered", 3)
  await upgrade(3)
  await write("logs", mergeRounds)
  expect(await objects(sharedObjects)).toEqual([])
  expect((await call("PUT", "cluster/compatibility", { level: 6 })).status).toBe(200)
  await write("logs", mergeRounds)
  await untilObjects(sharedObjects)
  await untilOnlyInTier("tiered")
  await untilNoObjects(/^tier\/node-/)
  await cluster.node(2).kill9()
  await expectRecords()
})
