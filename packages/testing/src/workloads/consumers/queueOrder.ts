/**
 * The order in which AMQP queues give out messages: by the priorities of messages, by the priorities of consumers, and as dead letters.
 */
import { AmqpConnection } from "../../clients/AmqpConnection.js"
import { Disconnected } from "../../network/ClientSocket.js"
import { Receiver } from "../../cluster/Ledger.js"
import type { Run, Workload } from "../../cluster/Run.js"
import { pinTo, type Stay, visit } from "../Stay.js"

const publish = async (connection: AmqpConnection, queue: string, text: string, priority?: number): Promise<void> => {
  connection.publish(queue, text, "", undefined, priority)
  if (!(await connection.confirmed()).isAck) throw new Disconnected(`${text} is refused`)
}

const openConfirming = async ({ client }: Stay): Promise<AmqpConnection> => {
  const connection = await AmqpConnection.open(client)
  await connection.selectConfirms()
  return connection
}

/** One client fills a queue. A client on another node then gets the highest priority first, and equal ones in their order. */
export const messagePriorities = (run: Run): void => {
  let filled: { readonly queue: string; readonly texts: ReadonlyArray<string> } | undefined
  visit(run, "ranker", async (stay) => {
    if (filled !== undefined) return
    const connection = await openConfirming(stay)
    await connection.declare(stay.name, "classic", { more: { "x-max-priority": 3 } })
    const sent = Array.from({ length: 6 }, (_, index) => ({ index, priority: run.random.int(0, 3) }))
    for (const { index, priority } of sent) await publish(connection, stay.name, String(index), priority)
    await run.pause([500, 3000])
    filled = { queue: stay.name, texts: sent.toSorted((a, b) => b.priority - a.priority).map(({ index }) => String(index)) }
    stay.client.succeeded("priority queues filled")
  })
  visit(run, "ranked", async ({ client }) => {
    if (filled === undefined) return
    const { queue, texts } = filled
    filled = undefined
    const connection = await AmqpConnection.open(client)
    await connection.consume(queue, false, { prefetch: 1 })
    for (const text of texts) {
      const event = await connection.poll(15_000)
      if (event?.is !== "delivery" || event.body !== text)
        return run.violation(`${queue} gave ${JSON.stringify(event)} in ${texts}`)
      await run.pause([1, 300])
      connection.acknowledge(event.tag)
    }
    await connection.cancel()
    await connection.deleteQueue(queue)
    client.succeeded("priority queues read")
  })
}

/** A consumer gets nothing while one with a higher priority and no prefetch limit is there. */
export const consumerPriorities = (run: Run): void => {
  const { ledger, world } = run
  const queue = "preferred"
  let high: { readonly stay: Stay; readonly sinceMs: number } | undefined
  for (const priority of [0, 1]) {
    pinTo(run, `${queue}-consumer${priority}`, world.seed + priority, async (stay) => {
      const connection = await AmqpConnection.open(stay.client)
      await connection.declare(queue, "classic")
      await connection.consume(queue, false, { prefetch: 0, more: { "x-priority": priority } })
      if (priority > 0) high = { stay, sinceMs: world.nowMs }
      for (;;) {
        const event = await connection.poll(500)
        stay.client.succeeded("polls of consumers with priorities")
        if (event?.is !== "delivery") continue
        connection.acknowledge(event.tag)
        if (priority === 0 && high?.stay.isPresent() && high.sinceMs < (ledger.messages.get(event.body)?.sentMs ?? 0))
          run.violation(`${event.body} went past ${high.stay.name} to ${stay.name}`)
      }
    })
  }
  visit(run, `${queue}-publisher`, async (stay) => {
    const connection = await openConfirming(stay)
    await connection.declare(queue, "classic")
    for (; ; await run.pause([50, 1000])) {
      await publish(connection, queue, ledger.send(stay.name, { destination: queue }).label)
      stay.client.succeeded("publishes to consumers with priorities")
    }
  })
}

/** Messages that expire in a queue reach its dead-letter queue once, in their order, and not early. */
export const deadLetters = (run: Run): Workload => {
  const [delayMs, source, target] = [700, "delayed", "expired"]
  const receiver = new Receiver(run.ledger, `queue ${target}`, [source])
  const type = run.random.pick(["classic", "quorum"])
  receiver.subscribed()
  visit(run, `${source}-publisher`, async (stay) => {
    const connection = await openConfirming(stay)
    await connection.declare(target, type)
    const more = { "x-message-ttl": delayMs, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": target }
    await connection.declare(source, type, { more })
    for (; ; await run.pause([1, 30, 700])) {
      if (!run.isWriting) continue
      const message = run.ledger.send(stay.name, { destination: source, sequence: stay.name, isOnce: true, delayMs })
      await publish(connection, source, message.label)
      message.isAcknowledged = true
      stay.client.succeeded("publishes that expire")
    }
  })
  visit(run, `${target}-consumer`, async ({ client }) => {
    const connection = await AmqpConnection.open(client)
    await connection.declare(target, type)
    await connection.consume(target, false)
    for (;;) {
      const event = await connection.poll(5000)
      if (event?.is !== "delivery") continue
      receiver.arrive(event.body, { isOnce: !event.isRedelivered, isRedelivered: event.isRedelivered })
      connection.acknowledge(event.tag)
      client.succeeded("dead letters")
    }
  })
  return { missing: () => receiver.missing(), judge: () => receiver.judgeOrder() }
}
