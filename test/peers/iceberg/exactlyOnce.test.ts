/**
 * Each committed record is in the Iceberg table exactly once, as pyiceberg and the Java library read it.
 */
import { cpSync, mkdtempSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { afterAll, beforeAll, expect, it, onTestFinished } from "vitest"
import { BrokerProcess } from "../../support/BrokerProcess.js"
import { adminOf, kafkaAt, producerAt } from "../../support/Pipelines.js"
import { until } from "../../support/Until.js"
import { replicatedCluster } from "../sinks/replicatedCluster.js"
import { type CommitFault, catalogCredential, type IcebergServers, type JavaRow, startIceberg } from "./IcebergServers.js"

let peers: IcebergServers
beforeAll(async () => {
  peers = await startIceberg()
})
afterAll(() => peers?.stop())

const started = async (dataDir?: string) => {
  const broker = await BrokerProcess.start({ hasAllProtocols: true, ...(dataDir !== undefined && { dataDir }) })
  onTestFinished(() => broker.remove())
  return broker
}

/** Produces the numbers from 0 on, to all partitions and two different hours. */
const sourceOf = (topic: string, partitions: number) => {
  let count = 0
  const messagesOf = (values: ReadonlyArray<string>) =>
    values.map((value, at) => ({
      value,
      partition: at % partitions,
      timestamp: String(1_700_000_000_000 + (at < 10 ? 0 : 3_600_000))
    }))
  const next = (length: number) => messagesOf(Array.from({ length }, () => String(count++)))
  return {
    send: async ({ kafkaPort }: BrokerProcess, length = 20) => {
      const producer = await producerAt(kafkaPort, { idempotent: true })
      await producer.send({ topic, messages: next(length) })
      await producer.disconnect()
    },
    sendInTransactions: async ({ kafkaPort }: BrokerProcess) => {
      const producer = await producerAt(kafkaPort, { transactionalId: topic, idempotent: true })
      for (const isAborted of [false, true]) {
        const transaction = await producer.transaction()
        await transaction.send({ topic, messages: isAborted ? messagesOf(Array(5).fill("-1")) : next(20) })
        await (isAborted ? transaction.abort() : transaction.commit())
      }
      await producer.disconnect()
    },
    /** Waits until the table has at least as many rows as there are records. */
    arrived: () =>
      until(
        async () => {
          const { snapshots = [] } = await peers.metadataOf(topic).catch(() => ({}))
          return snapshots.some(({ summary }: { summary: Record<string, string> }) => Number(summary["total-records"]) >= count)
        },
        `the table ${topic} has ${count} rows`,
        60_000
      ),
    expectEachOnce: async () => {
      const sorted = (values: ReadonlyArray<unknown>) => values.map(Number).sort((one, other) => one - other)
      const all = Array.from({ length: count }, (_, at) => at)
      expect(sorted((await peers.java("rows", topic)).map((row: JavaRow) => row["_value"]))).toEqual(all)
      expect(sorted(await peers.python(topic, 'table.scan().to_arrow()["_value"].to_pylist()'))).toEqual(all)
    }
  }
}

/** Resolves when the fault has been applied to the next commit. */
const inject = (fault: CommitFault) =>
  new Promise<void>((resolve, reject) => {
    peers.faults.push((forward) => {
      const answer = fault(forward)
      answer.then(() => resolve(), reject)
      return answer
    })
  })

it("through 50 kills, lost responses and compactions", async () => {
  const broker = await started()
  const [admin, source] = [adminOf(broker), sourceOf("kills", 3)]
  await admin.put("topics/kills", { partitions: 3 })
  await source.sendInTransactions(broker)
  await admin.put("connectors/kills", peers.optionsFor("kills"))
  await source.arrived()

  const kill = () => broker.kill9().then(() => undefined)
  let late: (() => Promise<Response>) | undefined
  const kills: ReadonlyArray<() => Promise<unknown>> = [
    // The catalog has committed, and the broker does not learn it.
    () => inject((forward) => forward().then(kill)),
    // The commit is on its way. It reaches the catalog just before or after the next one.
    () =>
      inject((forward) => {
        late = forward
        return kill()
      }),
    () => inject(async (forward) => (Math.random() < 0.5 ? late?.().then(forward) : forward().then(late))?.then(kill)),
    // The broker is about to write files, or is writing them.
    () => new Promise((resolve) => setTimeout(resolve, 1000 - (Date.now() % 1000) + Math.random() * 400)).then(kill),
    // The broker has the response, and may not have stored its position.
    () => inject((forward) => forward()).then(kill)
  ]
  for (let round = 0; round < 50; round++) {
    await (round % 5 === 3 ? source.sendInTransactions(broker) : source.send(broker))
    await kills[round % 5]()
    await broker.start()
  }

  const compacted: Array<number> = []
  const faults: ReadonlyArray<CommitFault> = [
    (forward) => forward().then(() => undefined),
    (forward) => forward().then(() => new Response("", { status: 504 })),
    // A proxy repeats the request, so the broker gets a conflict for a commit that has succeeded.
    (forward) => forward().then(forward),
    async () => undefined,
    async (forward) => {
      compacted.push(await peers.java("compact", "kills"))
      return forward()
    }
  ]
  for (const fault of [...faults, ...faults]) {
    await source.arrived()
    await Promise.all([inject(fault), source.send(broker)])
  }
  await source.arrived()
  await admin.status("connectors/kills", ({ lag, problem }) => lag === 0 && problem === undefined)
  expect(Math.min(...compacted)).toBeGreaterThan(5)
  await source.expectEachOnce()
}, 600_000)

it("in a cluster, whose one committer is paused during a commit", async () => {
  const cluster = await replicatedCluster()
  const [admin, source] = [adminOf(cluster.node(1)), sourceOf("paused", 6)]
  await admin.put("topics/paused", { partitions: 6 })
  await source.send(cluster.node(1))
  await admin.put("connectors/paused", { ...peers.optionsFor("paused", { credential: catalogCredential }), flushSeconds: 5 })
  await source.arrived()
  const snapshots = async () => (await peers.metadataOf("paused")).snapshots.length
  await until(() => Date.now() % 5000 < 1000, "a new interval has begun")
  const [before, startMs] = [await snapshots(), performance.now()]
  await source.send(cluster.node(1))
  await source.arrived()
  expect(performance.now() - startMs).toBeLessThan(10_000)
  expect(await snapshots()).toBe(before + 1)

  const kafka = kafkaAt(cluster.node(1).kafkaPort).admin()
  const { topics } = await kafka.fetchTopicMetadata({ topics: ["paused"] }).finally(() => kafka.disconnect())
  const leaders = new Map(topics[0].partitions.map(({ leader, partitionId }) => [partitionId, leader]))
  expect(new Set(leaders.values()).size).toBe(3)
  const committer = cluster.node(leaders.get(0) as number)
  const other = cluster.node(((leaders.get(0) as number) % 3) + 1)
  const held = inject(async (forward) => {
    committer.pause()
    await source.arrived()
    const answer = await forward()
    expect(answer.status).toBe(409)
    committer.resume()
    return answer
  })
  await Promise.all([held, source.send(other)])
  await until(() => cluster.isAlive(leaders.get(0) as number, 1000), "the paused node answers")
  await source.send(other)
  await source.arrived()
  await adminOf(other).status("connectors/paused", ({ lag, problem }) => lag === 0 && problem === undefined, 60_000)
  await source.expectEachOnce()
})

it("after restores of one backup, the rollback of a volume, and a new connector", async () => {
  const root = mkdtempSync(join(tmpdir(), "effectmq-histories-"))
  onTestFinished(() => rmSync(root, { recursive: true, force: true }))
  const [backup, copy, source] = [join(root, "backup"), join(root, "copy"), sourceOf("histories", 1)]
  let broker = await started()
  const deliver = (length: number) => source.send(broker, length).then(source.arrived)
  const connect = () => adminOf(broker).put("connectors/histories", peers.optionsFor("histories"))
  await adminOf(broker).put("topics/histories", { partitions: 1 })
  await connect()
  await deliver(2)
  expect(await broker.command("backup", backup)).toMatchObject({ code: 0 })
  await deliver(3)
  for (const length of [2, 4]) {
    await broker.kill9()
    const dataDir = join(root, String(length))
    expect(await broker.command("restore", backup, "--data-dir", dataDir)).toMatchObject({ code: 0 })
    broker = await started(dataDir)
    await adminOf(broker).call("POST", "connectors/histories/resume")
    await deliver(length)
  }

  // The copy has no connector, and its log grows beyond the table's position before it gets one.
  await adminOf(broker).call("DELETE", "connectors/histories")
  await broker.stop()
  cpSync(broker.dataDir, copy, { recursive: true })
  await broker.start()
  await connect()
  await deliver(3)
  await broker.kill9()
  broker = await started(copy)
  await source.send(broker, 5)
  await broker.kill9()
  await broker.start()
  await connect()
  await source.arrived()
  await adminOf(broker).status("connectors/histories", ({ lag }) => lag === 0)
  await source.expectEachOnce()
})
