/**
 * A Kafka topic that takes in the plain messages of the MQTT clients, wherever they are published. Each message is there once,
 * however often its group had to forward it, and however often its publisher had to send it at QoS 2.
 */
import { batchEndOffset } from "@effectmq/schemas/record/RecordBatch"
import { forEachRecord } from "@effectmq/schemas/record/RecordCursor"
import { Disconnected } from "../network/ClientSocket.js"
import { batchesOf, KafkaConnection, type Partition } from "../clients/KafkaConnection.js"
import { Receiver } from "../cluster/Ledger.js"
import type { Client, Run } from "../cluster/Run.js"

/** Until all nodes know of the topic. */
const spreadMs = 1_000

/** Passes the values from the cursor on to `take`, until three fetches have been empty. */
export const readTopic = async (
  client: Client,
  partition: Partition,
  cursor: { position: number },
  take: (value: string) => void
): Promise<void> => {
  const connection = new KafkaConnection(client, (await new KafkaConnection(client).leaderOf(partition)).nodeId)
  for (let empty = 0; empty < 3;) {
    const { errorCode, records } = await connection.fetch(partition, cursor.position)
    if (errorCode !== 0) throw new Disconnected(`Fetch: error ${errorCode}`)
    if (records.length === 0) empty++
    for (const batch of batchesOf(records)) {
      forEachRecord(batch, ({ offset, value }) => {
        if (offset >= cursor.position) take(String(value))
      })
      // A delayed batch leaves a batch without records behind, which the reader must pass as well.
      cursor.position = Math.max(cursor.position, batchEndOffset(batch))
    }
  }
}

/** Creates a topic with one partition, and reads the messages for `destination` from it. None may be there twice. */
export const topicReader = (run: Run, partition: Partition, destination: string, mqttFilter?: string): Receiver => {
  const { ledger, world } = run
  const receiver = new Receiver(ledger, `topic ${partition.topic}`, [destination])
  const seen = new Set<string>()
  const cursor = { position: 0 }
  run.client(`reader of ${partition.topic}`, async (client) => {
    if (!receiver.isSubscribed) {
      await new KafkaConnection(client).createTopic(partition.topic, 1, -1, mqttFilter)
      await world.sleep(spreadMs)
      receiver.subscribed()
    }
    await readTopic(client, partition, cursor, (label) => {
      if (seen.has(label)) run.violation(`topic ${partition.topic} has ${label} twice`)
      seen.add(label)
      receiver.arrive(label)
      client.succeeded(`${partition.topic} records`)
    })
  })
  return receiver
}

export const boundTopic = (run: Run): Receiver => topicReader(run, { topic: "bound", index: 0 }, "plain", "plain/#")
