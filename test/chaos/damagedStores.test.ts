/**
 * A node of a healthy cluster rebuilds a damaged Raft store or RocksDB database by itself, at its start and while it runs.
 */
import { existsSync, readdirSync, readFileSync, renameSync, rmSync, statSync, truncateSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { expect, it } from "vitest"
import { type Run, Runbook } from "../support/Runbook.js"
import { until } from "../support/Until.js"

const nodeIds = [1, 2, 3]
const waitMsMax = 60_000

const logs = (run: Run, text: string, times = 1) =>
  until(
    () => run.output.split(text).length > times,
    () => `the node logs "${text}": ${run.output.slice(-3000)}`,
    waitMsMax
  )

it("rebuilds each store from the other nodes, and gives up none without a majority", { timeout: 600_000 }, async () => {
  const book = new Runbook("docs/how-to/damaged-files.md")
  const settings = { "cluster.groupsPerNode": 1, "storage.scrub.intervalSeconds": 1, "node.warmUp": false }
  await book.prepare(nodeIds, nodeIds, settings)
  for (const nodeId of nodeIds) book.launch(nodeId)
  await book.serving(nodeIds, ["online"])
  expect(await book.api(1, "/api/v1/topics/ledger", "PUT", { partitions: 1, engine: "rocksdb" })).toBeDefined()
  // A start reads the blocks that describe the shards. The other records keep the middle one out of those blocks.
  const keys = ["before", "kept", "after"]
  for (const key of keys) {
    const payload = `${key}-payload`.padEnd(70_000)
    expect(await book.api(1, "/api/v1/records/ledger", "POST", { key, payload })).toBeDefined()
  }
  const at = (nodeId: number, ...names: ReadonlyArray<string>) => join(book.dataDir(nodeId), ...names)
  const rocksFiles = (nodeId: number) =>
    existsSync(at(nodeId, "rocksdb")) ? readdirSync(at(nodeId, "rocksdb")).map((name) => at(nodeId, "rocksdb", name)) : []
  const withRecord = (nodeId: number) =>
    rocksFiles(nodeId).filter((path) => existsSync(path) && readFileSync(path).includes("kept-payload"))
  const hasRecord = (nodeId: number) => until(() => withRecord(nodeId).length > 0, `node ${nodeId} has the record`, waitMsMax)
  await Promise.all(nodeIds.map(hasRecord))

  await book.kill(2, 3)
  truncateSync(at(3, "raft.sqlite"), 100)
  truncateSync(at(3, "raft.sqlite-wal"), 0)
  for (const path of withRecord(3)) truncateSync(path, 10)
  const third = book.launch(3)
  await logs(third, "waiting for a majority of the other voters")
  expect([statSync(at(3, "raft.sqlite")).size, existsSync(at(3, "raft-damaged"))]).toEqual([100, false])
  book.launch(2)
  await logs(third, "copies its RocksDB shards again")
  await hasRecord(3)
  await book.serving(nodeIds, ["online"])
  expect(readdirSync(at(3))).toEqual(expect.arrayContaining(["raft-damaged", "rocksdb-damaged"]))

  await book.kill(1)
  const swap = () => {
    renameSync(at(1), `${at(1)}-next`)
    if (existsSync(`${at(1)}-other`)) renameSync(`${at(1)}-other`, at(1))
    renameSync(`${at(1)}-next`, `${at(1)}-other`)
  }
  swap()
  await logs(book.launch(1), "has rebuilt it")
  await book.kill(1)
  swap()
  await logs(book.launch(1), "the cluster has rebuilt this node since")
  await book.kill(1)
  swap()
  book.launch(1)
  await hasRecord(1)
  await book.serving(nodeIds, ["online"])

  rmSync(at(3, "raft.sqlite"))
  await logs(third, "has rebuilt it", 2)
  await book.serving(nodeIds, ["online"])

  // That restart has moved the record from RocksDB's log into a table, which RocksDB does not verify when it opens.
  await book.kill(3)
  for (const path of withRecord(3))
    writeFileSync(path, readFileSync(path, "latin1").replace("kept-payload", "KEPT-payload"), "latin1")
  const scrubbed = book.launch(3)
  await logs(scrubbed, "stored data is damaged: reading the RocksDB database")
  await logs(scrubbed, "copies its RocksDB shards again")
  await hasRecord(3)
  await book.serving(nodeIds, ["online"])

  await book.kill(2)
  const read = () => book.api<{ records: ReadonlyArray<{ key: string }> }>(3, "/api/v1/topics/ledger/records?partition=0")
  await expect.poll(async () => (await read())?.records.map(({ key }) => key), { timeout: waitMsMax }).toEqual(keys)
  await until(
    async () => (await book.api(1, "/api/v1/topics/late", "PUT", {})) !== undefined,
    "nodes 1 and 3 have a leader",
    waitMsMax
  )
})
