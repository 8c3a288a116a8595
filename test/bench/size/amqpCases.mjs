/**
 * The cases of the benchmark `size` that use AMQP 0.9.1.
 */
import assert from "node:assert/strict"
import { connect } from "amqplib"
import { Connection } from "../amqp/Connection.mjs"
import * as frames from "../amqp/frames.mjs"
import { sleep } from "../processes.mjs"
import { pooled, range } from "../scale/tasks.mjs"
import { openDashboard } from "./openDashboard.mjs"
import { retried, slices } from "./Run.mjs"

const payload = Buffer.alloc(64, "a")
const persistent = { persistent: true }

/** Runs `use` with a channel that confirms, on a new connection. */
const withChannel = async (run, use, nodeIndex = 0) => {
  const connection = await connect(`amqp://127.0.0.1:${run.nodes[nodeIndex % run.nodes.length].amqp}`, { noDelay: true })
  connection.on("error", () => {})
  try {
    return await use((await connection.createConfirmChannel()).on("error", () => {}))
  } finally {
    await connection.close().catch(() => {})
  }
}

const channelStep = (run, name, use) => run.step(name, () => withChannel(run, use))

/** Imports so many definitions of one kind. */
const define = async (run, kind, count, definitionOf) => {
  for (const slice of slices(count, 10_000)) {
    const definitions = slice.map((at) => ({ vhost: "/", arguments: {}, ...definitionOf(at) }))
    assert.deepEqual((await run.api("POST", "/amqp/definitions", { [kind]: definitions })).skipped, [])
  }
}

const defineQueues = (run, count, given = {}) =>
  define(run, "queues", count, (at) => ({ name: `q-${at}`, durable: true, auto_delete: false, arguments: given }))

const publishEach = async (channel, count, publish) => {
  for (const slice of slices(count, 500)) {
    for (const at of slice) publish(at)
    await channel.waitForConfirms()
  }
}

const sendToEach = (channel, count, body = payload) =>
  publishEach(channel, count, (at) => channel.sendToQueue(`q-${at}`, body, persistent))

/** Declares and deletes queues while the many others exist. */
const comeAndGo = async (run, exchange) => {
  const cycle = async (channel, name, options) => {
    const { queue } = await channel.assertQueue(name, options)
    await channel.bindQueue(queue, exchange, "extra")
    await channel.deleteQueue(queue)
  }
  await channelStep(run, "200 exclusive queues come and go", (channel) =>
    pooled(200, 1, () => cycle(channel, "", { exclusive: true }))
  )
  await channelStep(run, "50 durable queues come and go", (channel) => pooled(50, 1, (at) => cycle(channel, `extra-${at}`)))
}

const queues = (given, secondBody) => async (run, count) => {
  await run.step("import", () => defineQueues(run, count, given))
  await run.memory("declared", count)
  await channelStep(run, "first message to each", (channel) => sendToEach(channel, count))
  await channelStep(run, "second message to each", (channel) => sendToEach(channel, count, secondBody))
  await run.memory("filled", count)
  await run.settleAndIdle()
  await comeAndGo(run, "amq.direct")
  const policy = { pattern: ".*", appliesTo: "queues", priority: 0, definition: { "max-length": 1000 } }
  await run.step("a policy for all", () => run.api("PUT", "/amqp/policies/all", policy))
  await run.read("/metrics", "/amqp/queues", "/amqp/details/queues", "/backlog")
  await run.read("/api/overview", "/api/queues", "/api/queues?page=1&page_size=100", "/api/definitions")
  await openDashboard(run)
  // These queues are spread over all nodes, and over the order in which a node opens its queues.
  const sample = Array.from({ length: Math.min(count, 61) }, (_, at) => `q-${count - 1 - Math.floor((at * count) / 61)}`)
  const check = () =>
    withChannel(run, async (channel) => {
      for (const name of sample) channel.sendToQueue(name, payload, persistent)
      await channel.waitForConfirms()
      for (const name of sample) assert((await channel.checkQueue(name)).messageCount >= 3)
    })
  await run.crash(check)
  await run.crashAll(check)
  await run.step("until all queues are open", () =>
    retried(async () => {
      await sleep(1000)
      assert((await run.api("GET", "/amqp/details/queue-range?limit=0&sums=true")).sums.ready >= 2 * count + sample.length)
    })
  )
  await run.memory("restarted", count)
}

const deep = async (run, count) => {
  const body = Buffer.alloc(2000, "a")
  await defineQueues(run, count)
  await channelStep(run, "150 messages of 2 KB to each", (channel) =>
    publishEach(channel, 150 * count, (at) => channel.sendToQueue(`q-${Math.floor(at / 150)}`, body, persistent))
  )
  await run.memory("filled", count)
  await run.crash(() => withChannel(run, async (channel) => assert.equal((await channel.checkQueue("q-0")).messageCount, 150)))
  await run.memory("restarted", count)
  await channelStep(run, "take one from each", (channel) => pooled(count, 1, (at) => channel.get(`q-${at}`, { noAck: true })))
  await run.memory("each was read", count)
}

const bindings = async (run, count) => {
  await withChannel(run, (channel) => channel.assertExchange("events", "topic"))
  await defineQueues(run, 100)
  const bindingOf = (at) => ({
    source: "events",
    destination: `q-${at % 100}`,
    destination_type: "queue",
    routing_key: `device.${at}.${at % 2 === 0 ? "state" : "*"}`
  })
  await run.step("import", () => define(run, "bindings", count, bindingOf))
  await run.memory("filled", count)
  await run.settleAndIdle()
  await channelStep(run, "20,000 publishes", (channel) =>
    publishEach(channel, 20_000, (at) => channel.publish("events", `device.${at % count}.state`, payload))
  )
  await comeAndGo(run, "events")
  await run.read("/metrics", "/amqp/bindings", "/amqp/details/exchanges", "/api/bindings", "/api/queues/%2F/q-1/bindings")
  await openDashboard(run)
  await run.crash(() => withChannel(run, (channel) => sendToEach(channel, 100)))
  // A new connection would wait for the restarted node to receive the bindings.
  await run.settleAndIdle("idle, restarted")
  await channelStep(run, "delete one queue", (channel) => channel.deleteQueue("q-0"))
  await channelStep(run, "delete the exchange", (channel) => channel.deleteExchange("events"))
}

const backlog = async (run, count) => {
  await defineQueues(run, 1)
  await run.step("publish", async () => {
    // Prepared frames spare the client's processor time. The answer to the declaration shows that the broker has read them.
    const connection = await Connection.open(run.nodes[0].amqp)
    const one = frames.publish("", "q-0", payload, true)
    for (let left = count; left > 1; left -= 5000) {
      const many = Buffer.alloc(one.length * Math.min(left - 1, 5000), one)
      await connection.ask(Buffer.concat([many, frames.queueDeclare("q-0", true)]))
    }
    connection.socket.destroy()
    // This confirm comes after all earlier messages of the queue are durable.
    await withChannel(run, (channel) => sendToEach(channel, 1))
  })
  await run.memory("filled", count)
  await run.settleAndIdle()
  await run.read("/metrics", "/amqp/queues/q-0/messages")
  await openDashboard(run)
  const { node } = await run.api("GET", "/amqp/details/queues/q-0")
  const { nodes } = await run.api("GET", "/cluster")
  await run.crash(
    () => withChannel(run, async (channel) => assert.equal((await channel.checkQueue("q-0")).messageCount, count)),
    nodes.find(({ name }) => name === node).nodeId
  )
  await run.memory("restarted", count)
  const wanted = Math.min(count, 100_000)
  await channelStep(run, `consume ${wanted}`, async (channel) => {
    await channel.prefetch(1000)
    let received = 0
    await new Promise((resolve, reject) => {
      const take = (message) => {
        if (++received === wanted) resolve()
        else if (received < wanted && received % 500 === 0) channel.ack(message, true)
      }
      channel.consume("q-0", take).catch(reject)
    })
  })
  await channelStep(run, "purge", (channel) => channel.purgeQueue("q-0"))
  await run.memory("purged", count)
}

/** One connection has all the queues. Its first queue has four times as many bindings from one transient exchange. */
const transient = async (run, count) => {
  await withChannel(run, (channel) => channel.assertExchange("events", "topic", { durable: false }))
  const owner = await connect(`amqp://127.0.0.1:${run.nodes[0].amqp}`, { noDelay: true })
  owner.on("error", () => {})
  const channels = await Promise.all(range(50).map(() => owner.createChannel()))
  const each = (total, act) => pooled(total, channels.length, (at) => act(channels[at % channels.length], at))
  await run.step("declare", () => each(count, (channel, at) => channel.assertQueue(`q-${at}`, { exclusive: true })))
  await run.step("bind", () => each(4 * count, (channel, at) => channel.bindQueue("q-0", "events", `device.${at}`)))
  await run.memory("filled", count)
  await channelStep(run, "delete the exchange", (channel) => channel.deleteExchange("events"))
  await run.step("the connection closes", async () => {
    await owner.close()
    await retried(async () => assert.equal((await run.api("GET", "/amqp/queues?limit=1")).length, 0))
  })
  await run.settleAndIdle()
  await run.memory("closed", count)
}

/** The memory of the second half shows what a client leaves behind. */
const churn = async (run, count) => {
  const request = async (channel) => {
    const { queue } = await channel.assertQueue("", { exclusive: true, autoDelete: true, durable: false })
    await new Promise((resolve, reject) => {
      channel.consume(queue, resolve, { noAck: true }).then(() => channel.sendToQueue(queue, payload), reject)
    })
  }
  for (const half of ["first half", "second half"]) {
    await run.step(`${half}: connect, get a reply, close`, () => pooled(count / 2, 10, (at) => withChannel(run, request, at)))
    await run.memory(half, count)
  }
}

export const amqpCases = {
  queues: { size: 100_000, objects: "durable queues", run: queues({}) },
  quorum: { size: 100_000, objects: "quorum queues", run: queues({ "x-queue-type": "quorum" }) },
  deep: { size: 10_000, objects: "queues of 300 KB", run: deep },
  bindings: { size: 1_000_000, objects: "bindings", run: bindings },
  backlog: { size: 20_000_000, objects: "messages in one queue", run: backlog },
  transient: { size: 100_000, objects: "exclusive queues of one connection", run: transient },
  churn: { size: 100_000, objects: "short connections with a reply queue", run: churn }
}
