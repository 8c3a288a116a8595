/**
 * Encryption at rest and the audit topic in a replicated cluster, under the load of all protocols.
 */
import { readdirSync } from "node:fs"
import { join } from "node:path"
import type { AuditRecord } from "@effectmq/schemas/admin/Audit"
import { type EncryptedStore, hasReached, type NodeEncryption } from "@effectmq/schemas/admin/Encryption"
import * as DiskKeyring from "@effectmq/storage/DiskKeyring"
import * as EncryptedEngine from "@effectmq/storage/EncryptedEngine"
import * as FileEngine from "@effectmq/storage/FileEngine"
import * as FileMasterKey from "@effectmq/storage/FileMasterKey"
import * as Layer from "effect/Layer"
import { expect, it } from "vitest"
import { plainOptions, readAll, run, start } from "../../packages/storage/test/Support.js"
import { filesBelow, keyFileWith, marker, newMasterKey, revealing } from "../support/KnownSecrets.js"
import { until } from "../support/Until.js"
import { underLoad } from "./underLoad.js"

const bulkCount = 1200

const bulkValue = (key: string | undefined) => `${marker} ${key} `.repeat(2000)

/** The files of a node that have something under one of its keys. */
const filesUnder = (dataDir: string, generation: number) => {
  const key = readdirSync(join(dataDir, "keys")).find((name) => Number.parseInt(name.slice(0, 8), 16) === generation)
  const id = Buffer.from(key?.slice(0, 24) ?? "", "hex")
  expect(id).toHaveLength(12)
  return filesBelow(dataDir).flatMap(([name, bytes]) => (bytes.includes(id) ? [name] : []))
}

/** How many of the records of `bulk` a stopped node has intact on its own disk. */
const bulkOn = async (dataDir: string, keyFile: string) => {
  const keyring = Layer.provide(DiskKeyring.layer({ directory: join(dataDir, "keys") }), FileMasterKey.layer({ path: keyFile }))
  const files = await start(
    Layer.provide(EncryptedEngine.layer(FileEngine.layer({ directory: join(dataDir, "shards") })), keyring)
  )
  const keys = new Set<string | undefined>()
  for (const id of (await run(files.engine.list)).filter(({ topic }) => topic === "bulk")) {
    for (const { key, value } of await readAll(await run(files.engine.open(id, plainOptions)), { bytesMax: 1 << 22 }))
      if (value === bulkValue(key)) keys.add(key)
  }
  await files.close()
  return keys.size
}

it("is turned on node by node, and kill -9 during a rotation loses nothing", async () => {
  const { cluster, load, settled, well, without } = await underLoad({ nodes: 3, settings: { "audit.enabled": true } })
  const encrypted = { "encryption.keyFile": keyFileWith(newMasterKey()) }
  const producer = load.kafka().producer()
  await producer.connect()
  // Enough for a rotation to take a while.
  for (let sent = 0; sent < bulkCount; sent += 20) {
    const keys = Array.from({ length: 20 }, (_, at) => String(sent + at))
    await producer.send({ topic: "bulk", messages: keys.map((key) => ({ key, value: bulkValue(key) })) })
  }
  await producer.disconnect()
  const command = async (...words: ReadonlyArray<string>) => {
    const { code, stderr, stdout } = await cluster.node([...well][0] as number).command("encryption", ...words)
    expect(code, stderr).toBe(0)
    return stdout
  }
  const stored = () => cluster.nodeIds.flatMap((nodeId) => filesBelow(cluster.node(nodeId).dataDir))
  expect(revealing(stored()).length).toBeGreaterThan(2)

  for (const nodeId of cluster.nodeIds) {
    if (nodeId === 3) expect(await command("status")).toMatch(/^2 .*file:.*^3 .*not encrypted/ms)
    const node = cluster.node(nodeId)
    await without(
      nodeId,
      () => node.stop(),
      () => node.start(encrypted)
    )
    await settled()
  }
  await command("status", "--wait")

  const nodes = async () => {
    const { body, status } = await cluster.call(2, "GET", "encryption")
    return (status === 200 ? body : []) as ReadonlyArray<NodeEncryption>
  }
  // A rewrite that was over before it was seen proves nothing: then the keys are rotated again.
  let generation = 1
  for (let isCaught = false; !isCaught;) {
    expect(generation).toBeLessThan(6)
    expect((await cluster.call(1, "POST", "encryption/rotate")).body).toEqual({ generation: ++generation })
    const isHalfway = ({ doneBytes, isRunning, name, totalBytes }: typeof EncryptedStore.Type) =>
      name === "file" && isRunning && doneBytes > 0 && doneBytes < 0.75 * totalBytes
    await until(
      async () => {
        const node = (await nodes()).find(({ nodeId }) => nodeId === 2)
        isCaught = node?.keys?.generation === generation && node.keys.stores.some(isHalfway)
        return isCaught || (node !== undefined && hasReached(node, generation))
      },
      "node 2 rewrites its segments",
      60_000
    )
  }
  await without(
    2,
    async () => {
      await cluster.node(2).kill9()
      for (const one of [generation - 1, generation])
        expect.soft(filesUnder(cluster.node(2).dataDir, one)).toContainEqual(expect.stringContaining("segments"))
    },
    () => cluster.node(2).start(encrypted)
  )
  await settled()
  await command("status", "--wait")
  expect((await nodes()).map((node) => hasReached(node, generation))).toEqual([true, true, true])

  await load.verify()
  // The owners of both chains have changed meanwhile.
  const verified = await cluster.node(3).command("audit", "verify")
  expect
    .soft(verified.stdout, verified.stderr)
    .toMatch(/changes: \d+ records from offset 0 on are intact.*access: \d+ records from offset 0/s)
  const audited = async (path: string) =>
    ((await cluster.call(2, "GET", `audit/${path}`)).body as { records: ReadonlyArray<AuditRecord> }).records
  expect.soft(await audited("changes?contains=encryption-rotate")).toMatchObject(Array(generation - 1).fill({ nodeId: 1 }))
  expect.soft(new Set((await audited("access?kind=login&limit=10000")).map(({ nodeId }) => nodeId))).toEqual(new Set([1, 2, 3]))
  await Promise.all(cluster.nodeIds.map((nodeId) => cluster.node(nodeId).stop()))
  expect.soft(revealing(stored(), "load/now")).toEqual([])
  for (const nodeId of cluster.nodeIds) {
    const { dataDir } = cluster.node(nodeId)
    expect.soft(filesUnder(dataDir, generation - 1), `node ${nodeId}`).toEqual([])
    expect.soft(await bulkOn(dataDir, encrypted["encryption.keyFile"]), `node ${nodeId}`).toBe(bulkCount)
  }
})
