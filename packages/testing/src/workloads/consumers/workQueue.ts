/**
 * An AMQP queue whose consumers join, hold messages for a long time, and leave on any node.
 *
 * A consumer holds no more than its prefetch. A message reaches a second consumer only if the first has left without acknowledging it, and
 * is then flagged. Every confirmed message is acknowledged in the end. In the modes with one consumer at a time, nobody receives anything
 * while the previous consumer is still there, and a single active consumer is succeeded by the one that has waited longest.
 */
import { Amqp10Connection } from "../../clients/Amqp10Connection.js"
import { AmqpConnection } from "../../clients/AmqpConnection.js"
import { Disconnected } from "../../network/ClientSocket.js"
import type { Message } from "../../cluster/Ledger.js"
import type { Run, Workload } from "../../cluster/Run.js"
import { type Stay, visit } from "../Stay.js"

export type QueueMode = "competing" | "single-active" | "exclusive"

interface Job {
  readonly message: Message
  holder: Stay | undefined
  isDone: boolean
}

interface Consumer {
  readonly stay: Stay
  readonly askedMs: number
  /** When the broker had accepted it. */
  readonly joinedMs: number
}

const isRefusal = (error: unknown): boolean => error instanceof Disconnected && error.message.includes("closed with 403")

export const workQueue = (run: Run, mode: QueueMode): Workload => {
  const { random, world } = run
  const queue = `work-${mode}`
  const type = random.pick(["classic", "quorum"])
  const jobs = new Map<string, Job>()
  const consumers = new Set<Consumer>()
  let active: Consumer | undefined

  const declare = async ({ client }: Stay) => {
    const connection = await AmqpConnection.open(client)
    await connection.declare(queue, type, { more: mode === "single-active" ? { "x-single-active-consumer": true } : {} })
    return connection
  }

  const activate = (consumer: Consumer): void => {
    const { askedMs, stay } = consumer
    // A delivery that was sent before its node began to stop can arrive later.
    if (consumer === active || !stay.isPresent()) return
    if (active?.stay.isPresent()) run.violation(`${stay.name} consumes ${queue} together with ${active.stay.name}`)
    const earlier = [...consumers].find((other) => other.stay.isPresent() && other.joinedMs < askedMs)
    if (earlier !== undefined) run.violation(`${stay.name} became active before ${earlier.stay.name}`)
    active = consumer
  }

  const take = (stay: Stay, label: string, isRedelivered: boolean): Job => {
    const job = jobs.get(label) as Job
    const { holder, isDone } = job
    // A node that stops may not have read the acknowledgement.
    if (holder !== undefined && stay.isPresent() && (holder.isPresent() || (isDone && holder.isNodeUp())))
      run.violation(`${label} went to ${holder.name}, and then to ${stay.name}`)
    if (holder !== undefined && stay.isPresent() && !isRedelivered) run.violation(`${label} was repeated without the flag`)
    if (holder !== undefined) run.count("queue messages that a consumer left to another")
    if (stay.isPresent() || holder === undefined) job.holder = stay
    return job
  }

  const consume = async (stay: Stay) => {
    const declarer = await declare(stay)
    const isVersion10 = mode !== "exclusive" && random.chance(0.3)
    const connection = isVersion10 ? await Amqp10Connection.open(stay.client) : declarer
    const [prefetch, askedMs] = [random.int(1, 3), world.nowMs]
    try {
      await connection.consume(queue, false, { prefetch, isExclusive: mode === "exclusive" })
    } catch (error) {
      if (mode !== "exclusive" || !isRefusal(error)) throw error
      stay.client.succeeded("refusals of a second exclusive consumer")
      return world.sleep(500)
    }
    const consumer = { stay, askedMs, joinedMs: world.nowMs }
    consumers.add(consumer)
    stay.client.succeeded("joins of queue consumers")
    if (mode === "exclusive") activate(consumer)
    const held: Array<{ readonly tag: number; readonly job: Job }> = []
    let stalledUntilMs = 0
    for (const untilMs = world.nowMs + random.pick([300, 3000, 9000]); world.nowMs < untilMs || !run.isWriting;) {
      const event = await connection.poll(250)
      if (event?.is === "delivery") {
        if (mode !== "competing") activate(consumer)
        held.push({ tag: event.tag, job: take(stay, event.body, event.isRedelivered) })
        if (held.length > prefetch) run.violation(`${stay.name} holds ${held.length} messages with a prefetch of ${prefetch}`)
        if (random.chance(0.15)) stalledUntilMs = world.nowMs + random.pick([500, 4000])
      }
      if (run.isWriting && world.nowMs < stalledUntilMs) continue
      for (const { job, tag } of held.splice(0)) {
        connection.acknowledge(tag)
        job.isDone = true
        stay.client.succeeded("acknowledgements of queue consumers")
      }
    }
    consumers.delete(consumer)
  }

  for (const index of mode === "exclusive" ? [0, 1] : [0, 1, 2]) visit(run, `${queue}-consumer${index}`, consume)

  visit(run, `${queue}-publisher`, async (stay) => {
    const connection = await declare(stay)
    await connection.selectConfirms()
    for (; ; await run.pause([1, 100, 1000])) {
      if (!run.isWriting) continue
      const message = run.ledger.send(stay.name, { destination: queue })
      jobs.set(message.label, { message, holder: undefined, isDone: false })
      connection.isPersistent = random.chance(0.7)
      connection.publish(queue, message.label)
      if (!(await connection.confirmed()).isAck) throw new Disconnected(`${message.label} is refused`)
      message.isAcknowledged = true
      stay.client.succeeded("publishes to work queues")
    }
  })

  return {
    missing: () =>
      [...jobs.values()].flatMap(({ isDone, message }) =>
        message.isAcknowledged && !isDone ? [`${message.label} is not done`] : []
      ),
    judge: () => {}
  }
}
