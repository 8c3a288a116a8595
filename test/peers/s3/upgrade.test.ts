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

it.runIf(hasRelease(release))("the bucket and the tiers of 0.7.0 stay readable after the migration", async () => {
  const { call, cluster, create, expectRecords, objects, settled, untilNoObjects, untilOnlyInTier, write } =
    await startMinioCluster({ bin: await bundleRelease(release), settings: { "registry.http.port": 0, "amqp.http.port": 0 } })
  const untilObjects = (pattern: RegExp) => until(async () => (await objects(pattern)).length > 0, `${pattern}`, waitMsMax)
  expect((await call("GET", "status")).body).toMatchObject({ version: "0.7.0" })
  await create("logs", { engine: "s3" })
  await create("tiered", withTier)
  await write("tiered", 3)
  await write("logs", mergeRounds)
  await untilObjects(/^topics\/segments\//)
  await write("logs", 3)
  await untilOnlyInTier("tiered")

  const nodes = cluster.nodeIds.map((nodeId) => cluster.node(nodeId))
  await Promise.all(nodes.map((node) => node.stop()))
  for (const node of nodes) node.bin = undefined
  await Promise.all(nodes.map((node) => node.start({ "storage.tier.shared": true })))
  await settled()
  await expectRecords()
  await write("tiered", 3)
  await write("logs", mergeRounds)
  await untilObjects(sharedObjects)
  await untilOnlyInTier("tiered")
  await untilNoObjects(/^tier\/node-/)
  await cluster.node(2).kill9()
  await expectRecords()
})
