/**
 * RocketMQ under `kill -9`, alone and in a cluster, on a full disk, with slow readers and under damaged requests.
 */
import { connect } from "node:http2"
import { describe, expect, it } from "vitest"
import { bodiesOf, grpcClients, receive } from "../clients/rocketmq/GrpcClients.js"
import { type Answer, frameOf, locatorOf, RemotingClient } from "../clients/rocketmq/RemotingClient.js"
import { BrokerProcess, freePort } from "../support/BrokerProcess.js"
import { ClusterProcesses } from "../support/ClusterProcesses.js"
import { isFull, sized } from "../support/Full.js"
import { SmallDisk } from "../support/SmallDisk.js"
import { until } from "../support/Until.js"

const on = { "rocketmq.enabled": true, "rocketmq.tcp.port": 0, "rocketmq.transactions.checkAfterMs": 200 }
const queues = [0, 1, 2, 3]

const portOf = async ({ adminUrl }: BrokerProcess): Promise<number> => {
  const { listeners } = JSON.parse(await (await fetch(`${adminUrl}/api/v1/status`)).text())
  return listeners.find(({ name }: { name: string }) => name === "rocketmq.tcp").port
}

/** Repeats a request while its shard group is not served. */
const served = async <A extends Answer>(call: () => Promise<A>): Promise<A> => {
  let answer: A | undefined
  const isServed = async () => {
    answer = await call()
    return answer.code !== 14 && answer.code !== 17
  }
  await until(isServed, () => `it is served: ${answer?.remark}`, 60_000)
  return answer as A
}

const readAll = async (client: RemotingClient, topic: string, from = queues): Promise<Array<string>> => {
  const bodies: Array<string> = []
  for (const queueId of from) {
    for (let offset = 0, code = 0; code === 0;) {
      const pulled = await served(() => client.pull("reader", topic, offset, { queueId, sysFlag: 4 }))
      bodies.push(...pulled.messages.map(({ body }) => body))
      ;[offset, code] = [pulled.next, pulled.code]
    }
  }
  return bodies
}

/** Has everything acknowledged that can be, kills in the middle of more, and looks for all of it through the broker that `crash` answers. */
const round = async (name: string, before: BrokerProcess, crash: () => Promise<BrokerProcess>) => {
  let port = await portOf(before)
  const client = await RemotingClient.open(port)
  const grpc = grpcClients(() => port)
  const [topic, leased] = [name, `${name}-leased`]
  const done = async (call: () => Promise<Answer>) => {
    const answer = await served(call)
    expect(answer.code, answer.remark).toBe(0)
    return answer
  }
  for (const one of [topic, leased]) await done(() => client.call(105, { topic: one }))
  for (const e of queues) await done(() => client.send(leased, `${e}`, {}, { e }))
  const consumer = await grpc.simple(leased, leased)
  const [settled, ...open] = await receive(consumer, queues.length)
  await consumer.ack(settled as never)
  await grpc.stop()

  // Several of each, so that some are in the shard groups of the node that dies.
  const groups = ["a", "b", "c", "d", "e", "f"].map((letter) => `${name}-${letter}`)
  const expected: Array<string> = []
  const halves: Array<string> = []
  const failed = locatorOf(await done(() => client.send(topic, "failed")))
  for (const group of groups) {
    await done(() => client.call(15, { consumerGroup: group, topic, queueId: 0, commitOffset: 1 }))
    halves.push(locatorOf(await done(() => client.send(topic, `half ${group}`, { TRAN_MSG: true }))))
    await done(() => client.call(105, { topic: `%RETRY%${group}` }))
    expected.push(`half ${group}`, `delayed ${group}`)
  }
  for (const group of groups) {
    await done(() => client.call(36, { group, originTopic: topic, offset: failed, delayLevel: 2 }))
    await done(() => client.send(topic, `delayed ${group}`, { TIMER_DELAY_MS: 3000 }))
  }
  const sending = queues.map(async (e) => {
    for (let number = 0; !client.isClosed; number++) {
      if ((await client.send(topic, `${e}-${number}`, {}, { e })).code === 0) expected.push(`${e}-${number}`)
    }
  })
  await until(() => expected.length > 100, "messages flow")
  port = await portOf(await crash())
  await Promise.all(sending)

  const after = await RemotingClient.open(port)
  for (const half of halves) await done(() => after.endTransaction(half, true))
  let missing = expected
  const isComplete = async () => {
    const stored = new Set(await readAll(after, topic))
    missing = expected.filter((body) => !stored.has(body))
    return missing.length === 0
  }
  await until(isComplete, () => `these are stored: ${missing}`, 60_000)
  for (const group of groups) {
    const offset = await done(() => after.call(14, { consumerGroup: group, topic, queueId: 0 }))
    expect(offset.extFields["offset"]).toBe("1")
    await until(async () => (await readAll(after, `%RETRY%${group}`, [0])).includes("failed"), "the retry has come", 60_000)
  }
  // Where the coordinator has survived, its leases hold on.
  const view = await fetch(`${(await crash()).adminUrl}/api/v1/rocketmq-groups/${leased}`)
  expect(await view.json()).toMatchObject({ lag: open.length })
  after.socket.destroy()
  return { leased, open: bodiesOf(open).sort(), grpc }
}

/** Asks for 2 GB at once and reads nothing until another client has been served. It keeps its connection, and no node swells. */
const readSlowly = async (brokers: ReadonlyArray<BrokerProcess>, topic: string) => {
  const port = await portOf(brokers[0] as BrokerProcess)
  const [slow, other] = [await RemotingClient.open(port), await RemotingClient.open(port)]
  await served(() => other.call(105, { topic }))
  const body = "x".repeat(1024 * 1024)
  for (const e of queues) expect(await served(() => other.send(topic, body, {}, { e }))).toMatchObject({ code: 0 })
  const before = brokers.map((broker) => broker.residentBytes())
  slow.socket.pause()
  const pulls = Array.from({ length: 2000 }, (_, number) => slow.pull(`slow${number}`, topic, 0, { queueId: number % 4 }))
  expect(await readAll(other, topic)).toHaveLength(queues.length)
  const grownMiB = () => Math.max(...brokers.map((broker, index) => broker.residentBytes() - (before[index] as number))) / 2 ** 20
  expect(grownMiB()).toBeLessThan(500)
  slow.socket.resume()
  const answers = await Promise.all(pulls)
  expect(new Set(answers.map(({ code, next }) => `${code} ${next}`))).toEqual(new Set(["0 1", "20 0"]))
  expect(grownMiB()).toBeLessThan(500)
  expect(await readAll(slow, topic)).toHaveLength(queues.length)
  for (const { socket } of [slow, other]) socket.destroy()
}

const onlyOnce = <A>(run: () => Promise<A>) => {
  let result: Promise<A> | undefined
  return () => {
    result ??= run()
    return result
  }
}

describe("RocketMQ", () => {
  it("loses nothing acknowledged when its node is killed", async () => {
    const broker = await BrokerProcess.start({ settings: on })
    try {
      for (let number = 0; number < sized({ test: 1, full: 5 }); number++) {
        const crash = onlyOnce(async () => {
          await broker.kill9()
          await broker.start()
          return broker
        })
        const { grpc, leased, open } = await round(`round${number}`, broker, crash)
        expect(bodiesOf(await receive(await grpc.simple(leased, leased), open.length)).sort()).toEqual(open)
        await grpc.stop()
      }
    } finally {
      await broker.remove()
    }
  })

  it.runIf(isFull)("serves from every node of a cluster, and loses nothing with one of them", async () => {
    const cluster = await ClusterProcesses.start({ nodes: 3, settings: on, hasAllProtocols: true })
    try {
      const members: Array<RemotingClient> = []
      for (const nodeId of cluster.nodeIds) {
        const member = await RemotingClient.open(await portOf(cluster.node(nodeId)))
        expect(await served(() => member.heartbeat(`m${nodeId}`, "spread"))).toMatchObject({ code: 0 })
        members.push(member)
      }
      for (const member of members) {
        let listed = ""
        const listsAll = async () => {
          const { body, remark } = await member.call(38, { consumerGroup: "spread" })
          listed = remark ?? String(body)
          return listed.includes('["m1","m2","m3"]')
        }
        await until(listsAll, () => `all are members: ${listed}`)
      }
      await readSlowly(
        cluster.nodeIds.map((nodeId) => cluster.node(nodeId)),
        "heavy"
      )
      for (const [victim, witness] of [
        [1, 2],
        [3, 1]
      ] as const) {
        const isWhole = async () => {
          const groups = (await cluster.call(witness, "GET", "cluster/groups")).body as ReadonlyArray<{ inSync: Array<number> }>
          return Array.isArray(groups) && groups.length > 0 && groups.every(({ inSync }) => inSync.length === 3)
        }
        await until(isWhole, "all groups have three replicas", 90_000)
        const crash = onlyOnce(async () => {
          await cluster.node(victim).kill9()
          return cluster.node(witness)
        })
        await round(`without${victim}`, cluster.node(victim), crash)
        await cluster.node(victim).start()
      }
    } finally {
      await cluster.remove()
    }
  })

  it("holds a slow reader back", async () => {
    const broker = await BrokerProcess.start({ settings: on })
    await readSlowly([broker], "heavy").finally(() => broker.remove())
  })

  it.runIf(SmallDisk.isPermitted("RocketMQ on a full disk"))(
    "refuses what a full disk cannot take, and loses nothing",
    async () => {
      const disk = SmallDisk.mount(192)
      const broker = await BrokerProcess.start({ dataDir: disk.folder, settings: on })
      try {
        let client = await RemotingClient.open(await portOf(broker))
        await client.call(105, { topic: "t" })
        const padding = " ".repeat(256 * 1024)
        const acknowledged: Array<string> = []
        const send = async (name: string, properties = {}) => {
          const answer = await client.send("t", name + padding, properties)
          if (answer.code === 0) acknowledged.push(name)
          else expect([2, 14], answer.remark).toContain(answer.code)
          return answer
        }
        const half = locatorOf(await send("half", { TRAN_MSG: true }))
        // The broker may notice the full disk before the next message arrives, so one message is stored first.
        expect((await send("before")).code).toBe(0)
        disk.fill()
        for (let number = 0; (await send(`${number}`, number % 8 === 7 ? { DELAY: 1 } : {})).code === 0; number++);
        expect((await send("delayed", { DELAY: 1 })).code).not.toBe(-1)
        await client.endTransaction(half, true)
        expect(await readAll(client, "t", [0])).not.toHaveLength(0)

        disk.free()
        await until(async () => (await send("after")).code === 0, "it takes messages again", 60_000)
        await until(async () => (await client.endTransaction(half, true)).code === 0, "the transaction is committed", 60_000)
        await broker.kill9()
        await broker.start()
        client = await RemotingClient.open(await portOf(broker))
        let missing = acknowledged
        const isComplete = async () => {
          const stored = new Set((await readAll(client, "t", [0])).map((body) => body.trimEnd()))
          missing = acknowledged.filter((name) => !stored.has(name))
          return missing.length === 0
        }
        await until(isComplete, () => `these are stored: ${missing}`, 60_000)
      } finally {
        await broker.remove()
        disk.unmount()
      }
    }
  )

  it("survives damaged requests of both protocols without a fault", async () => {
    const port = await freePort()
    const broker = await BrokerProcess.start({ settings: { ...on, "rocketmq.tcp.port": port } })
    let seed = 1
    const below = (count: number) => {
      seed = (seed * 48_271) % 2_147_483_647
      return seed % count
    }
    const pick = <A>(values: ReadonlyArray<A>) => values[below(values.length)] as A
    const odd = ["", "-1", "1e400", "0.5", "9223372036854775807", "__proto__", "%RETRY%", "\u0000", "x".repeat(300), "true", "7"]
    const queue = {
      consumerGroup: "g",
      group: "g",
      topic: "t",
      originTopic: "t",
      queueId: 0,
      queueOffset: 0,
      offset: 0,
      maxMsgNums: 1
    }
    const sent = { a: "p", b: "t", e: 0, f: 0, g: 1, h: 0, i: "", j: 0, m: false, recallHandle: "1 a", commitLogOffset: 1 }
    const good = {
      ...queue,
      ...sent,
      sysFlag: 4,
      commitOffset: 0,
      timestamp: 0,
      delayLevel: 1,
      commitOrRollback: 8,
      subscription: "*"
    }
    const bodies = [
      {},
      [],
      { clientID: "c", consumerDataSet: [{ groupName: "!" }] },
      { consumerGroup: "g", clientId: "c", mqSet: [null] }
    ]
    const methods = [
      "SendMessage",
      "QueryRoute",
      "ReceiveMessage",
      "AckMessage",
      "Telemetry",
      "EndTransaction",
      "ChangeInvisibleDuration"
    ]
    try {
      const client = await RemotingClient.open(port)
      await client.call(105, { topic: "t" })
      const session = connect(`http://127.0.0.1:${port}`)
      for (let step = 0; step < sized({ test: 300, full: 10_000 }); step++) {
        const fields = { ...good, [pick(Object.keys(good))]: pick(odd), [pick(Object.keys(good))]: pick(odd) }
        const code = pick([10, 11, 14, 15, 29, 30, 34, 35, 36, 37, 38, 41, 46, 105, 310, 320, 370])
        expect((await client.call(code, fields, pick(bodies))).code, `${code} ${JSON.stringify(fields)}`).not.toBe(-1)

        const bytes = Buffer.from([0, 0, 0, 0, 12, 10, 10, 10, 3, 18, 1, 116, 26, 3, 26, 1, 65])
        bytes[5 + below(12)] = below(256)
        const path = `/apache.rocketmq.v2.MessagingService/${pick(methods)}`
        await session.request({ ":method": "POST", ":path": path, "x-mq-client-id": "fuzz" }).end(bytes).toArray()
        if (step % 10 !== 0) continue

        const stranger = await RemotingClient.open(port)
        const frame =
          step % 20 === 0
            ? frameOf({ code, opaque: 1, extFields: fields })
            : Buffer.from("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0")
        frame[below(frame.length)] = below(256)
        stranger.socket.removeAllListeners("data").resume().end(frame)
        await until(() => stranger.isClosed, "the connection ends")
      }
      session.destroy()
      expect(await client.send("t", "still")).toMatchObject({ code: 0 })
      expect(broker.output).not.toContain('"level":"error"')
    } finally {
      await broker.remove()
    }
  })
})
