/**
 * Backups of real nodes while delayed messages move from the shard groups of their publishers to those of their subscribers.
 */
import { copyFileSync, existsSync, mkdtempSync, readFileSync, renameSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { connect, connectAsync } from "mqtt"
import { expect, it, onTestFinished } from "vitest"
import { BrokerProcess, freePort } from "../support/BrokerProcess.js"
import { ClusterProcesses } from "../support/ClusterProcesses.js"
import { until } from "../support/Until.js"

type Nodes = ReadonlyArray<BrokerProcess>

const waitMsMax = 60_000
const slow = { timeout: 240_000 }
const succeeded = { code: 0, stderr: "" }
const clientIndexes = [0, 1, 2, 3, 4, 5]

const urlOf = (nodes: Nodes, index: number) => `mqtt://127.0.0.1:${nodes[index % nodes.length]?.port}`
const nodeFlags = (nodes: Nodes) => nodes.flatMap(({ adminUrl }) => ["--node", adminUrl])

const temporaryFolder = (): string => {
  const folder = mkdtempSync(join(tmpdir(), "effectmq-backup-"))
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }))
  return folder
}

const startCluster = async (replicas: number) => {
  const cluster = await ClusterProcesses.start({ nodes: 3, settings: { "cluster.replicas": replicas } })
  onTestFinished(() => cluster.remove())
  const isSettled = async () => {
    const groups = (await cluster.status(1))?.groups ?? []
    return (
      groups.length === 6 &&
      groups.every(({ state }) => state === "online") &&
      new Set(groups.map(({ primary }) => primary)).size === 3
    )
  }
  const settled = () => until(isSettled, "all shard groups are online and spread over the nodes", waitMsMax)
  await settled()
  return { cluster, settled, nodes: cluster.nodeIds.map((nodeId) => cluster.node(nodeId)), folder: temporaryFolder() }
}

/** Each writer publishes consecutive numbers and waits for each acknowledgement, so a consistent backup has no gaps in them. */
const startMoving = async (nodes: Nodes) => {
  for (const index of clientIndexes) {
    const reader = await connectAsync(urlOf(nodes, index), { clientId: `reader-${index}`, clean: false })
    await reader.subscribeAsync("moved/#", { qos: 1 })
    await reader.endAsync()
  }
  const observer = await connectAsync(urlOf(nodes, 0))
  const clients = [observer]
  const stop = async () => void (await Promise.all(clients.splice(0).map((client) => client.endAsync(true))))
  onTestFinished(stop)
  const movingTopics = new Set<string>()
  await observer.on("message", (topic) => movingTopics.add(topic)).subscribeAsync("moved/#")
  const counts = clientIndexes.map(() => 0)
  for (const index of clientIndexes) {
    const writer = await connectAsync(urlOf(nodes, index), { clientId: `writer-${index}`, clean: false })
    clients.push(writer)
    const publish = (count: number) => {
      counts[index] = count
      writer.publish(
        `$delayed/1/moved/${index}`,
        String(count),
        { qos: 1 },
        (error) => error || setTimeout(publish, 5, count + 1)
      )
    }
    publish(0)
  }
  await until(() => movingTopics.size === counts.length, "the messages of all writers fall due", waitMsMax)
  const acknowledgedBefore = [...counts]

  const verify = async (restored: Nodes) => {
    const lists = clientIndexes.flatMap((index) => {
      const reader = connect(urlOf(restored, index), {
        clientId: `reader-${index}`,
        clean: false,
        reconnectPeriod: 100,
        reconnectOnConnackError: true
      })
      clients.push(reader)
      const numbersByWriter = clientIndexes.map(() => new Set<number>())
      reader
        .on("error", () => {})
        .on("message", (topic, payload) => numbersByWriter[Number(topic.slice(-1))]?.add(Number(payload)))
      return numbersByWriter.map((numbers, writer) => ({ reader: index, writer, numbers }))
    })
    // The last message follows the restored ones, so that gaps near the end of the backup are noticed too.
    for (const index of clientIndexes) {
      const writer = await connectAsync(urlOf(restored, index), { clientId: `writer-${index}`, clean: false })
      clients.push(writer)
      await writer.publishAsync(`$delayed/1/moved/${index}`, "-1", { qos: 1 })
    }
    const gaps = () =>
      lists.flatMap(({ numbers, reader, writer }) => {
        const missing = Math.max((acknowledgedBefore[writer] ?? 0) - 1, ...numbers) + 2 - numbers.size
        return missing === 0 ? [] : [`reader ${reader} lacks ${missing} of writer ${writer}`]
      })
    await until(
      () => gaps().length === 0,
      () => gaps().join(", "),
      waitMsMax / 2
    )
  }
  return { stop, verify }
}

const loseAndRestore = async (nodes: Nodes, backupOf: (index: number) => string) => {
  await Promise.all(nodes.map((node) => node.kill9()))
  for (const [index, node] of nodes.entries()) {
    rmSync(node.dataDir, { recursive: true })
    expect(await node.command("restore", backupOf(index), ...node.settingsFlags())).toMatchObject(succeeded)
  }
  await Promise.all(nodes.map((node) => node.start()))
}

it("captures all nodes of one command together, although each has other shard groups", slow, async () => {
  const { cluster, folder, nodes, settled } = await startCluster(1)
  const [first, whole] = [cluster.node(1), join(folder, "whole")]
  const moving = await startMoving(nodes)
  expect(await first.command("backup", whole)).toMatchObject(succeeded)
  await moving.stop()
  expect(await first.command("backup", join(folder, "part"), ...nodeFlags([first]))).toMatchObject({
    code: 1,
    stderr: expect.stringContaining("--node for each")
  })
  expect(await first.command("backup", "verify", whole)).toMatchObject({
    code: 0,
    stdout: expect.stringContaining("node 1, 2, 3")
  })
  renameSync(join(whole, "node-2"), join(folder, "aside"))
  expect((await first.command("backup", "verify", whole)).stderr).toContain("the part of node 2 is missing")
  renameSync(join(folder, "aside"), join(whole, "node-2"))
  expect((await first.command("restore", whole, "--data-dir", join(folder, "other"), "--set", "node.id=4")).stderr).toContain(
    "nodes 1,2,3, not 4"
  )
  await loseAndRestore(nodes, () => whole)
  await settled()
  await moving.verify(nodes)
})

it("restores separate backups of replicated nodes without losing the messages that moved between them", slow, async () => {
  const { folder, nodes, settled } = await startCluster(3)
  const backupOf = (index: number) => join(folder, String(index))
  const backUp = async (index: number) => expect(await nodes[index]?.command("backup", backupOf(index))).toMatchObject(succeeded)
  // The oldest backup does not even have the sessions.
  await backUp(2)
  const moving = await startMoving(nodes)
  await backUp(0)
  await backUp(1)
  await moving.stop()
  for (const index of [0, 2]) copyFileSync(join(backupOf(1), "metadata.snapshot"), join(backupOf(index), "metadata.snapshot"))
  await loseAndRestore(nodes, backupOf)
  await settled()
  await moving.verify(nodes)
})

it("captures the processes of a node together", slow, async () => {
  const folder = temporaryFolder()
  const start = async (name: string) => {
    const settings = { "cluster.rpc.port": await freePort(), "log.level": "info" }
    const node = await BrokerProcess.start({ dataDir: join(folder, name), settings, startArguments: ["--processes", "2"] })
    onTestFinished(async () => void (await node.stop()))
    await until(() => node.output.match(/"serving"/g)?.length === 2, "both processes serve", waitMsMax)
    return node
  }
  const node = await start("original")
  const moving = await startMoving([node])
  expect(await node.command("backup", join(folder, "backup"))).toMatchObject(succeeded)
  await moving.stop()
  await node.stop()
  expect(await node.command("restore", join(folder, "backup"), "--data-dir", join(folder, "restored"))).toMatchObject(succeeded)
  await moving.verify([await start("restored")])
})

it("refuses invalid requests, releases the nodes of a failed backup, and outlasts a primary that hangs", slow, async () => {
  const { cluster, folder, nodes } = await startCluster(3)
  const [first, target] = [cluster.node(1), join(folder, "backup")]
  const statusOf = async (nodeId: number, query: string) => (await cluster.call(nodeId, "GET", `backup?${query}`)).status
  for (const query of ["nodeIds=1", "backupId=a&nodeIds=2,3", "backupId=a&nodeIds=1,x", "backupId=a%26b"])
    expect(await statusOf(1, query), query).toBe(400)
  expect((await first.command("backup", target, ...nodeFlags([first, first]))).stderr).toContain("named twice")

  // Node 2 is busy with a download that its client does not finish.
  const download = new AbortController()
  onTestFinished(() => download.abort())
  const response = await fetch(`${cluster.node(2).adminUrl}/api/v1/backup?bytesPerSecond=1000`, { signal: download.signal })
  expect(await first.command("backup", target, ...nodeFlags(nodes))).toMatchObject({
    code: 1,
    stderr: expect.stringContaining("another copy")
  })
  expect([response.status, existsSync(target), existsSync(`${target}.unfinished`)]).toEqual([200, false, false])
  download.abort()
  await until(
    async () => (await first.command("backup", target, ...nodeFlags(nodes))).code === 0,
    "all nodes accept another backup",
    waitMsMax
  )
  // No coordinator calls node 2, and its client hangs up.
  await until(async () => (await cluster.call(2, "GET", "backup?backupId=a", undefined, 500)).status === 0, "node 2 waits")
  await until(async () => (await statusOf(2, "backupId=b&nodeIds=2,9")) === 503, "node 2 is free, and refuses an unknown node")

  cluster.node(3).pause()
  expect(await first.command("backup", join(folder, "degraded"))).toMatchObject({ code: 0 })

  // A restore must not prefer the replicas of a node that had no quorum.
  await Promise.all([2, 3].map((nodeId) => cluster.node(nodeId).kill9()))
  expect(await first.command("backup", join(folder, "alone"))).toMatchObject({
    code: 1,
    stderr: expect.stringContaining("may be missing")
  })
  expect(readFileSync(join(folder, "alone", "metadata.snapshot"), "utf8")).toContain('"backupNodeIds":[]')
  expect(JSON.parse(readFileSync(join(folder, "alone", "backup.json"), "utf8"))).toMatchObject({ isUnconfirmed: true })
})
