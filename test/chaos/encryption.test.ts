/**
 * Encryption at rest and the audit topic in a replicated cluster, under the load of all protocols.
 */
import { readdirSync } from "node:fs"
import { join } from "node:path"
import type { AuditRecord } from "@effectmq/schemas/admin/Audit"
import { hasReached, type NodeEncryption } from "@effectmq/schemas/admin/Encryption"
import { expect, it } from "vitest"
import { filesBelow, keyFileWith, marker, newMasterKey, revealing } from "../support/KnownSecrets.js"
import { until } from "../support/Until.js"
import { underLoad } from "./underLoad.js"

it("is turned on node by node, and kill -9 during a rotation loses nothing", async () => {
  const { cluster, load, settled, well, without } = await underLoad({ nodes: 3, settings: { "audit.enabled": true } })
  const encrypted = { "encryption.keyFile": keyFileWith(newMasterKey()) }
  const producer = load.kafka().producer()
  await producer.connect()
  // Enough for a rotation to take a while.
  const messages = Array.from({ length: 20 }, () => ({ value: marker.repeat(3000) }))
  for (let sent = 0; sent < 60; sent++) await producer.send({ topic: "bulk", messages })
  await producer.disconnect()
  const command = async (...words: ReadonlyArray<string>) => {
    const { code, stderr, stdout } = await cluster.node([...well][0] as number).command("encryption", ...words)
    expect(code, stderr).toBe(0)
    return stdout
  }
  const stored = () => cluster.nodeIds.flatMap((nodeId) => filesBelow(cluster.node(nodeId).dataDir))
  expect(revealing(stored()).length).toBeGreaterThan(2)

  for (const nodeId of cluster.nodeIds) {
    expect(await command("status")).toMatch(new RegExp(`^${nodeId} .*not encrypted`, "m"))
    const node = cluster.node(nodeId)
    await without(
      nodeId,
      () => node.stop(),
      () => node.start(encrypted)
    )
    await settled()
  }
  await command("status", "--wait")

  expect((await cluster.call(1, "POST", "encryption/rotate")).body).toEqual({ generation: 2 })
  const nodes = async () => ((await cluster.call(1, "GET", "encryption")).body ?? []) as ReadonlyArray<NodeEncryption>
  const isRewriting = ({ keys, nodeId }: NodeEncryption) =>
    nodeId === 2 &&
    keys?.generation === 2 &&
    keys.stores.some(({ isRunning, name, totalBytes }) => name === "file" && isRunning && totalBytes > 0)
  await until(async () => (await nodes()).some(isRewriting), "node 2 rewrites its segments", 60_000)
  await without(
    2,
    () => cluster.node(2).kill9(),
    () => cluster.node(2).start(encrypted)
  )
  await settled()
  await command("status", "--wait")
  expect((await nodes()).map((node) => hasReached(node, 2))).toEqual([true, true, true])

  await load.verify()
  // The owners of both chains have changed meanwhile.
  const verified = await cluster.node(3).command("audit", "verify")
  expect(verified.stdout, verified.stderr).toMatch(
    /changes: \d+ records from offset 0 on are intact.*access: \d+ records from offset 0/s
  )
  const audited = async (path: string) =>
    ((await cluster.call(2, "GET", `audit/${path}`)).body as { records: ReadonlyArray<AuditRecord> }).records
  expect(await audited("changes?contains=encryption-rotate")).toMatchObject([{ nodeId: 1 }])
  expect(new Set((await audited("access?kind=login")).map(({ nodeId }) => nodeId))).toEqual(new Set([1, 2, 3]))
  const { records } = (await cluster.call(2, "GET", "topics/bulk/records?last=1")).body as { records: ReadonlyArray<object> }
  expect(records).toMatchObject([{ offset: 1199, payloadBase64: btoa(marker.repeat(3000)) }])
  for (const nodeId of cluster.nodeIds) await cluster.node(nodeId).stop()
  expect(revealing(stored(), "load/now")).toEqual([])
  for (const nodeId of cluster.nodeIds) {
    const first = readdirSync(join(cluster.node(nodeId).dataDir, "keys")).find((name) => name.startsWith("00000001")) as string
    expect(
      stored()
        .filter(([, bytes]) => bytes.includes(Buffer.from(first.slice(0, 24), "hex")))
        .map(([name]) => name)
    ).toEqual([])
  }
})
