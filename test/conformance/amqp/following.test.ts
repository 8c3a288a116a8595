/**
 * Under `--processes`, a connection moves to the process of its first queue. The system chooses the process that accepts a connection, so
 * each case has so many clients that some must move.
 */
import type { Socket } from "node:net"
import { type ChannelModel, connect } from "amqplib"
import { afterAll, afterEach, beforeAll, describe, expect, it } from "vitest"
import { BrokerProcess, freePort } from "../../support/BrokerProcess.js"
import { until } from "../../support/Until.js"

interface Listed {
  readonly id: string
  readonly clientId: string
  readonly node: string
  readonly sinceMs: number
  readonly mechanism: string
  readonly heartbeatSeconds: number
  readonly channels: ReadonlyArray<{ readonly prefetch: number; readonly confirms: boolean }>
}

const queues = ["first", "second", "third", "fourth"]
/** Three clients for each queue. */
const clientQueues = [...queues, ...queues, ...queues]

describe.runIf(process.platform === "linux")("AMQP connections of a node with two processes", () => {
  let broker: BrokerProcess
  const models: Array<ChannelModel> = []
  const api = async (method: string, path: string, body?: object) => {
    const headers = { ...broker.adminHeaders, "content-type": "application/json" }
    return fetch(`${broker.adminUrl}/api/v1/${path}`, { method, headers, ...(body && { body: JSON.stringify(body) }) })
  }
  const listed = async (): Promise<ReadonlyArray<Listed>> => {
    const all = (await (await api("GET", "amqp-connections")).json()) as Array<Listed>
    return all.toSorted((left, right) => left.clientId.localeCompare(right.clientId))
  }
  const open = async (name = "", user = "ann") => {
    const url = `amqp://${user}:secret@127.0.0.1:${broker.amqpPort}?heartbeat=30`
    const model = await connect(url, { noDelay: true, clientProperties: { connection_name: name } })
    models.push(model.on("error", () => {}))
    return model
  }
  const openConsumers = (user?: string) =>
    Promise.all(
      clientQueues.map(async (queue, index) => {
        const model = await open(`${queue}-${index}`, user)
        const channel = await model.createConfirmChannel()
        await channel.prefetch(7)
        await channel.checkQueue(queue)
        return { model, channel, queue }
      })
    )
  const messageCounts = async () => {
    const channel = await (await open()).createChannel()
    return () => Promise.all(queues.map(async (queue) => (await channel.checkQueue(queue)).messageCount))
  }

  beforeAll(async () => {
    const settings = { "cluster.rpc.port": await freePort(), "cluster.nodeTimeoutSeconds": 20 }
    broker = await BrokerProcess.start({ hasAllProtocols: true, settings, startArguments: ["--processes", "2"] })
    await until(async () => (await (await api("GET", "backup")).text()).includes("backup.json"), "both processes serve", 60_000)
    for (const user of ["ann", "bob"]) await api("PUT", `users/${user}`, { password: "secret" })
    const channel = await (await open()).createChannel()
    for (const queue of queues) await channel.assertQueue(queue)
    // Each process has its mirror of the virtual host before the first offer.
    await openConsumers()
    await Promise.all(models.splice(0).map((model) => model.close()))
  }, 120_000)
  afterEach(async () => {
    const channel = await (await open()).createChannel()
    for (const queue of queues) await channel.purgeQueue(queue)
    await Promise.allSettled(models.splice(0).map((model) => model.close()))
  })
  afterAll(() => broker?.remove(), 60_000)

  it("gather where their queue is, and keep their identity and their channels", async () => {
    const clients = await openConsumers()
    const before = await listed()
    const received: Array<string> = []
    for (const { channel, queue } of clients) {
      await channel.consume(queue, (message) => void received.push(String(message?.content)), { noAck: true })
    }
    const after = await listed()
    const nodesOf = (queue: string) => new Set(after.filter(({ clientId }) => clientId.startsWith(queue)).map(({ node }) => node))
    expect(queues.map((queue) => nodesOf(queue).size)).toEqual([1, 1, 1, 1])
    const identity = ({ channels, clientId, heartbeatSeconds, id, mechanism, sinceMs }: Listed) => {
      const settings = channels.map(({ confirms, prefetch }) => ({ confirms, prefetch }))
      return { clientId, heartbeatSeconds, id, mechanism, sinceMs, settings }
    }
    expect(after.map(identity)).toEqual(before.map(identity))

    for (const { channel, queue } of clients) {
      channel.sendToQueue(queue, Buffer.from(queue), { userId: "ann" })
      await channel.waitForConfirms()
    }
    await expect.poll(() => received.toSorted()).toEqual(clientQueues.toSorted())
    for (const { id } of after) expect((await api("DELETE", `amqp-connections/${id}`)).ok).toBe(true)
    await expect.poll(listed).toEqual([])
  })

  it.each(["connection.close", "the end of its socket"])("lose nothing if %s follows their messages at once", async (ending) => {
    const counts = await messageCounts()
    await Promise.all(
      clientQueues.map(async (queue) => {
        const model = await open()
        const channel = await model.createChannel()
        const socket: Socket = Reflect.get(model.connection, "stream")
        const { bytesWritten } = socket
        // A new connection moves only if its first messages arrive together.
        socket.cork()
        for (let count = 0; count < 50; count++) channel.sendToQueue(queue, Buffer.alloc(3000))
        while (socket.writableLength < 2 * 3000) await new Promise(setImmediate)
        socket.uncork()
        if (ending === "connection.close") return channel.close().then(() => model.close())
        while (socket.bytesWritten < bytesWritten + 50 * 3000) await new Promise(setImmediate)
        socket.end()
      })
    )
    await expect.poll(counts, { timeout: 20_000 }).toEqual([150, 150, 150, 150])
  })

  it.each([1, 2])("move at their first publish only if another follows it (%i sent)", async (count) => {
    const nodeOf = async (name: string) => (await listed()).find(({ clientId }) => clientId === name)?.node
    const hasMoved: Array<boolean> = []
    for (const [index, queue] of [...clientQueues, ...clientQueues].entries()) {
      const [name, sinceMs] = [`${queue}-${index}`, Date.now()]
      const model = await open(name)
      const channel = await model.createConfirmChannel()
      const before = await nodeOf(name)
      const socket: Socket = Reflect.get(model.connection, "stream")
      socket.cork()
      for (let sent = 0; sent < count; sent++) channel.sendToQueue(queue, Buffer.alloc(1000))
      while (socket.writableLength < count * 1000) await new Promise(setImmediate)
      socket.uncork()
      await channel.waitForConfirms()
      // On a slow machine, a connection may be old enough to move anyway.
      if (count > 1 || Date.now() - sinceMs < 1000) hasMoved.push((await nodeOf(name)) !== before)
    }
    expect(hasMoved.includes(true)).toBe(count > 1)
  })

  it("stay where they are with an exclusive queue", async () => {
    const clients = await openConsumers()
    const before = await listed()
    for (const { channel, queue } of clients) {
      const own = await channel.assertQueue("", { exclusive: true })
      await channel.consume(queue, () => {})
      await channel.checkQueue(own.queue)
    }
    expect((await listed()).map(({ node }) => node)).toEqual(before.map(({ node }) => node))
  })

  it("end when their user gets another password", async () => {
    const clients = await openConsumers("bob")
    for (const { channel, queue } of clients) await channel.consume(queue, () => {})
    const ends = clients.map(({ model }) => new Promise((resolve) => model.once("close", resolve)))
    await api("PUT", "users/bob", { password: "another" })
    expect(await Promise.all(ends)).toMatchObject(clients.map(() => ({ code: 530 })))
  })
})
