/**
 * The cases of `npm run bench -- scale`, in rounds. Every round has new brokers, so that memory is measured before another workload has
 * filled a cache.
 */
import { createTopic, distinctBatches, initProducer, PartitionProducer, sendAll } from "../kafka/producers.mjs"
import { sleep } from "../processes.mjs"
import { devices, fleet, pairs, shared, state } from "./mqttWorkloads.mjs"
import { pooled, range, until } from "./tasks.mjs"

const mebibyte = 2 ** 20

/**
 * Records of 1 KiB with keys from an idempotent producer, with acks=all, to 24 partitions with up to three replicas, or with `--per-node` to 24
 * for each node. They are not compressed, because the costs are given per MiB.
 */
const kafka =
  (name, { records, window }) =>
  async ({ cluster, clientsFactor, scaled, measure }) => {
    const [topic, port] = [`scale-${records}`, cluster.port(0, "kafka")]
    const partitions = 24 * clientsFactor
    const leaders = await createTopic(port, { topic, partitions, replicas: Math.min(3, cluster.nodes.length) })
    const producer = await initProducer(port)
    const producers = leaders.map((leader, partition) => {
      const batches = distinctBatches(window, { records, recordBytes: 1024, isKeyed: true })
      return new PartitionProducer({ port: leader, topic, partition, batches, producer })
    })
    const send = (mebibytes) => async () => {
      const count = Math.ceil((mebibytes * mebibyte) / producers[0].batches[0].length / producers.length)
      await sendAll(producers, count, window)
      // The slowest replica is still writing.
      await sleep(4000)
      return (count * producers.length * records) / 1024
    }
    // Each node fills several files of its write-ahead log, so that the writes to segments are counted too.
    const mebibytes = scaled(192 * Math.max(1, cluster.nodes.length / 3 / clientsFactor))
    await measure(name, send(mebibytes / 2), send(mebibytes), "MiB")
  }

/** 18 quorum queues with confirms and acknowledgements. Publishers and consumers are on any node. */
const amqp = async ({ cluster, scaled, measure }) => {
  const { connect } = await import("amqplib")
  const [connections, body, window] = [[], Buffer.alloc(64, "x"), 200]
  const open = async (index) => {
    const connection = await connect(`amqp://127.0.0.1:${cluster.port(index, "amqp")}`, { noDelay: true })
    connections.push(connection.on("error", () => {}))
    return connection
  }
  const queues = await pooled(18, 3, async (index) => {
    const queue = { name: `scale-${index}`, sent: 0, received: 0 }
    const consumer = await (await open(index + Math.floor(index / cluster.size))).createChannel()
    await consumer.assertQueue(queue.name, { arguments: { "x-queue-type": "quorum" } })
    await consumer.prefetch(window)
    await consumer.consume(queue.name, (message) => {
      if (++queue.received % 50 === 0) consumer.ack(message, true)
    })
    queue.publisher = await (await open(Math.floor(index / 2))).createConfirmChannel()
    return queue
  })
  const send = (total) => async () => {
    const windows = Math.ceil(total / queues.length / window)
    const publish = async (queue) => {
      for (const _ of range(windows)) {
        for (const _ of range(window)) queue.publisher.sendToQueue(queue.name, body, { persistent: true })
        queue.sent += window
        await queue.publisher.waitForConfirms()
      }
    }
    await Promise.all(queues.map(publish))
    await until("AMQP deliveries", () => queues.every(({ received, sent }) => received >= sent))
    return windows * window * queues.length
  }
  await measure("AMQP quorum message", send(scaled(50_000)), send(scaled(70_000)))
  await Promise.all(connections.map((connection) => connection.close()))
}

const idle = async ({ cluster, note, profiled }) => {
  const startMs = cluster.counters().map(({ cpu }) => cpu / 1000)
  note("processor time of the start", "ms", startMs)
  // The compiler and the first checkpoints keep a new broker busy.
  await sleep(25_000)
  // V8 shrinks the heap once, at some time in the first minute. The median of three periods leaves that out.
  const periods = []
  for (const index of range(3)) periods.push(await profiled(`idle ${index}`, () => sleep(5000)))
  const percentsOf = (index) => periods.map(({ processes, seconds }) => processes[index].cpu / seconds / 10_000)
  const percent = range(cluster.pids.length).map((index) => percentsOf(index).sort((one, other) => one - other)[1])
  note("idle", "% of a core", percent)
  const resident = (await cluster.probe("memory")).map(({ rss }) => rss / mebibyte)
  note("resident memory, empty", "MiB", resident)
}

/** The less the brokers do when idle, the smaller the correction for it. */
const fewHeartbeats = { "cluster.heartbeatMs": 300 }

export const rounds = [
  { isIdle: true, settings: {}, workloads: { idle } },
  {
    settings: fewHeartbeats,
    workloads: {
      connect: devices("clean"),
      qos0: pairs("QoS 0", { qos: 0, count: 1_000_000 }),
      qos1: pairs("QoS 1", { qos: 1, count: 400_000 }),
      single: pairs("QoS 1, one in flight", { qos: 1, count: 20_000, pairCount: 324, window: 1 }),
      shared: shared("shared subscription, QoS 1"),
      stored: pairs("QoS 1 into sessions", { qos: 1, clean: false, count: 150_000 }),
      sessions: devices("persistent"),
      amqp
    }
  },
  {
    settings: { ...fewHeartbeats, "mqtt.sharedSubscription.strategy": "local" },
    workloads: { local: shared("shared subscription with `local`, QoS 1") }
  },
  { settings: fewHeartbeats, workloads: { fleet } },
  {
    settings: fewHeartbeats,
    workloads: {
      state,
      kafka16k: kafka("Kafka, 16 KB batches", { records: 15, window: 5 }),
      kafka1m: kafka("Kafka, 1 MB batches", { records: 960, window: 1 })
    }
  }
]
