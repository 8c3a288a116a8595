/**
 * Raw Kafka producers, with one connection for each partition. Every partition gets batches of its own, as in real use: a replica stores
 * identical batches of different partitions less efficiently.
 */
import { once } from "node:events"
import { createConnection } from "node:net"
import { crc32c } from "@effectmq/bytes/Crc32c"
import { sleep } from "../processes.mjs"
import { pooled, range } from "../scale/tasks.mjs"
import { batchOf, initProducerOf, produceErrorAt, produceOf } from "./frames.mjs"

const keyBytes = 16
const words = ["created", "paid", "packed", "shipped", "returned", "berlin", "lisbon", "warsaw", "express", "standard"]

/** JSON that lz4 shrinks to about half, as it does with ordinary events. */
const eventOf = (sizeBytes) => {
  let text = ""
  while (text.length < sizeBytes)
    text += `{"order":${Math.floor(Math.random() * 1e9)},"state":"${words[Math.floor(Math.random() * words.length)]}"},`
  return Buffer.from(text.slice(0, sizeBytes))
}

let serial = 0

/** `count` batches that differ from all others. With `isKeyed`, every record has a key of its own, which is a part of `recordBytes`. */
export const distinctBatches = (count, { records, recordBytes, isKeyed = false, lz4 = false }) =>
  range(count).map(() =>
    batchOf(records, recordBytes - (isKeyed ? keyBytes : 0), {
      lz4,
      timestampMs: Date.now() - (serial++ % 100_000),
      ...(isKeyed && { keyOf: () => Buffer.from(String(Math.floor(Math.random() * 1e15)).padStart(keyBytes, "0")) }),
      ...(lz4 && { payloadOf: eventOf })
    })
  )

/** Returns the port of each partition's leader. */
export const createTopic = async (port, { topic, partitions, replicas }) => {
  const { Kafka, logLevel } = (await import("kafkajs")).default
  const admin = new Kafka({ brokers: [`127.0.0.1:${port}`], logLevel: logLevel.NOTHING, connectionTimeout: 20_000 }).admin()
  await admin.connect()
  await admin.createTopics({ timeout: 30_000, topics: [{ topic, numPartitions: partitions, replicationFactor: replicas }] })
  const { brokers } = await admin.describeCluster()
  const [described] = (await admin.fetchTopicMetadata({ topics: [topic] })).topics
  await admin.disconnect()
  const inOrder = described.partitions.sort((left, right) => left.partitionId - right.partitionId)
  return inOrder.map(({ leader }) => brokers.find(({ nodeId }) => nodeId === leader).port)
}

const dial = async (port) => {
  const socket = createConnection({ port, host: "127.0.0.1", noDelay: true })
  await once(socket, "connect")
  return socket
}

/** The id and the epoch of a new idempotent producer, as they stand in a batch. */
export const initProducer = async (port, attemptsLeft = 60) => {
  const socket = await dial(port)
  socket.write(initProducerOf())
  const [answer] = await once(socket, "data")
  socket.destroy()
  const code = answer.readInt16BE(12)
  if (code === 0) return answer.subarray(14, 24)
  if (attemptsLeft === 0) throw new Error(`InitProducerId was answered with error ${code}`)
  // The coordinator of a new cluster may still be loading.
  await sleep(500)
  return initProducer(port, attemptsLeft - 1)
}

/** Sends its batches in turn. With `producer`, they get sequence numbers. */
export class PartitionProducer {
  #sentCount = 0
  #sequence = 0

  constructor({ port, topic, partition, batches, producer }) {
    Object.assign(this, { port, topic, batches, producer })
    this.requests = batches.map((batch) => produceOf(topic, [partition], batch))
  }

  async send(count, window) {
    const socket = await dial(this.port)
    let [sent, answered, held] = [0, 0, Buffer.alloc(0)]
    const fill = () => {
      for (; sent < count && sent - answered < window; sent++) socket.write(this.#next())
    }
    fill()
    for await (const chunk of socket) {
      held = Buffer.concat([held, chunk])
      for (; held.length >= 4 && held.length >= 4 + held.readInt32BE(0); held = held.subarray(4 + held.readInt32BE(0))) {
        const code = held.readInt16BE(4 + produceErrorAt(this.topic))
        if (code !== 0) throw new Error(`Produce was answered with error ${code}`)
        if (++answered === count) return
      }
      fill()
    }
    throw new Error("the broker closed a connection")
  }

  #next() {
    const index = this.#sentCount++ % this.requests.length
    if (this.producer === undefined) return this.requests[index]
    const request = Buffer.from(this.requests[index])
    const batch = request.subarray(request.length - this.batches[index].length)
    this.producer.copy(batch, 43)
    batch.writeInt32BE(this.#sequence, 53)
    batch.writeUInt32BE(crc32c(batch, 21), 17)
    this.#sequence += batch.readInt32BE(57)
    return request
  }
}

/** Sends `countEach` batches to every partition. Kafka's own producer has five requests in flight. */
export const sendAll = (producers, countEach, window = 5) =>
  pooled(producers.length, producers.length, (index) => producers[index].send(countEach, window))
