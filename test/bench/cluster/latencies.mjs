/**
 * The median time of a replicated write of 1 KiB, when one client sends each message after the one before it is acknowledged.
 */
import { connect } from "amqplib"
import kafkajs from "kafkajs"
import { median } from "../report.mjs"

const payload = Buffer.alloc(1024, "x")

/** Returns the median of each run, in ms. */
const timeRuns = async (send, runs, { durationMs, warmUpMs }) => {
  const timeFor = async (ms) => {
    const times = []
    for (const endMs = performance.now() + ms; performance.now() < endMs;) {
      const startMs = performance.now()
      await send()
      times.push(performance.now() - startMs)
    }
    return median(times)
  }
  await timeFor(5 * warmUpMs)
  const medians = []
  while (medians.length < runs) medians.push(await timeFor(durationMs))
  return medians
}

export const kafkaLatency = (runs, timing) => async (nodes) => {
  const kafka = new kafkajs.Kafka({ brokers: nodes.map(({ kafka }) => `127.0.0.1:${kafka}`), logLevel: kafkajs.logLevel.NOTHING })
  const [admin, producer] = [kafka.admin(), kafka.producer({ createPartitioner: kafkajs.Partitioners.DefaultPartitioner })]
  try {
    const configEntries = Object.entries({ "min.insync.replicas": "2", "flush.messages": "1" }).map(([name, value]) => ({
      name,
      value
    }))
    await admin.createTopics({
      topics: [{ topic: "bench", numPartitions: 1, replicationFactor: 3, configEntries }],
      waitForLeaders: false
    })
    await producer.connect()
    return await timeRuns(() => producer.send({ topic: "bench", acks: -1, messages: [{ value: payload }] }), runs, timing)
  } finally {
    await Promise.all([admin.disconnect(), producer.disconnect()])
  }
}

export const quorumLatency = (runs, timing) => async (nodes) => {
  const connection = await connect(`amqp://127.0.0.1:${nodes[0].amqp}`, { noDelay: true })
  try {
    const channel = await connection.createConfirmChannel()
    await channel.assertQueue("bench", { arguments: { "x-queue-type": "quorum" } })
    const send = () => {
      channel.sendToQueue("bench", payload, { persistent: true })
      return channel.waitForConfirms()
    }
    return await timeRuns(send, runs, timing)
  } finally {
    await connection.close()
  }
}
