/**
 * An operator can always free space: publishers of every protocol stop at the reserve, and records can be removed from a disk that another
 * program keeps full. The disks are small file systems in memory (`SmallDisk`).
 */
import { readdirSync, statfsSync, statSync } from "node:fs"
import { join } from "node:path"
import type { ClusterStatus } from "@effectmq/schemas/admin/Cluster"
import { connect } from "amqplib"
import { Kafka, logLevel, Partitioners } from "kafkajs"
import { afterEach, describe, expect, it } from "vitest"
import { BrokerProcess } from "../support/BrokerProcess.js"
import { ClusterProcesses } from "../support/ClusterProcesses.js"
import { SessionClient } from "../support/SessionClient.js"
import { SmallDisk } from "../support/SmallDisk.js"
import { until } from "../support/Until.js"

const mebibyte = 2 ** 20
const logCharactersMax = 10_000
const value = Buffer.alloc(500_000)
const settings = { "auth.allowAnonymous": true, "node.warmUp": false }

describe.runIf(SmallDisk.isPermitted("freeing space on a full disk"))("an operator frees space", () => {
  const cleanups: Array<() => unknown> = []

  afterEach(async () => {
    for (const cleanup of cleanups.splice(0).reverse()) await cleanup()
  })

  /** One node for each size, in MiB. */
  const startNodes = async (sizes: ReadonlyArray<number>) => {
    const disks = sizes.map((size) => SmallDisk.mount(size))
    for (const disk of disks) cleanups.push(() => disk.unmount())
    const directoryOf = (nodeId: number) => (disks[nodeId - 1] as SmallDisk).folder
    const options = { settings, hasAllProtocols: true }
    if (sizes.length === 1) {
      const broker = await BrokerProcess.start({ ...options, dataDir: directoryOf(1) })
      cleanups.push(() => broker.remove())
      return { disks, first: broker, nodes: [broker], online: async () => {} }
    }
    const cluster = await ClusterProcesses.start({ ...options, nodes: sizes.length, directoryOf })
    cleanups.push(() => cluster.remove())
    const nodes = cluster.nodeIds.map((nodeId) => cluster.node(nodeId))
    let status: ClusterStatus | undefined
    const isOnline = async () => {
      status = await cluster.status(1)
      return status?.groups?.every(({ state }) => state === "online") === true
    }
    const report = () => {
      const logs = nodes.map(({ output }, index) => `log of node ${index + 1}:\n${output.slice(-logCharactersMax)}`)
      return ["all groups are online", `status: ${JSON.stringify(status)}`, ...logs].join("\n")
    }
    const online = () => until(isOnline, report, 60_000)
    await online()
    return { disks, first: cluster.node(1), nodes, online }
  }

  const api = (node: BrokerProcess, method: string, path: string, body?: unknown) =>
    fetch(`${node.adminUrl}/api/v1/${path}`, {
      method,
      headers: { ...node.adminHeaders, "content-type": "application/json" },
      body: JSON.stringify(body)
    })

  const kafkaOf = (node: BrokerProcess) =>
    new Kafka({ brokers: [`127.0.0.1:${node.kafkaPort}`], logLevel: logLevel.NOTHING, retry: { retries: 0 } })

  /** Resolves with the error of a record that was refused. */
  const produce = async (node: BrokerProcess, topic: string, count: number): Promise<string | undefined> => {
    const producer = kafkaOf(node).producer({ createPartitioner: Partitioners.DefaultPartitioner, retry: { retries: 0 } })
    try {
      await producer.connect()
      for (let sent = 0; sent < count; sent++) await producer.send({ topic, messages: [{ value }] })
      return undefined
    } catch (error) {
      return String(error)
    } finally {
      await producer.disconnect()
    }
  }

  const createTopic = async (node: BrokerProcess, topic: string) => {
    expect((await api(node, "PUT", `topics/${topic}`, { partitions: 1 })).ok).toBe(true)
    await until(async () => (await produce(node, topic, 1)) === undefined, `${topic} takes records`)
  }

  const channelOf = async (node: BrokerProcess) => {
    const connection = await connect(`amqp://127.0.0.1:${node.amqpPort}`)
    connection.on("error", () => {})
    return { connection, channel: await connection.createConfirmChannel() }
  }

  const segmentBytes = ({ folder }: SmallDisk): number => {
    const segments = join(folder, "shards", "segments")
    return readdirSync(segments).reduce(
      (sum, name) => sum + (statSync(join(segments, name), { throwIfNoEntry: false })?.size ?? 0),
      0
    )
  }

  it("after a producer has filled the smallest disk of three up to its reserve", { timeout: 180_000 }, async () => {
    const { disks, first, nodes, online } = await startNodes([400, 400, 64])
    await createTopic(first, "logs")
    const reader = new SessionClient({ port: first.port, clientId: "reader", expirySeconds: 3600 })
    const publisher = new SessionClient({ port: first.port, clientId: "publisher" })
    cleanups.push(() => [reader.vanish(), publisher.vanish()])
    await until(() => reader.connected && publisher.connected, "the MQTT clients are connected")
    await reader.subscribe("stored", 1)
    const [writing, reading] = [await channelOf(first), await channelOf(first)]
    const blocks: Array<string> = []
    writing.connection.on("blocked", (reason: string) => blocks.push(reason))
    await writing.channel.assertQueue("jobs")
    writing.channel.sendToQueue("jobs", Buffer.from("early"), { persistent: true })
    await writing.channel.waitForConfirms()

    const alarms = async () =>
      JSON.stringify(((await (await api(nodes[2] as BrokerProcess, "GET", "alarms")).json()) as { active: unknown }).active)
    await until(
      async () =>
        /disk error/i.test((await produce(first, "logs", 200)) ?? "") && (await alarms()).includes("storage-reserve-reached"),
      "the producer is refused, and the small node raises the alarm",
      60_000
    )
    expect(await alarms()).toContain("storage-space-low")
    const { bavail, bsize } = statfsSync((disks[2] as SmallDisk).folder)
    expect(bavail * bsize).toBeGreaterThan(2 * mebibyte)
    await online()
    // A little room can return while the replicas trim their journals.
    const publishUntilRefused = async () => {
      await produce(first, "logs", 200)
      return (await publisher.publish("stored", "refused", 1)) === 0x97
    }
    await until(publishUntilRefused, "the MQTT publisher is refused")
    const publishUntilBlocked = async () => {
      await produce(first, "logs", 200)
      writing.channel.sendToQueue("jobs", Buffer.from("late"), { persistent: true })
      return blocks.length > 0
    }
    await until(publishUntilBlocked, "the AMQP publisher is blocked")
    expect(blocks).toEqual(["low on disk"])

    const message = await reading.channel.get("jobs")
    expect(message && String(message.content)).toBe("early")
    reading.channel.ackAll()
    await reading.connection.close()
    expect((await api(first, "DELETE", "topics/logs")).ok).toBe(true)
    await writing.channel.waitForConfirms()
    await writing.connection.close()
    await until(async () => (await publisher.publish("stored", "taken", 1)) < 0x80, "MQTT messages are taken again")
    await createTopic(first, "orders")
  })

  it("while no way into the broker stores a message at the reserve", async () => {
    const { disks, first } = await startNodes([64])
    await createTopic(first, "logs")
    const { channel, connection } = await channelOf(first)
    await channel.assertQueue("jobs")
    await channel.bindQueue("jobs", "amq.topic", "queued")
    const client = new SessionClient({ port: first.port, clientId: "client", expirySeconds: 3600 })
    cleanups.push(() => client.vanish())
    await until(() => client.connected, "the MQTT client is connected")
    await client.subscribe("stored", 1)
    expect((await api(first, "PUT", "topics/bound", { mqttFilter: "bound" })).ok).toBe(true)
    const publishAll = async () => [
      ...(await Promise.all(["queued", "stored", "bound", "$delayed/60/late"].map((topic) => client.publish(topic, "x", 1)))),
      await client.publish("retained", "x", 1, true)
    ]
    disks[0]?.fill()
    await until(async () => (await publishAll()).every((code) => code === 0x97), "all messages are refused")
    expect(await produce(first, "logs", 1)).toMatch(/disk error/i)
    expect(await client.publish("retained", "", 1, true)).toBeLessThan(0x80)
    const admin = kafkaOf(first).admin()
    await admin.setOffsets({ groupId: "readers", topic: "logs", partitions: [{ partition: 0, offset: "1" }] })
    expect(await admin.fetchOffsets({ groupId: "readers", topics: ["logs"] })).toMatchObject([{ partitions: [{ offset: "1" }] }])
    await Promise.all([admin.disconnect(), connection.close()])
    disks[0]?.free()
    await until(async () => (await publishAll()).every((code) => code < 0x80), "all messages are taken")
  })

  it.each([1, 3])("on %d nodes whose disks another program keeps full, after a restart", { timeout: 180_000 }, async (count) => {
    const { disks, first, nodes, online } = await startNodes(Array.from({ length: count }, () => 100))
    for (const topic of ["shortened", "deleted"]) {
      await createTopic(first, topic)
      expect(await produce(first, topic, 24)).toBeUndefined()
    }
    const before = await channelOf(first)
    await before.channel.assertQueue("purged")
    for (let sent = 0; sent < 24; sent++) before.channel.sendToQueue("purged", value, { persistent: true })
    await before.channel.waitForConfirms()
    await before.connection.close()

    const fill = () => {
      for (const disk of disks) disk.fill()
    }
    fill()
    const otherProgram = setInterval(fill, 20)
    cleanups.push(() => clearInterval(otherProgram))
    // The first node hands its shard groups to the others, which must return them after the restart.
    await first.stop()
    await Promise.all(nodes.map((node) => node.stop()))
    await Promise.all(nodes.map((node) => node.start()))
    await online()

    const frees = async (what: string, action: () => Promise<void>) => {
      const sizes = disks.map(segmentBytes)
      await action()
      const isFreed = () => disks.every((disk, index) => segmentBytes(disk) < (sizes[index] as number) - 5 * mebibyte)
      await until(isFreed, () => `${what} frees space: from ${sizes} to ${disks.map(segmentBytes)}`)
    }
    await frees("a lower retention", async () => {
      expect(await first.command("topic", "alter", "shortened", "--retention-bytes", "1MiB")).toMatchObject({ code: 0 })
    })
    await frees("a deletion", async () => expect((await api(first, "DELETE", "topics/deleted")).ok).toBe(true))
    await frees("a purge", async () => {
      const { channel, connection } = await channelOf(first)
      expect(await channel.purgeQueue("purged")).toEqual({ messageCount: 24 })
      await connection.close()
    })

    clearInterval(otherProgram)
    for (const disk of disks) disk.free()
    await until(async () => (await produce(first, "shortened", 1)) === undefined, "records are taken again")
  })
})
