/**
 * The procedures and promises of docs/how-to/damaged-files.md that take several nodes, with the commands of that page.
 */
import { cpSync, existsSync, readdirSync, readFileSync, rmSync, truncateSync } from "node:fs"
import { join } from "node:path"
import { expect, it } from "vitest"
import { Runbook } from "../support/Runbook.js"
import { until } from "../support/Until.js"

const nodeIds = [1, 2, 3]
const waitMsMax = 120_000

const startCluster = async (): Promise<Runbook> => {
  const book = new Runbook("docs/how-to/damaged-files.md")
  await book.prepare(nodeIds, nodeIds, { "cluster.groupsPerNode": 1 })
  for (const nodeId of nodeIds) book.launch(nodeId)
  await book.serving(nodeIds, ["online"])
  await createTopic(book, "ledger")
  return book
}

const createTopic = async (book: Runbook, name: string) =>
  expect(await book.api(1, `/api/v1/topics/${name}`, "PUT", { partitions: 1 })).toBeDefined()

const write = async (book: Runbook, payload: string) =>
  expect(await book.api(1, "/api/v1/records/ledger", "POST", { key: payload, payload })).toBeDefined()

const expectKeys = (book: Runbook, nodeId: number, keys: ReadonlyArray<string>) => {
  const read = () => book.api<{ records: ReadonlyArray<{ key: string }> }>(nodeId, "/api/v1/topics/ledger/records?partition=0")
  return expect.poll(async () => (await read())?.records.map(({ key }) => key), { timeout: waitMsMax }).toEqual(keys)
}

const logsWith = (book: Runbook, nodeId: number, text: string): ReadonlyArray<string> => {
  const folder = join(book.dataDir(nodeId), "shards", "wal")
  return readdirSync(folder).flatMap((name) => (readFileSync(join(folder, name)).includes(text) ? [join(folder, name)] : []))
}

it("a cluster whose nodes have all set their files aside continues with the files that are put back", {
  timeout: 600_000
}, async () => {
  const book = await startCluster()
  for (const payload of ["first record", "second record", "third record"]) await write(book, payload)
  await until(() => nodeIds.every((nodeId) => logsWith(book, nodeId, "third record").length > 0), "all nodes have the records")
  await book.kill(...nodeIds)
  for (const nodeId of nodeIds) {
    const lost = nodeId === 2 ? "third record" : "second record"
    for (const path of logsWith(book, nodeId, lost)) truncateSync(path, readFileSync(path).indexOf(lost))
  }
  expect(await book.command(1, "cluster recover --config node.yaml --yes")).toMatchObject({
    code: 1,
    output: expect.stringMatching(/\.wal is truncated.*Nothing was changed/s)
  })

  const runs = nodeIds.map((nodeId) => book.launch(nodeId))
  await until(() => runs.every(({ output }) => output.includes("serving")), "all nodes have started", waitMsMax)
  expect(nodeIds.filter((nodeId) => existsSync(join(book.dataDir(nodeId), "shards", "damaged")))).toEqual(nodeIds)
  expect(await book.command(3, `backup ${join(book.folder, "backup")}`)).toMatchObject({
    code: 1,
    output: expect.stringContaining("had not finished copying its replicas")
  })

  await book.kill(1, 2)
  for (const step of book.steps("Putting files back")) await step()
  await book.serving(nodeIds, ["online"])
  await write(book, "later record")
  await expectKeys(book, 3, ["first record", "second record", "later record"])
})

it("a node whose data directory is rolled back waits for the node that has the newest writes", { timeout: 600_000 }, async () => {
  const book = await startCluster()
  const copy = join(book.folder, "snapshot")
  const rollBack = () => {
    rmSync(book.dataDir(1), { recursive: true })
    cpSync(copy, book.dataDir(1), { recursive: true })
    return book.launch(1)
  }
  const generationsOf = (dataDir: string) => JSON.parse(readFileSync(join(dataDir, "witness", "generations"), "utf8"))
  await write(book, "in the snapshot")
  await book.kill(1)
  cpSync(book.dataDir(1), copy, { recursive: true })
  book.launch(1)
  await book.serving(nodeIds, ["online"])
  const seenByNode3 = () => new Map<number, { number: number }>(generationsOf(book.dataDir(3)).seen).get(1)?.number ?? 0
  await until(() => seenByNode3() > generationsOf(copy).number, "node 3 has stored a later generation of node 1", waitMsMax)

  await book.kill(3)
  await until(
    async () => (await book.serving([1, 2])).groups?.every(({ inSync, owner }) => owner !== 3 && !inSync.includes(3)) === true,
    "the groups go on without node 3",
    waitMsMax
  )
  await write(book, "only on nodes 1 and 2")
  await createTopic(book, "late")
  await book.kill(1, 2)
  const restored = rollBack()
  book.launch(3)
  await until(() => restored.output.includes("replaced by an older copy"), "node 1 has noticed", waitMsMax)

  book.launch(2)
  await book.serving(nodeIds, ["online"])
  await book.kill(2)
  await expectKeys(book, 1, ["in the snapshot", "only on nodes 1 and 2"])
  expect(await book.api(1, "/api/v1/topics/late")).toBeDefined()
})
