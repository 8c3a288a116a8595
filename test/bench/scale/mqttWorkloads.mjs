/**
 * The MQTT workloads. Each receives the `cluster`, `scaled(count)`, `measure(name, warmUp, work)` and `note(name, unit, valuesByProcess)`.
 * `warmUp` and `work` return their number of operations. `clientsFactor` multiplies the number of clients that are active at once.
 */
import { once } from "node:events"
import { Consumer } from "../Consumer.mjs"
import { Publisher } from "../Publisher.mjs"
import * as packets from "../packets.mjs"
import { sleep } from "../processes.mjs"
import { RawClient } from "../RawClient.mjs"
import { pooled, range, sum, until } from "./tasks.mjs"

const payload = Buffer.alloc(64, "x")
const serverUnavailable = "20020003"
const mebibyte = 2 ** 20
/** Makes client ids and topics unique within a run. */
let serial = 0

const connect = async (port, clientId, clean = true) => {
  for (let attemptsLeft = 60; ; attemptsLeft--) {
    try {
      return await RawClient.open(port, clientId, { clean, keepAliveSeconds: 0 })
    } catch (error) {
      if (attemptsLeft === 0 || !error.message.endsWith(serverUnavailable)) throw error
      await sleep(1000)
    }
  }
}

const closeAll = (clients) =>
  pooled(clients.length, 1000, async (index) => {
    if (clients[index].closed) return
    clients[index].end()
    await once(clients[index].socket, "close").catch(() => {})
  })

/** Links between nodes are opened when they are first needed, which is not the cost of a workload. */
export const openLinks = async (cluster) =>
  closeAll(await pooled(cluster.size * 6, cluster.size, (index) => connect(cluster.port(index), `first-${index}`)))

/** The group of one `Publisher`: it may send up to `limit` messages in all, and at most `window` of them may be undelivered. */
class Quota {
  limit = 0
  sent = 0
  received = 0
  stopped = false

  constructor(client, { topic, qos, window, undeliveredMax }) {
    this.undeliveredMax = undeliveredMax
    this.publisher = new Publisher(client, this, { topic, payload, qos, window, chunkMessagesMax: window, ringPacketsMax: 2000 })
  }

  room() {
    return Math.min(this.limit - this.sent, this.undeliveredMax - (this.sent - this.received))
  }

  pump() {
    this.publisher.pump()
  }

  /** QoS 0 is sent in whole chunks, so `count` may be rounded up. Returns the number of messages that will be sent. */
  send(count) {
    const step = this.publisher.chunkMessages ?? 1
    const rounded = Math.ceil(count / step) * step
    this.limit += rounded
    this.pump()
    return rounded
  }
}

/** Devices connect 150 at a time, and then each subscribes to a topic of its own. */
export const devices =
  (kind) =>
  async ({ cluster, clientsFactor, scaled, measure }) => {
    const clean = kind === "clean"
    const [warm, count] = clean ? [scaled(2000), scaled(3000)] : [scaled(1000), scaled(2000)]
    const ids = range(warm + count).map(() => `device-${serial++}`)
    const clients = []
    const width = 150 * clientsFactor
    const each = (from, length, task) => async () => (await pooled(length, width, (index) => task(from + index))).length
    const measureEach = (name, task) => measure(name, each(0, warm, task), each(warm, count, task))
    await measureEach(`${kind} connect`, async (index) => {
      clients[index] = await connect(cluster.port(index), ids[index], clean)
    })
    await measureEach(`${kind} subscribe`, (index) => clients[index].subscribe(`devices/${ids[index]}/commands`, 1))
    await closeAll(clients)
    if (clean) return
    // A load balancer sends them to any node: one in `size` returns to the node that it used before.
    await measureEach("persistent reconnect, any node", async (index) => {
      clients[index] = await connect(cluster.port(Math.floor(index / cluster.size)), ids[index], false)
    })
    await closeAll(clients)
  }

/** Pairs of a publisher and a subscriber, over all combinations of nodes. */
export const pairs =
  (name, { qos, count, clean = true, pairCount: basePairCount = 108, window = 100 }) =>
  async ({ cluster, clientsFactor, scaled, measure }) => {
    const pairCount = basePairCount * clientsFactor
    const run = serial++
    const clients = []
    const quotas = await pooled(pairCount, 54, async (index) => {
      const topic = `pairs/${run}/${index}`
      const subscriber = await connect(cluster.port(Math.floor(index / cluster.size)), `s-${run}-${index}`, clean)
      await subscriber.subscribe(topic, qos)
      // Processes may take connections in turn, which would put the two clients of every pair at the same distance.
      if (cluster.hasProcesses) await sleep(Math.random() * 50)
      const publisher = await connect(cluster.port(index), `p-${run}-${index}`)
      const quota = new Quota(publisher, { topic, qos, window, undeliveredMax: window })
      new Consumer(subscriber, quota, { topic, size: quota.publisher.size, qos })
      clients.push(publisher, subscriber)
      return quota
    })
    const send = (total) => async () => {
      const sent = sum(quotas.map((quota) => quota.send(Math.ceil(total / pairCount))))
      await until(name, () => quotas.every(({ received, limit }) => received >= limit))
      return sent
    }
    await measure(name, send(scaled(count * 0.7)), send(scaled(count)))
    await closeAll(clients)
  }

/** 108 sensors publish to one shared subscription with 18 members. */
export const shared =
  (name) =>
  async ({ cluster, clientsFactor, scaled, measure }) => {
    // A `Consumer` needs messages of one size.
    const topicOf = (index) => `telemetry/${String(index).padStart(clientsFactor < 10 ? 3 : 5, "0")}`
    const delivered = { received: 0, pump: () => {} }
    const members = await pooled(18 * clientsFactor, 18, async (index) => {
      const member = await connect(cluster.port(index), `member-${index}`)
      await member.subscribe("$share/ingest/telemetry/#", 1)
      new Consumer(member, delivered, { topic: topicOf(0), size: packets.publish(topicOf(0), payload, 1).length, qos: 1 })
      return member
    })
    const sensors = await pooled(108 * clientsFactor, 54, (index) => connect(cluster.port(index), `sensor-${index}`))
    const quotas = sensors.map(
      (sensor, index) => new Quota(sensor, { topic: topicOf(index), qos: 1, window: 50, undeliveredMax: Infinity })
    )
    const send = (total) => async () => {
      const sent = sum(quotas.map((quota) => quota.send(Math.ceil(total / quotas.length))))
      await until("acknowledgements", () => quotas.every(({ publisher, limit }) => publisher.acknowledged >= limit))
      await until("shared deliveries", () => delivered.received >= sum(quotas.map(({ limit }) => limit)))
      return sent
    }
    await measure(name, send(scaled(200_000)), send(scaled(300_000)))
    await closeAll([...members, ...sensors])
  }

/** Publishes `count` retained messages with ten in flight. Without `topic`, each goes to a new one. */
const retain = (client, count, topic) =>
  new Promise((resolve, reject) => {
    let [sent, ackBytes] = [0, 0]
    const fill = () => {
      const more = Math.min(count - sent, 10 - (sent - (ackBytes >> 2)))
      const next = () => packets.retained(topic ?? `fleet/${serial++}/state`, payload, (sent++ % 65_535) + 1)
      if (more > 0) client.write(Buffer.concat(range(more).map(next)))
    }
    client.socket.once("close", () => reject(new Error("the broker closed a connection")))
    client.onBytes = (_bytes, length) => {
      ackBytes += length
      if (ackBytes >> 2 < count) fill()
      else resolve(count)
    }
    fill()
  })

const liveBytes = ({ heapUsed, external }) => heapUsed + external

export const deviceMemory = "live memory of a device with a connection, a session, a filter and a retained message"

/** Grows a fleet in two steps, and measures the second. The first fills the caches and compiles the code. */
export const fleet = async ({ cluster, scaled, note }) => {
  const clients = []
  const add = (count) =>
    pooled(count, 150, async (index) => {
      const id = `device-${serial++}`
      const client = await connect(cluster.port(index), id, false)
      clients.push(client)
      await client.subscribe(`devices/${id}/commands`, 1)
      await retain(client, 1, `devices/${id}/state`)
    })
  // Replicas apply and release the last entries in the background.
  const settled = () => sleep(2000).then(() => cluster.probe("memory"))
  const before = await add(scaled(2000)).then(settled)
  const count = scaled(8000)
  const after = await add(count).then(settled)
  const bytes = after.map((usage, index) => (liveBytes(usage) - liveBytes(before[index])) / count)
  note(deviceMemory, "bytes", bytes)
  await closeAll(clients)
}

const connectHolders = ({ cluster, clientsFactor }) =>
  pooled(90 * clientsFactor, 30, (index) => connect(cluster.port(index), `holder-${index}`))

const measureRetained = (clients, { scaled, measure }) => {
  const send = (total) => async () =>
    sum(await Promise.all(clients.map((client) => retain(client, Math.ceil(total / clients.length)))))
  return measure("retained publish, QoS 1", send(scaled(20_000)), send(scaled(30_000)))
}

/** Adds 50,000 filters and then 50,000 retained messages, and compares the live heap and buffers before and after. */
export const state = async (context) => {
  const { cluster, scale, scaled, note } = context
  const growth = (before, after) => after.map((usage, index) => (liveBytes(usage) - liveBytes(before[index])) / mebibyte / scale)
  const clients = await connectHolders(context)
  const empty = await cluster.probe("memory")
  const filtersOf = (batch) => range(100).map((index) => `fleet/${batch * 100 + index}/commands`)
  // A client has one SUBSCRIBE in flight.
  await pooled(clients.length, 18, async (index) => {
    for (let batch = index; batch < scaled(500); batch += clients.length) await clients[index].subscribe(filtersOf(batch), 1)
  })
  const withFilters = await cluster.probe("memory")
  note("memory of 50,000 filters", "MiB", growth(empty, withFilters))
  await measureRetained(clients, context)
  // Replicas apply and release the last entries in the background.
  await sleep(3000)
  const withRetained = await cluster.probe("memory")
  note("memory of 50,000 retained messages", "MiB", growth(withFilters, withRetained))
  const resident = withRetained.map(({ rss }) => rss / mebibyte)
  note("resident memory with both", "MiB", resident)
  await closeAll(clients)
}
