/**
 * Messages that the broker passes on by itself: from MQTT at QoS 2 to a queue, from one queue to another as dead letters, and from a delayed
 * exchange or a Kafka delay to their destination. No client sends one of them twice under a new identity, so each is stored at most once.
 *
 * The queues are read only after the last fault. A second copy then cannot be mistaken for a redelivery.
 */
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import { AmqpConnection } from "../clients/AmqpConnection.js"
import { topicReader } from "./boundTopic.js"
import { Disconnected } from "../network/ClientSocket.js"
import { KafkaConnection } from "../clients/KafkaConnection.js"
import { Receiver } from "../cluster/Ledger.js"
import type { Client, Run, Workload } from "../cluster/Run.js"

const queue = "passed-on"
const dying = "dying"
const delayedExchange = "later"
const delayedPartition = { topic: "later", index: 0 }
/** Until all nodes know of a binding or a topic. */
const spreadMs = 1_000

const declare = async (client: Client): Promise<void> => {
  const connection = await AmqpConnection.open(client)
  await connection.declare(queue, "quorum")
  await connection.bind(queue, "amq.topic", "*.exact")
  await connection.declareExchange(delayedExchange, {
    autoDelete: false,
    type: "x-delayed-message",
    more: { "x-delayed-type": "direct" }
  })
  await connection.bind(queue, delayedExchange, queue)
  await connection.declare(dying, "quorum", {
    more: {
      "x-message-ttl": 300,
      "x-overflow": "reject-publish",
      "x-dead-letter-strategy": "at-least-once",
      "x-dead-letter-exchange": "",
      "x-dead-letter-routing-key": queue
    }
  })
}

/** The queue is owed only the messages of `amqpSender`. The queue `bridged` shows whether those of MQTT are lost. */
const queueReader = (run: Run): Receiver => {
  const { ledger, world } = run
  const receiver = new Receiver(ledger, `queue ${queue}`, [queue])
  const attempt = async (client: Client) => {
    const connection = await AmqpConnection.open(client)
    await connection.consume(queue, false)
    // A message that an earlier connection has left unacknowledged comes again.
    const seen = new Set<string>()
    for (;;) {
      const event = await connection.poll(5000)
      if (event?.is !== "delivery") continue
      if (seen.has(event.body)) run.violation(`queue ${queue} has ${event.body} twice`)
      seen.add(event.body)
      if (ledger.messages.get(event.body)?.destination === queue) receiver.arrive(event.body)
      connection.acknowledge(event.tag)
      client.succeeded("messages passed on to a queue")
    }
  }
  const begin = async () => {
    while (run.isWriting) await world.sleep(500)
    run.client(`consumer of ${queue}`, attempt)
  }
  begin().catch((error) => world.fail(error))
  return receiver
}

const amqpSender = (run: Run, name: string, receiver: Receiver): void => {
  const { ledger, random, world } = run
  run.client(name, async (client) => {
    if (!run.isWriting) return
    if (!receiver.isSubscribed) {
      await declare(client)
      await world.sleep(spreadMs)
      receiver.subscribed()
    }
    const connection = await AmqpConnection.open(client)
    await connection.selectConfirms()
    while (run.isWriting && random.chance(0.98)) {
      const message = ledger.send(name, { destination: queue })
      if (random.chance(0.5)) connection.publish(dying, message.label)
      else connection.publish(queue, message.label, delayedExchange, { "x-delay": random.int(1, 4000) })
      message.isAcknowledged = (await connection.confirmed()).isAck
      if (message.isAcknowledged) client.succeeded("amqp confirms")
      await run.pause([5, 200, 700])
    }
  })
}

const kafkaSender = (run: Run, name: string, receiver: Receiver): void => {
  const { ledger, random } = run
  run.client(name, async (client) => {
    if (!run.isWriting || !receiver.isSubscribed) return
    const connection = new KafkaConnection(client, (await new KafkaConnection(client).leaderOf(delayedPartition)).nodeId)
    while (run.isWriting) {
      const builder = new RecordBatchBuilder()
      const messages = Array.from({ length: random.int(1, 3) }, () => ledger.send(name, { destination: delayedPartition.topic }))
      for (const { label } of messages) {
        const headers = [{ name: "effectmq-delay-ms", value: String(random.int(1, 4000)) }]
        builder.append(Date.now(), undefined, Buffer.from(label), headers)
      }
      connection.produce(delayedPartition, builder.finish())
      const { errorCode } = await connection.produced()
      if (errorCode !== 0) throw new Disconnected(`Produce: error ${errorCode}`)
      for (const message of messages) message.isAcknowledged = true
      client.succeeded("delayed kafka batches")
      await run.pause([200, 700])
    }
  })
}

export const hopWorkload = (run: Run): Workload => {
  const receivers = [queueReader(run), topicReader(run, delayedPartition, delayedPartition.topic)] as const
  amqpSender(run, "sender of dead letters", receivers[0])
  kafkaSender(run, "delaying producer", receivers[1])
  // Duplicates are reported when they arrive.
  return { missing: () => receivers.flatMap((receiver) => receiver.missing()), judge: () => {} }
}
