/**
 * What a rule or a connector was given of acknowledged messages survives `kill -9`: of a node alone, and of one of three.
 */
import { existsSync, readdirSync, readFileSync } from "node:fs"
import { join } from "node:path"
import { setTimeout as delay } from "node:timers/promises"
import { expect, it, onTestFinished } from "vitest"
import { BrokerProcess } from "../support/BrokerProcess.js"
import { ClusterProcesses } from "../support/ClusterProcesses.js"
import { isFull } from "../support/Full.js"
import { adminOf, amqpAt, kafkaAt, mqttAt, producerAt, reaches, webhookServer } from "../support/Pipelines.js"
import { until } from "../support/Until.js"

const sql = 'SELECT * FROM "in/#"'
const payload = "${payload}"

const hasAll = (wanted: ReadonlyArray<string>, got: () => Iterable<string> | Promise<Iterable<string>>, where: string) => {
  let missing = wanted
  const isWhole = async () => {
    const there = new Set(await got())
    missing = wanted.filter((one) => !there.has(one))
    return missing.length === 0
  }
  return until(isWhole, () => `${where} has all; ${missing.length} are missing, such as ${missing[0]}`, 90_000)
}

const untilReplicated = async (admin: ReturnType<typeof adminOf>) => {
  const isReplicated = async () => {
    const { body } = await admin.ask("GET", "cluster/groups")
    return Array.isArray(body) && body.length >= 3 && body.every(({ inSync }) => inSync.length === 3)
  }
  await until(isReplicated, "all groups have three replicas", 90_000)
}

/** Publishes with 50 under way until the connection ends; answers what is acknowledged. */
const flood = async (port: number, name: string) => {
  const { client, send } = await mqttAt(port)
  const acknowledged: Array<string> = []
  let count = 0
  const next = async () => {
    while (client.connected) {
      const text = `${name}-${count++}`
      await send("in/a", text)
      acknowledged.push(text)
    }
  }
  for (let at = 0; at < 50; at++) next().catch(() => undefined)
  return acknowledged
}

it("a node that is killed loses no output of an acknowledged message", async () => {
  const broker = await BrokerProcess.start({ hasAllProtocols: true })
  onTestFinished(() => broker.remove())
  const admin = adminOf(broker)
  await admin.put("amqp/queues/out")
  await admin.put("topics/bound", { mqttFilter: "in/kafka/#" })
  const actions = [
    { to: "topic", topic: "out", payload },
    { to: "queue", queue: "out", payload },
    { to: "mqtt", topic: "out", payload }
  ]
  await admin.put("rules/live", { sql, actions })
  await admin.put("rules/stored", { sql: 'SELECT * FROM "$topics/out"', actions: [{ to: "topic", topic: "copy", payload }] })
  const away = { clientId: "away", clean: false, properties: { sessionExpiryInterval: 600 } }
  await (await mqttAt(broker.port, away, "out")).client.endAsync()
  const wanted: Array<string> = []
  for (const round of ["a", "b"]) {
    const producer = await producerAt(broker.kafkaPort)
    const acknowledged = await flood(broker.port, round)
    await reaches(acknowledged, 500)
    const values = Array.from({ length: 2000 }, (_, at) => `${round}-record-${at}`)
    await producer.send({ topic: "bound", messages: values.map((value) => ({ value })) })
    await broker.kill9()
    wanted.push(...acknowledged, ...values)
    await broker.start()
  }
  const queued = await (await amqpAt(broker.amqpPort)).consume("out")
  const session = await mqttAt(broker.port, away)
  await hasAll(wanted, () => queued.map(({ content }) => String(content)), "the queue")
  await hasAll(wanted, () => session.got.map((one) => one.slice(4)), "the session")
  for (const topic of ["out", "copy"]) await hasAll(wanted, () => admin.records(topic), topic)
})

it("all nodes run the first rule of a cluster when its creation returns", async () => {
  const cluster = await ClusterProcesses.start({ nodes: 3 })
  onTestFinished(() => cluster.remove())
  const admin = adminOf(cluster.node(1))
  await untilReplicated(admin)
  await admin.put("topics/out")
  const clients = await Promise.all([2, 3].map((nodeId) => mqttAt(cluster.node(nodeId).port)))
  await admin.put("rules/first", { sql, actions: [{ to: "topic", topic: "out", payload }] })
  await Promise.all(clients.map(({ send }) => send("in/a", "early")))
  expect(await admin.records("out")).toEqual(["early", "early"])
})

it("in a cluster a rule sees a message once, and a connector fails over with its partitions", async () => {
  const cluster = await ClusterProcesses.start({ nodes: 3, hasAllProtocols: true })
  onTestFinished(() => cluster.remove())
  const admin = adminOf(cluster.node(1))
  await untilReplicated(admin)
  let isUp = true
  const { host, taken } = await webhookServer(() => (isUp ? 200 : 503))
  await admin.put("topics/out", { partitions: 6 })
  await until(async () => (await admin.ask("PUT", "amqp/queues/out", {})).status < 300, "the queue is declared")
  await admin.put("connectors/hook", { type: "webhook", url: `http://${host}`, topic: "out" })
  const actions = [
    { to: "topic", topic: "out", key: payload, payload },
    { to: "queue", queue: "out", payload }
  ]
  await admin.put("rules/live", { sql, actions })
  const clients: Array<Awaited<ReturnType<typeof mqttAt>>> = []
  for (const nodeId of cluster.nodeIds) {
    // It loads the node's engine.
    await adminOf(cluster.node(nodeId)).call("POST", "rules/try", { rule: "live" })
    clients.push(await mqttAt(cluster.node(nodeId).port, {}, "in/#"))
  }
  const texts = (name: string) => Array.from({ length: 60 }, (_, at) => `${name}-${at}`)
  const sendAll = (name: string) => Promise.all(texts(name).map((text, at) => clients[at % clients.length].send("in/a", text)))
  await sendAll("first")
  expect(await admin.status("rules/live", ({ sent }) => sent >= 120)).toMatchObject({ received: 60, sent: 120 })
  await reaches(taken, 60)
  isUp = false
  await sendAll("second")
  await admin.status("connectors/hook", ({ lag }) => lag === 60)
  // Positions are written each second; a change of the definition writes them at once.
  for (const verb of ["pause", "resume"]) await admin.call("POST", `connectors/hook/${verb}`)
  await admin.status("connectors/hook", ({ lag, problem }) => lag === 60 && problem !== undefined)
  await cluster.node(3).kill9()
  isUp = true
  const wanted = [...texts("first"), ...texts("second")]
  await hasAll(wanted, () => taken.map(({ body }) => body), "the webhook")
  expect(taken).toHaveLength(120)
  const queued = await (await amqpAt(cluster.node(1).amqpPort)).consume("out")
  await hasAll(wanted, () => queued.map(({ content }) => String(content)), "the queue")
})

it("a node that stops hands over its connectors without repeating the requests that are under way", async () => {
  const cluster = await ClusterProcesses.start({ nodes: 3, hasAllProtocols: true })
  onTestFinished(() => cluster.remove())
  const admin = adminOf(cluster.node(1))
  await untilReplicated(admin)
  // The slow target has a request of each partition open at almost any moment.
  let isSlow = true
  const { host, taken } = await webhookServer(undefined, () => delay(isSlow ? 200 : 0))
  await admin.put("topics/slow", { partitions: 6 })
  const wanted = Array.from({ length: 600 }, (_, at) => `m-${at}`)
  const producer = await producerAt(cluster.node(1).kafkaPort)
  await producer.send({ topic: "slow", messages: wanted.map((value, at) => ({ value, partition: at % 6 })) })
  await admin.put("connectors/hook", { type: "webhook", url: `http://${host}`, topic: "slow", start: "earliest" })
  const bodies = () => taken.map(({ body }) => body)
  await hasAll(wanted.slice(0, 6), bodies, "the webhook")
  await cluster.node(3).stop()
  isSlow = false
  await hasAll(wanted, bodies, "the webhook")
  expect(bodies().filter((body, at, all) => all.indexOf(body) < at)).toEqual([])
})

it("a position goes with a reassigned partition", async () => {
  const cluster = await ClusterProcesses.start({ nodes: 3, hasAllProtocols: true })
  onTestFinished(() => cluster.remove())
  const admin = adminOf(cluster.node(1))
  await untilReplicated(admin)
  const { host, taken } = await webhookServer()
  await admin.put("topics/moved", { engine: "file", partitions: 1 })
  await admin.put("connectors/hook", { type: "webhook", url: `http://${host}`, topic: "moved" })
  const producer = await producerAt(cluster.node(1).kafkaPort)
  const sends = async (value: string) => {
    await producer.send({ topic: "moved", messages: [{ value }] })
    await until(() => taken.at(-1)?.body === value, `the webhook has ${value}`, 30_000)
    await admin.status("connectors/hook", ({ lag }) => lag === 0)
  }
  await sends("before")
  const kafka = kafkaAt(cluster.node(1).kafkaPort).admin()
  onTestFinished(() => kafka.disconnect())
  await kafka.alterPartitionReassignments({
    topics: [{ topic: "moved", partitionAssignment: [{ partition: 0, replicas: [3, 2] }] }]
  })
  const hasMoved = async () =>
    String((await kafka.fetchTopicMetadata({ topics: ["moved"] })).topics[0]?.partitions[0]?.replicas) === "3,2"
  await until(hasMoved, "the partition has moved", 60_000)
  await sends("after")
  expect(taken.map(({ body }) => body)).toEqual(["before", "after"])
})

it.runIf(isFull).each(["delete", "compact"])(
  "Parquet has each record of a topic in memory once: a drain or a reassignment copies the log, and a failover empties it (%s)",
  async (cleanup) => {
    const cluster = await ClusterProcesses.start({ nodes: 3, hasAllProtocols: true })
    onTestFinished(() => cluster.remove())
    await untilReplicated(adminOf(cluster.node(1)))
    const folder = join(cluster.node(1).dataDir, "history")
    const { put, records, status } = adminOf(cluster.node(1))
    const settings = ["delete.retention.ms", "min.cleanable.dirty.ratio"].map((key) => ({ key, value: "0" }))
    await put("topics/passing", { engine: "memory", mqttFilter: "passing/#", partitions: 1, cleanup, settings })
    await put("connectors/passing", { type: "parquet", topic: "passing", folder, flushSeconds: 1 })
    const filesWith = (text: string) =>
      existsSync(folder)
        ? readdirSync(folder, { recursive: true, encoding: "utf8" }).filter(
            (name) => name.endsWith(".parquet") && readFileSync(join(folder, name)).includes(text)
          )
        : []
    const writes = async (nodeId: number, text: string) => {
      await (await mqttAt(cluster.node(nodeId).port)).send(`passing/${text.length}`, text)
      await until(() => filesWith(text).length > 0, `a file has ${text}`, 60_000)
      await adminOf(cluster.node(nodeId)).status("connectors/passing", ({ lag }) => lag === 0)
    }
    const ownerBy = async (nodeId: number): Promise<number | undefined> => {
      const kafka = kafkaAt(cluster.node(nodeId).kafkaPort).admin()
      const answer = await kafka.fetchTopicMetadata({ topics: ["passing"] }).catch(() => undefined)
      await kafka.disconnect()
      const leader = answer?.topics[0]?.partitions[0]?.leader ?? -1
      return leader < 0 ? undefined : leader
    }
    /** The client asks any node, and a node's metadata may lag. So a second answer may be older than the first. */
    const untilOwnedBy = (owner: number) =>
      until(async () => (await ownerBy(owner)) === owner, `node ${owner} owns the partition`, 60_000)

    /** Compaction removes the log's last batch. */
    const losesEnd = async () => {
      const producer = await producerAt(cluster.node(1).kafkaPort)
      await producer.send({ topic: "passing", messages: [{ key: "gone", value: null }] })
      await producer.disconnect()
      await until(async () => !(await records("passing")).includes(""), "the tombstone is removed", 60_000)
      await status("connectors/passing", ({ lag }) => lag === 0)
    }

    const texts = ["Alpha", "Foxtrot", "November", "Tamarisks"]
    await writes(1, texts[0])
    if (cleanup === "compact") await losesEnd()
    const first = (await ownerBy(1)) as number
    // A node that stops hands its groups over.
    expect(await cluster.node(first).stop()).toBe(0)
    const other = (first % 3) + 1
    await until(async () => ((await ownerBy(other)) ?? first) !== first, `the partition leaves node ${first}`, 60_000)
    await writes(other, texts[1])
    await cluster.node(first).start()
    await untilReplicated(adminOf(cluster.node(1)))
    // The group returns to its preferred owner.
    await untilOwnedBy(first)
    if (cleanup === "compact") await losesEnd()
    const kafka = kafkaAt(cluster.node(first).kafkaPort).admin()
    const partitionAssignment = [{ partition: 0, replicas: [other] }]
    await kafka.alterPartitionReassignments({ topics: [{ topic: "passing", partitionAssignment }] })
    await kafka.disconnect()
    await untilOwnedBy(other)
    await writes(other, texts[2])
    await cluster.node(other).kill9()
    await cluster.node(other).start()
    await until(async () => (await ownerBy(other)) !== undefined, "the partition has a leader", 60_000)
    await writes(other, texts[3])
    expect(await records("passing"), "the failover has emptied the log").toEqual([texts[3]])
    const names = texts.map(filesWith)
    expect(names.map(({ length }) => length)).toEqual([1, 1, 1, 1])
    const ids = names.map(([name]) => name.split("-").at(-3))
    expect(ids.map((id) => ids.indexOf(id))).toEqual([0, 0, 0, 3])
  }
)
