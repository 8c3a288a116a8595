/**
 * The shared tier on MinIO: one encrypted copy, its adoption by a rebuilt replica, and a cluster that is restored from a backup.
 */
import { existsSync, rmSync } from "node:fs"
import { join } from "node:path"
import { expect, it } from "vitest"
import { keyFileWith, newMasterKey } from "../../support/KnownSecrets.js"
import { s3Settings } from "../../support/S3Topics.js"
import { startMinioCluster, withTier } from "./MinioCluster.js"

it("replicas share one copy, which a rebuilt replica and a restored cluster read", async () => {
  const { access, call, cluster, create, expectRecords, nodes, objects, settled, untilNoObjects, untilOnlyInTier, write } =
    await startMinioCluster({ settings: { "storage.tier.shared": true, "encryption.keyFile": keyFileWith(newMasterKey()) } })
  const tiered = /^tier\/shared\/segments\/.*\/tiered\//
  await create("tiered", withTier)
  await write("tiered", 5)
  await untilOnlyInTier("tiered")
  await untilNoObjects(/^tier\/node-/)
  const stored = await objects(tiered)
  expect(stored.length).toBeGreaterThanOrEqual(3)

  const first = cluster.node(1)
  await first.kill9()
  rmSync(join(first.dataDir, "shards"), { recursive: true })
  await expectRecords()
  await first.start()
  await settled()
  await expectRecords()
  expect(await objects(/^tier\/.*segments/)).toEqual(stored)

  await write("tiered", 2)
  const url = "s3://tests/backups"
  const named = nodes.flatMap(({ adminUrl }) => ["--node", adminUrl])
  const s3 = Object.entries(s3Settings(access, "cluster")).flatMap(([key, value]) => ["--set", `${key}=${value}`])
  const backup = await first.command("backup", url, "--json", ...named, ...s3)
  expect(backup.code, backup.stderr).toBe(0)
  await Promise.all(nodes.map((node) => node.kill9()))
  const original = await objects(tiered)
  for (const node of nodes) {
    rmSync(node.dataDir, { recursive: true })
    const { code, stderr } = await node.command("restore", JSON.parse(backup.stdout).url, ...node.settingsFlags())
    expect(code, stderr).toBe(0)
  }
  await Promise.all(nodes.map((node) => node.start()))
  await settled()
  await write("tiered", 2)
  await untilOnlyInTier("tiered")
  await expectRecords()

  // The restored cluster deletes its own objects at once, and those of its original only when the operator allows it.
  await call("DELETE", "topics/tiered")
  await expect.poll(() => objects(tiered), { timeout: 30_000, interval: 500 }).toEqual(original)
  const markers = nodes.map(({ dataDir }) => join(dataDir, "shards", "keep-tier-objects"))
  expect(markers.map(existsSync)).toEqual([true, true, true])
  for (const marker of markers) rmSync(marker)
  // An object that was uploaded during or after the backup may be unknown to the restored cluster.
  const leftOfStored = async () => (await objects(tiered)).filter((key) => stored.includes(key))
  await expect.poll(leftOfStored, { timeout: 30_000, interval: 500 }).toEqual([])
})
