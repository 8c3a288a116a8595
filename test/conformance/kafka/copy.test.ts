/**
 * The program of docs/how-to that moves topics and consumer groups here from another cluster: between two brokers, with Debian's client.
 */
import { fileURLToPath } from "node:url"
import { startTestBroker } from "@effectmq/server/TestBroker"
import { Kafka, logLevel } from "kafkajs"
import { describe, expect, it } from "vitest"
import { Tool } from "../../support/Tool.js"
import { hasModule } from "./PythonClients.js"

const program = fileURLToPath(new URL("../../../docs/how-to/copy-from-kafka.py", import.meta.url))
const python = "/usr/bin/python3"

const isInstalled = hasModule("kafka")
if (!isInstalled) console.warn("did not run: moving from Kafka needs python3-kafka, which is not installed")

const clientOf = (address: string) => new Kafka({ brokers: [address], logLevel: logLevel.NOTHING })

describe.runIf(isInstalled)("moving from Kafka", () => {
  it("copies records as they were, and lets a group go on where it was", async () => {
    const [old, now] = await Promise.all([startTestBroker({ kafka: true }), startTestBroker({ kafka: true })])
    try {
      const before = clientOf(old.kafka)
      const admin = before.admin()
      await admin.connect()
      await admin.createTopics({ topics: [{ topic: "orders", numPartitions: 2 }] })
      const producer = before.producer()
      await producer.connect()
      const timestamp = String(Date.now() - 60_000)
      const messages = Array.from({ length: 30 }, (_, at) => ({
        key: `k${at}`,
        value: at === 7 ? null : `order ${at}`,
        headers: { at: String(at) },
        partition: at % 2,
        timestamp
      }))
      await producer.send({ topic: "orders", messages })
      await producer.disconnect()
      // kafkajs knows the leaders of a topic only once it was asked about it.
      await admin.fetchTopicOffsets("orders")
      await admin.deleteTopicRecords({ topic: "orders", partitions: [{ partition: 0, offset: "5" }] })
      const read = [
        { partition: 0, offset: "9" },
        { partition: 1, offset: "4" }
      ]
      await admin.setOffsets({ groupId: "billing", topic: "orders", partitions: read })
      await admin.disconnect()

      const said = await Tool.run(python, [program, old.kafka, now.kafka, "orders"])
      expect(said).toBe("orders: 25 records in 2 partitions\ngroup billing: 2 partitions\n")

      const consumer = clientOf(now.kafka).consumer({ groupId: "billing" })
      await consumer.connect()
      await consumer.subscribe({ topic: "orders" })
      const came: Array<unknown> = []
      await new Promise<void>((resolve) => {
        void consumer.run({
          eachMessage: async ({ message, partition }) => {
            const { headers, key, timestamp: time, value } = message
            came.push([partition, String(key), value?.toString() ?? null, String(headers?.["at"]), time])
            if (came.length === 17) resolve()
          }
        })
      })
      await consumer.disconnect()
      const expected = messages
        .filter((_, at) => at >= (at % 2 === 0 ? 18 : 8))
        .map(({ headers, key, partition, value }) => [partition, key, value, headers.at, timestamp])
      expect(came).toHaveLength(17)
      expect(came).toEqual(expect.arrayContaining(expected))
    } finally {
      await Promise.all([old.stop(), now.stop()])
    }
  })
})
