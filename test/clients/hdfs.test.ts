/**
 * Topics in HDFS in a cluster, over a double.
 */
import { it, onTestFinished } from "vitest"
import { HdfsDouble } from "../../packages/storage/test/HdfsDouble.js"
import { isTakenOver } from "../support/StoreTakeover.js"

it("topics in HDFS are taken over from a node that stands still or is killed", { timeout: 300_000 }, async () => {
  const hdfs = await HdfsDouble.start()
  onTestFinished(() => hdfs.stop())
  await isTakenOver("hdfs", { "storage.hdfs.url": hdfs.url, "storage.hdfs.user": "broker" })
})
