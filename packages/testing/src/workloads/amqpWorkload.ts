/**
 * AMQP clients that come to any node: publishers with confirms, and a consumer for each queue. One queue gets the messages of the MQTT clients.
 *
 * One publisher and the consumer of `mails` speak AMQP 1.0, so each version reads what the other wrote.
 *
 * A worker lets its auto-delete queues end, and declares them again.
 *
 * What was confirmed arrives, in order. A message whose acknowledgement was committed never comes again.
 */
import { AmqpConnection } from "../clients/AmqpConnection.js"
import { type Message, Receiver } from "../cluster/Ledger.js"
import type { Run, Workload } from "../cluster/Run.js"
import { resubscribingWorker } from "./Recreation.js"
import { Amqp10Connection } from "../clients/Amqp10Connection.js"
import { ticketWorkload } from "./ticketWorkload.js"

interface Queue {
  readonly name: string
  readonly type: "classic" | "quorum"
  readonly inTransactions: boolean
  readonly isVersion10?: boolean
  /** Of `amq.topic`. */
  readonly binding?: string
}

const queues: ReadonlyArray<Queue> = [
  { name: "jobs", type: "quorum", inTransactions: true },
  { name: "mails", type: "classic", inTransactions: true, isVersion10: true },
  { name: "bridged", type: "classic", inTransactions: false, binding: "plain.#" }
]

const consumer = (run: Run, { binding, inTransactions, isVersion10, name, type }: Queue): Receiver => {
  const { ledger, random, world } = run
  const receiver = new Receiver(ledger, `queue ${name}`, binding === undefined ? [name] : [name, "plain"])
  const settled = new Set<string>()
  run.client(`consumer of ${name}`, async (client) => {
    if (!receiver.isSubscribed) {
      const declarer = await AmqpConnection.open(client)
      await declarer.declare(name, type)
      if (binding !== undefined) await declarer.bind(name, "amq.topic", binding)
      receiver.subscribed()
    }
    const connection = await (isVersion10 ? Amqp10Connection : AmqpConnection).open(client)
    await connection.consume(name, inTransactions)
    const committing: Array<string> = []
    for (const untilMs = world.nowMs + random.pick([50, 1000, 5000]); world.nowMs < untilMs;) {
      const event = await connection.poll(untilMs - world.nowMs)
      if (event?.is === "committed") {
        settled.add(committing.shift() as string)
        client.succeeded(isVersion10 ? "amqp 1.0 settlements" : "amqp settlements")
      } else if (event !== undefined) {
        if (settled.has(event.body)) run.violation(`queue ${name} delivers ${event.body}, whose acknowledgement was committed`)
        receiver.arrive(event.body, event)
        connection.acknowledge(event.tag)
        if (!inTransactions) client.succeeded("amqp deliveries")
        else if (committing.push(event.body) > 0) await connection.commit()
      }
    }
  })
  return receiver
}

/** What is not confirmed is not sent again. */
const publisher = (run: Run, name: string, isVersion10: boolean, isDeclared: () => boolean): void => {
  const { ledger, random } = run
  run.client(name, async (client) => {
    if (!run.isWriting || !isDeclared()) return
    const connection = await (isVersion10 ? Amqp10Connection : AmqpConnection).open(client)
    await connection.selectConfirms()
    const open = new Map<number, Message>()
    let lastTag = 0
    while (run.isWriting && random.chance(0.95)) {
      for (let left = random.int(1, 4); left > 0; left--) {
        const message = ledger.send(name, { destination: random.pick(queues).name, sequence: name })
        open.set(++lastTag, message)
        connection.publish(message.destination, message.label)
      }
      while (open.size > 0) {
        const { isAck, isMultiple, tag } = await connection.confirmed()
        for (const [own, message] of open) {
          if (own > tag || (own < tag && !isMultiple)) continue
          open.delete(own)
          message.isAcknowledged = isAck
          if (isAck) client.succeeded(isVersion10 ? "amqp 1.0 confirms" : "amqp confirms")
        }
      }
      await run.pause([5, 200, 700])
    }
  })
}

export const amqpWorkload = (run: Run): Workload => {
  ticketWorkload(run)
  const receivers = queues.map((queue) => consumer(run, queue))
  resubscribingWorker(run)
  for (const name of ["sender1", "sender2"])
    publisher(run, name, name === "sender2", () => receivers.every(({ isSubscribed }) => isSubscribed))
  return {
    missing: () => receivers.flatMap((receiver) => receiver.missing()),
    judge: () => {
      for (const receiver of receivers) receiver.judgeOrder()
    }
  }
}
