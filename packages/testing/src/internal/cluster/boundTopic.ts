/**
 * A Kafka topic that takes in the plain messages of the MQTT clients, wherever they are published. A message that was published once is there once,
 * however often its group had to forward it.
 */
import { forEachRecord } from "@effectmq/schemas/record/RecordCursor"
import { Disconnected } from "./ClientSocket.js"
import { batchesOf, KafkaConnection } from "./KafkaConnection.js"
import { Receiver } from "./Ledger.js"
import type { Run } from "./Run.js"

const partition = { topic: "bound", index: 0 }
/** Until all nodes know of the topic. */
const spreadMs = 1_000

export const boundTopic = (run: Run): Receiver => {
  const { ledger, world } = run
  const receiver = new Receiver(ledger, "topic bound", ["plain"])
  const seen = new Set<string>()
  let position = 0
  run.client("reader of bound", async (client) => {
    if (!receiver.isSubscribed) {
      await new KafkaConnection(client).createTopic(partition.topic, 1, -1, "plain/#")
      await world.sleep(spreadMs)
      receiver.subscribed()
    }
    const connection = new KafkaConnection(client, (await new KafkaConnection(client).leaderOf(partition)).nodeId)
    for (let empty = 0; empty < 3; ) {
      const { errorCode, records } = await connection.fetch(partition, position)
      if (errorCode !== 0) throw new Disconnected(`Fetch: error ${errorCode}`)
      if (records.length === 0) empty++
      for (const batch of batchesOf(records)) {
        forEachRecord(batch, ({ offset, value }) => {
          if (offset < position) return
          const label = String(value)
          // Only the publisher of QoS 2 sends a message again.
          if (seen.has(label) && ledger.messages.get(label)?.isOnce !== true) run.violation(`topic bound has ${label} twice`)
          seen.add(label)
          receiver.arrive(label)
          position = offset + 1
          client.succeeded("bound records")
        })
      }
    }
  })
  return receiver
}
