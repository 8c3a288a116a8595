/**
 * The Java client and librdkafka read within their zones [KIP-392], through kills and moves, while transactions commit and abort.
 */
import { spawn } from "node:child_process"
import { join } from "node:path"
import { createInterface } from "node:readline"
import { fileURLToPath } from "node:url"
import { expect, it, onTestFailed, onTestFinished } from "vitest"
import { startInRacks } from "../../support/RackCluster.js"
import { until } from "../../support/Until.js"
import { installed } from "../installs.mjs"

const here = (file: string) => fileURLToPath(new URL(file, import.meta.url))
const patienceMs = 90_000

const run = (command: string, args: ReadonlyArray<string>, onLine: (line: string) => void) => {
  const child = spawn(command, args, { env: { ...process.env, PYTHONPATH: join(installed("librdkafka"), "python") } })
  let errors = ""
  child.stderr.on("data", (chunk) => void (errors += chunk))
  createInterface(child.stdout).on("line", onLine)
  onTestFinished(() => void child.kill("SIGKILL"))
  onTestFailed(() => console.log(command, errors.slice(-2000)))
  return child
}

const consumersIn = (brokers: string, rack: string) => {
  const java = ["-XX:TieredStopAtLevel=1", "-cp", join(installed("kafka"), "jars", "*"), here("java/RackConsumer.java")]
  const argsByCommand = {
    java: [...java, brokers, "zoned", rack],
    python3: [here("librdkafka_rack.py"), brokers, "zoned", rack]
  }
  return Object.entries(argsByCommand).map(([command, args]) => {
    const seen = { command, counts: [0, 0, 0], wrong: [] as Array<string> }
    run(command, args, (line) => {
      const [partition, value] = line.split(" ", 2).map(Number)
      if (value === seen.counts[partition]) seen.counts[partition]++
      else if (seen.wrong.length < 5) seen.wrong.push(line.trim())
    })
    return seen
  })
}

it("consumers get each committed record once, and return to their zone after every fault", { timeout: 1_200_000 }, async () => {
  const { cluster, fetchedBytes, reassign, settled } = await startInRacks({ "cluster.nodeTimeoutSeconds": 5 })
  onTestFinished(() => cluster.remove())
  onTestFailed(() => console.log(cluster.nodeIds.map((nodeId) => cluster.node(nodeId).output.slice(-2000)).join("\n------\n")))
  expect((await cluster.call(1, "PUT", "topics/zoned", { partitions: 3 })).status).toBe(201)
  const brokers = cluster.nodeIds.map((nodeId) => `127.0.0.1:${cluster.node(nodeId).kafkaPort}`).join()
  let committed = 0
  const producer = run("python3", [here("librdkafka_rounds.py"), brokers, "zoned"], (line) => void (committed = Number(line)))
  const consumers: ReturnType<typeof consumersIn> = []
  const readUpTo = async (count: number) => {
    const isRead = () =>
      committed >= count && consumers.every(({ counts, wrong }) => wrong.length > 0 || Math.min(...counts) >= count)
    await until(isRead, () => JSON.stringify({ count, committed, consumers }), patienceMs)
    expect(consumers.filter(({ wrong }) => wrong.length > 0)).toEqual([])
  }
  const progress = () => readUpTo(committed + 500)
  /** The bytes for each record that is produced meanwhile. */
  const measure = async () => {
    const totals = async () => [committed * 3, cluster.links.sentBytes, await fetchedBytes("same"), await fetchedBytes("other")]
    const before = await totals()
    await progress()
    const [records, ...bytes] = (await totals()).map((total, at) => total - before[at])
    const [betweenNodes, withinZone, acrossZones] = bytes.map((count) => Math.ceil(count / records))
    return { betweenNodes, withinZone, acrossZones }
  }
  const staysInZone = async (after: string) => {
    await settled()
    let bytes = await measure()
    await until(
      async () => bytes.acrossZones === 0 || (bytes = await measure()).acrossZones === 0,
      `reads stay in the zone after ${after}`,
      patienceMs
    )
    console.log(`after ${after}`, bytes)
    return bytes
  }

  await progress()
  const alone = await staysInZone("the producer's start")
  consumers.push(...consumersIn(brokers, "zone-2"))
  await progress()
  const { betweenNodes, withinZone } = await staysInZone("the consumers' start")
  expect(withinZone).toBeGreaterThan(1500)
  // The follower reads its own copy. Getting the records from the leaders would add 1,300 bytes.
  expect(betweenNodes - alone.betweenNodes).toBeLessThan(500)

  for (const nodeId of [2, 3]) {
    await cluster.node(nodeId).kill9()
    await progress()
    await cluster.node(nodeId).start()
    await staysInZone(`the kill of node ${nodeId}`)
  }
  cluster.links.partition([2], "silent")
  await progress()
  cluster.links.heal()
  await staysInZone("the isolation of node 2")
  for (const index of [0, 1, 2]) await reassign("zoned", index, [1, 3])
  await progress()
  const remote = await measure()
  console.log("without a replica in the zone", remote)
  expect(remote.acrossZones).toBeGreaterThan(1500)
  for (const index of [0, 1, 2]) await reassign("zoned", index, [3, 2, 1])
  await staysInZone("the moves")

  await new Promise((resolve) => producer.once("close", resolve).stdin.end())
  await readUpTo(committed)
  for (const { counts } of consumers) expect(counts).toEqual([committed, committed, committed])
})
