/**
 * Clients that delete a topic and a queue on request, and create them again under the same name.
 *
 * A message that was acknowledged before a deletion began must never be read once that deletion is confirmed.
 * A queue or exchange that is declared after the end of its predecessor must stay.
 */
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import { forEachRecord } from "@effectmq/schemas/record/RecordCursor"
import { AmqpConnection, Missing } from "../clients/AmqpConnection.js"
import { batchesOf, KafkaConnection } from "../clients/KafkaConnection.js"
import type { Client, Run } from "../cluster/Run.js"

const name = "recreated"
const partitions = 4

/** What one client knows about the messages of its topic or queue. */
class History {
  readonly acknowledged: Array<string> = []
  readonly deleted = new Set<string>()
  isDeletionRequested = false
  private sent = 0

  nextLabel(): string {
    return `${name}#${this.sent++}`
  }

  async deleteIfRequested(remove: () => Promise<void>): Promise<void> {
    if (!this.isDeletionRequested) return
    await remove()
    this.isDeletionRequested = false
    for (const label of this.acknowledged.splice(0)) this.deleted.add(label)
  }
}

/** A queue waits longer than this for a consumer whose link has broken. In a slower round it may end without the worker's doing. */
const roundMsMax = 5000

/**
 * A worker ends the only consumer of its auto-delete queue by a cancel or a close, then declares the queue again, perhaps through another node, and consumes.
 * Every round has new names, so that a lingering connection of an earlier round cannot end its queue.
 */
export const resubscribingWorker = (run: Run): void => {
  const { random, world } = run
  let round = 0
  run.client("worker with an auto-delete queue", async (client) => {
    if (!run.isWriting) return
    const queue = `worker-${++round}`
    const exchange = random.chance(0.3) ? queue : ""
    const options = { autoDelete: true, durable: random.chance(0.8) }
    const subscribe = async (connection: AmqpConnection) => {
      if (exchange !== "") await connection.declareExchange(exchange)
      await connection.declare(queue, "classic", options)
      if (exchange !== "") await connection.bind(queue, exchange, queue)
      await connection.consume(queue, false)
    }
    const first = await AmqpConnection.open(client)
    const second = random.chance(0.5) ? first : await AmqpConnection.open(client)
    const beganMs = world.nowMs
    try {
      await subscribe(first)
      if (second === first || random.chance(0.3)) await first.cancel()
      else {
        await first.close(random.chance(0.5) ? "channel" : "connection")
        // The broker answers a close after a second even if the queue has not seen it.
        if (world.nowMs - beganMs >= 1000) return
      }
      await subscribe(second)
      second.publish(queue, queue, exchange)
      if ((await second.poll(1000)) === undefined) return
      client.succeeded("resubscriptions")
      // A deletion that is late cancels the consumer now.
      await second.poll(200)
    } catch (error) {
      if (error instanceof Missing && world.nowMs - beganMs < roundMsMax)
        run.violation(`the auto-delete queue ${queue} is lost after its declaration: ${error.message}`)
      throw error
    }
    await run.pause([500, 2000])
  })
}

export class Recreation {
  private readonly topic = new History()
  private readonly queue = new History()

  constructor(private readonly run: Run) {
    if (run.protocols.includes("kafka")) run.client(`user of topic ${name}`, (client) => this.useTopic(client))
    if (run.protocols.includes("amqp")) run.client(`user of queue ${name}`, (client) => this.useQueue(client))
  }

  request(): void {
    this.topic.isDeletionRequested = true
    this.queue.isDeletionRequested = true
  }

  private async useTopic(client: Client): Promise<void> {
    const { run, topic } = this
    if (!run.isWriting) return
    const admin = new KafkaConnection(client)
    await topic.deleteIfRequested(() => admin.deleteTopic(name))
    await admin.createTopic(name, partitions, -1)
    const partition = { topic: name, index: run.random.int(0, partitions - 1) }
    const leader = new KafkaConnection(client, (await admin.leaderOf(partition)).nodeId)
    const label = topic.nextLabel()
    const builder = new RecordBatchBuilder({ sizeBytes: 128 })
    builder.append(Date.now(), undefined, Buffer.from(label))
    leader.produce(partition, builder.finish())
    if ((await leader.produced()).errorCode !== 0) return
    topic.acknowledged.push(label)
    for (const batch of batchesOf((await leader.fetch(partition, 0)).records)) {
      forEachRecord(batch, ({ value }) => {
        if (topic.deleted.has(String(value))) run.violation(`topic ${name} has ${value}, a record of a deleted topic`)
      })
    }
    client.succeeded("records of recreated topics")
  }

  /** No message is acknowledged by the consumer, so the queue keeps all of them until it is deleted. */
  private async useQueue(client: Client): Promise<void> {
    const { queue, run } = this
    if (!run.isWriting) return
    const connection = await AmqpConnection.open(client)
    await queue.deleteIfRequested(() => connection.deleteQueue(name))
    await connection.declare(name, "classic")
    await connection.selectConfirms()
    const label = queue.nextLabel()
    connection.publish(name, label)
    if (!(await connection.confirmed()).isAck) return
    queue.acknowledged.push(label)
    await connection.consume(name, false)
    const event = await connection.poll(500)
    if (event?.is === "delivery" && queue.deleted.has(event.body))
      run.violation(`queue ${name} delivers ${event.body}, a message of a deleted queue`)
    client.succeeded("messages of recreated queues")
  }
}
