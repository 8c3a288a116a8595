/**
 * The procedures of disaster recovery, with the commands of the manual.
 */
import { readFileSync, rmSync } from "node:fs"
import { join } from "node:path"
import { connect } from "amqplib"
import { Kafka, logLevel, Partitioners } from "kafkajs"
import { connect as connectMqtt, connectAsync } from "mqtt"
import { expect, it } from "vitest"
import { filesBelow, keyFileWith, marker, newMasterKey, revealing } from "../support/KnownSecrets.js"
import { Runbook } from "../support/Runbook.js"
import { until } from "../support/Until.js"

const pages = ["docs/how-to/disaster-recovery.md", "docs/how-to/nodes.md"]
const partitions = [0, 1, 2, 3, 4, 5]
const waitMsMax = 90_000

const followAll = async (book: Runbook, heading: string): Promise<string> => {
  let output = ""
  for (const step of book.steps(heading)) output += await step()
  return output
}

const start = async (book: Runbook, nodeIds: ReadonlyArray<number>, topic: object = {}) => {
  for (const nodeId of nodeIds) book.launch(nodeId)
  const status = await book.serving(nodeIds, ["online"])
  expect(
    await book.api(nodeIds.at(-1) as number, "/api/v1/topics/ledger", "PUT", { partitions: partitions.length, ...topic })
  ).toBeDefined()
  return status
}

/** One record to each partition. */
const produce = async (book: Runbook, nodeId: number, key: string) => {
  const kafka = new Kafka({
    brokers: [book.address(nodeId, "kafka.tcp")],
    logLevel: logLevel.NOTHING,
    retry: { retries: 20, maxRetryTime: 2000 }
  })
  const producer = kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner, idempotent: true })
  await producer.connect()
  await producer.send({ topic: "ledger", messages: partitions.map((partition) => ({ partition, key, value: marker })) })
  await producer.disconnect()
}

const expectKeys = async (book: Runbook, nodeId: number, keys: ReadonlyArray<string>) => {
  for (const partition of partitions) {
    const read = () =>
      book.api<{ records: ReadonlyArray<{ key: string }> }>(nodeId, `/api/v1/topics/ledger/records?partition=${partition}`)
    await expect.poll(async () => (await read())?.records.map(({ key }) => key), { timeout: waitMsMax }).toEqual(keys)
  }
}

it("one survivor of an encrypted cluster serves everything again, and the lost nodes stay out", {
  timeout: 600_000
}, async () => {
  const book = new Runbook(...pages)
  const encrypted = { "encryption.keyFile": keyFileWith(newMasterKey()) }
  await book.prepare([1, 2, 3, 4, 5], [1, 2, 3], encrypted)
  const old = await start(book, [1, 2, 3])
  await produce(book, 1, "before")
  const session = { clientId: "meter", clean: false, reconnectPeriod: 0 }
  const device = await connectAsync(`mqtt://${book.address(2, "mqtt.tcp")}`, session)
  await device.subscribeAsync("orders", { qos: 1 })
  await device.endAsync()
  const publish = async (nodeId: number, payload: string) => {
    const publisher = await connectAsync(`mqtt://${book.address(nodeId, "mqtt.tcp")}`)
    await publisher.publishAsync("orders", payload, { qos: 1 })
    await publisher.endAsync()
  }
  await publish(3, "before")
  const amqp = await connect(`amqp://${book.address(3, "amqp.tcp")}`)
  const channel = await amqp.createConfirmChannel()
  await channel.assertQueue("jobs")
  channel.sendToQueue("jobs", Buffer.from(marker), { persistent: true })
  await channel.waitForConfirms()
  await amqp.close()
  // What is acknowledged may still be on its way to the third replica.
  await until(async () => {
    const groups = await book.api<ReadonlyArray<{ followers?: ReadonlyArray<{ lagBytes: number }> }>>(1, "/api/v1/cluster/groups")
    return groups?.every(({ followers = [] }) => followers.every(({ lagBytes }) => lagBytes === 0)) === true
  }, "the replicas have caught up")
  await book.kill(2, 3)

  const [recover] = book.steps("One survivor")
  expect(await book.command(1, `backup ${book.folder}/before-recovery`)).toMatchObject({
    code: 1,
    output: expect.stringContaining("because there was no quorum")
  })
  expect(await book.command(1, "cluster recover --config node.yaml --yes")).toMatchObject({
    code: 1,
    output: expect.stringContaining("Stop the node first")
  })
  await book.kill(1)
  const declined = await book.command(1, "cluster recover --config node.yaml", "no\n")
  expect([declined.code, declined.output]).toEqual([1, expect.stringContaining("nothing was changed")])
  const report = await recover?.()
  expect(report).toMatch(/given up.*: 2, 3\n/)
  expect(report).toContain("may lose their newest acknowledged writes")
  const status = await book.serving([1])
  expect(status.clusterId).not.toBe(old.clusterId)
  await produce(book, 1, "after")
  await publish(1, "after")
  await expectKeys(book, 1, ["before", "after"])
  const payloads: Array<string> = []
  const back = connectMqtt(`mqtt://${book.address(1, "mqtt.tcp")}`, session).on("message", (_, payload) =>
    payloads.push(String(payload))
  )
  // A message that passed between two groups just before the loss may come twice, as the page says.
  await expect.poll(() => [...new Set(payloads)].sort(), { timeout: waitMsMax }).toEqual(["after", "before"])
  await back.endAsync()
  const consumer = await connect(`amqp://${book.address(1, "amqp.tcp")}`)
  expect(await (await consumer.createChannel()).get("jobs")).toMatchObject({ content: Buffer.from(marker) })
  await consumer.close()

  const returned = book.launch(2)
  await until(() => returned.output.includes("belongs to cluster"), "the lost node is refused", waitMsMax)
  await book.kill(2)
  await followAll(book, "Add new nodes")
  expect((await book.serving([1, 4, 5], ["online"])).nodes.map(({ nodeId }) => nodeId)).toEqual([1, 4, 5])
  await book.kill(1)
  await expectKeys(book, 4, ["before", "after"])
  expect(revealing([1, 4, 5].flatMap((nodeId) => filesBelow(book.dataDir(nodeId))))).toEqual([])

  await book.kill(4, 5)
  rmSync(book.dataDir(1), { recursive: true })
  await followAll(book, "No survivor")
  await book.serving([1])
  await expectKeys(book, 1, ["before"])
})

it("several survivors continue from the one that has the most", { timeout: 600_000 }, async () => {
  const book = new Runbook(...pages)
  const nodeIds = [1, 2, 3, 4, 5]
  await book.prepare(nodeIds, nodeIds, { "cluster.replicas": 5, "cluster.groupsPerNode": 1 })
  await start(book, nodeIds)
  await produce(book, 1, "all have it")
  await book.kill(1, 5)
  await book.serving([2, 3, 4])
  await produce(book, 2, "node 1 lacks it")
  expect(await book.api(2, "/api/v1/topics/late", "PUT", {})).toBeDefined()
  await book.kill(2, 3, 4)

  const [save, recover] = book.steps("Several survivors")
  await save?.()
  const alone = await book.command(1, "cluster recover --config node.yaml --survivors 1,2 --yes")
  expect([alone.code, alone.output]).toEqual([1, expect.stringContaining("--save")])
  await recover?.()
  await book.serving([1, 2])
  await produce(book, 1, "after")
  await expectKeys(book, 1, ["all have it", "node 1 lacks it", "after"])
  expect(await book.api(1, "/api/v1/topics/late")).toBeDefined()
  await expect
    .poll(async () => new Set((await book.serving([1, 2])).groups?.map(({ replicas }) => String(replicas.toSorted()))), {
      timeout: waitMsMax
    })
    .toEqual(new Set(["1,2"]))
})

it("separate services recover with one voter, and with none", { timeout: 600_000 }, async () => {
  const book = new Runbook(...pages)
  const encrypted = { "encryption.keyFile": keyFileWith(newMasterKey()) }
  await book.prepare([1, 2, 4], [1, 2], { ...encrypted, "node.roles": ["meta"] })
  await book.prepare([11, 12, 13], [1, 2], { ...encrypted, "node.roles": ["journal"] })
  await book.prepare([21], [1, 2], { ...encrypted, "node.roles": ["broker"] })
  await start(book, [1, 2, 11, 12, 13, 21])
  await produce(book, 21, "first")
  await book.kill(1, 2, 11, 12, 13, 21)

  const unnamed = await book.command(1, "cluster recover --config node.yaml --yes")
  expect([unnamed.code, unnamed.output]).toEqual([1, expect.stringContaining("--survivors")])
  expect(await followAll(book, "Separate services")).toContain("Shard groups that lose nothing")
  await book.serving([1, 11, 12, 21])
  await produce(book, 21, "second")
  const returned = book.launch(13)
  expect([await returned.ended, returned.output]).toEqual([1, expect.stringContaining("given up in the recovery")])

  await book.kill(1)
  const [exportIt, ...rest] = book.steps("No surviving voter")
  await exportIt?.()
  expect(readFileSync(join(book.folder, "metadata.snapshot")).includes("ledger")).toBe(false)
  await book.kill(11, 12, 21)
  for (const step of rest) await step()
  await book.serving([4, 11, 12, 21])
  await produce(book, 21, "third")
  await expectKeys(book, 21, ["first", "second", "third"])
})

it("all nodes move to new addresses at once", async () => {
  const book = new Runbook(...pages)
  const nodeIds = [1, 2, 3]
  await book.prepare(nodeIds, nodeIds)
  await start(book, nodeIds)
  await produce(book, 1, "before")
  await book.kill(...nodeIds)
  const addresses: Array<string> = []
  for (const nodeId of nodeIds) {
    book.configure(nodeId, { "cluster.rpc.port": await book.portOf(`new-${nodeId}`) })
    addresses.push(book.address(nodeId, "cluster.rpc"))
  }
  await followAll(book, "Change the addresses of all nodes")
  await expect
    .poll(async () => (await book.serving(nodeIds, ["online"])).nodes.map(({ address }) => address), { timeout: waitMsMax })
    .toEqual(addresses)
  await produce(book, 2, "after")
  await expectKeys(book, 3, ["before", "after"])
})
