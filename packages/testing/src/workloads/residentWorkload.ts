/**
 * Clients that stay connected to one node for as long as it runs, and never repeat a publish. They are for scenarios with only planned operations.
 *
 * While its node runs, such a client is never disconnected or refused, and its will is not published. Each of its AMQP publishes is stored
 * once and in order, with or without confirms. Its exclusive queue or its subscription gets every message.
 */
import { Amqp10Connection } from "../clients/Amqp10Connection.js"
import { AmqpConnection } from "../clients/AmqpConnection.js"
import { Disconnected } from "../network/ClientSocket.js"
import { type Message, Receiver } from "../cluster/Ledger.js"
import { MqttConnection, packetTypes } from "../clients/MqttConnection.js"
import type { Run, Workload } from "../cluster/Run.js"
import { type Stay, stayOn } from "./Stay.js"

/** The archives are read only at the end, so a message that arrives twice was stored twice. */
const queues = [
  { name: "live-quorum", type: "quorum" },
  { name: "live-classic", type: "classic" },
  { name: "archive-quorum", type: "quorum" },
  { name: "archive-classic", type: "classic" }
]
const [fanout, topic] = ["news", "steady"]
const pausesMs = [1, 30, 400]
const brokersMax = 3

class Residents implements Workload {
  private readonly receivers = new Map<Receiver, () => boolean>()
  private readonly staysByName = new Map<string, Stay>()

  constructor(private readonly run: Run) {
    for (const [slot, { name }] of queues.entries()) {
      const receiver = this.receiver(`queue ${name}`, [name], () => true)
      this.reside(`consumer-${name}`, slot, (stay) => this.consume(stay, name, receiver))
    }
    for (let slot = 0; slot < brokersMax; slot++) {
      this.reside(`unconfirmed${slot}`, slot, (stay) => this.publishUnconfirmed(stay))
      this.reside(`confirmed${slot}`, slot, (stay) => this.publishConfirmed(stay, (slot + run.world.seed) % 3 === 0))
      this.reside(`listener${slot}`, slot, (stay) => this.listen(stay))
      this.reside(`device${slot}`, slot, (stay) => this.device(stay, (slot + run.world.seed) % 2 === 0))
    }
  }

  missing(): ReadonlyArray<string> {
    return [...this.receivers].flatMap(([receiver, isOwed]) => (isOwed() ? receiver.missing() : []))
  }

  judge(): void {
    for (const receiver of this.receivers.keys()) receiver.judgeOrder()
  }

  private receiver(name: string, destinations: ReadonlyArray<string>, isOwed: () => boolean): Receiver {
    const receiver = new Receiver(this.run.ledger, name, destinations)
    receiver.subscribed()
    this.receivers.set(receiver, isOwed)
    return receiver
  }

  /** The client prefers the broker with the index `slot`, and takes another while that is down. */
  private reside(name: string, slot: number, use: (stay: Stay) => Promise<void>): void {
    stayOn(
      this.run,
      name,
      (brokers) => brokers[slot % brokers.length],
      (stay) => {
        this.staysByName.set(stay.name, stay)
        return use(stay)
      }
    )
  }

  private async declare({ client }: Stay): Promise<AmqpConnection> {
    const connection = await AmqpConnection.open(client)
    for (const { name, type } of queues) await connection.declare(name, type)
    await connection.declareExchange(fanout, { autoDelete: false, durable: false, type: "fanout" })
    return connection
  }

  private send({ name }: Stay, destination: string): Message {
    return this.run.ledger.send(name, { destination, sequence: `${name}/${destination}`, isOnce: destination !== topic })
  }

  private acknowledged({ client }: Stay, message: Message, protocol: string): void {
    const { counts, world } = this.run
    const key = `longest ${protocol} wait in ms`
    message.isAcknowledged = true
    counts[key] = Math.max(counts[key] ?? 0, Math.round(world.nowMs - message.sentMs))
    client.succeeded(`${protocol} acknowledgements of residents`)
  }

  /** A node that stops must also store the messages that were sent before the client saw the close. */
  private async publishUnconfirmed(stay: Stay): Promise<void> {
    const { run } = this
    const connection = await this.declare(stay)
    for (;;) {
      await connection.poll(run.random.pick(pausesMs))
      if (!run.isWriting) continue
      const message = this.send(stay, run.random.pick([fanout, ...queues.map(({ name }) => name)]))
      connection.isPersistent = run.random.chance(0.5)
      connection.publish(message.destination, message.label, message.destination === fanout ? fanout : "")
      message.isAcknowledged = stay.isNodeMember()
      stay.client.succeeded("publishes without confirms")
    }
  }

  private async publishConfirmed(stay: Stay, isVersion10: boolean): Promise<void> {
    const { run } = this
    const declarer = await this.declare(stay)
    const connection = isVersion10 ? await Amqp10Connection.open(stay.client) : declarer
    await connection.selectConfirms()
    for (; ; await run.pause(pausesMs)) {
      if (!run.isWriting) continue
      const isShared = !isVersion10 && run.random.chance(0.2)
      const message = this.send(stay, isShared ? topic : run.random.pick(queues).name)
      connection.publish(message.destination, message.label, isShared ? "amq.topic" : "")
      if (!(await connection.confirmed()).isAck) throw new Disconnected(`${message.label} is refused`)
      this.acknowledged(stay, message, "amqp")
    }
  }

  private async consume(stay: Stay, queue: string, receiver: Receiver): Promise<void> {
    const connection = await this.declare(stay)
    while (queue.startsWith("archive") && this.run.isWriting) {
      await connection.poll(500)
      await connection.bind(queue, "amq.direct", queue)
      stay.client.succeeded("changes of the topology")
    }
    await this.receive(stay, connection, queue, receiver)
  }

  private async listen(stay: Stay): Promise<void> {
    const { name } = stay
    const connection = await this.declare(stay)
    await connection.declare(name, "classic", { durable: false, isExclusive: true })
    await connection.bind(name, fanout, "")
    await connection.bind(name, "amq.topic", topic)
    await this.receive(stay, connection, name, this.receiver(name, [fanout, topic], stay.isNodeUp))
  }

  private async receive({ client }: Stay, connection: AmqpConnection, queue: string, receiver: Receiver): Promise<void> {
    const { random, world } = this.run
    await connection.consume(queue, false)
    for (;;) {
      const event = await connection.poll(5000)
      if (event?.is !== "delivery") continue
      receiver.arrive(event.body, {
        isOnce: !event.isRedelivered || queue.startsWith("archive"),
        isRedelivered: event.isRedelivered
      })
      // A slow consumer makes moves meet messages that are held or waiting.
      if (this.run.isWriting && random.chance(0.03)) await world.sleep(700)
      connection.acknowledge(event.tag)
      client.succeeded("amqp deliveries to residents")
    }
  }

  private async device(stay: Stay, isKept: boolean): Promise<void> {
    const { run } = this
    const { name } = stay
    const connection = await MqttConnection.open(stay.client, name, {
      isClean: true,
      isKept,
      will: { topic: "wills", payload: name }
    })
    connection.subscribe([topic, "wills"], 1)
    const sentById = new Map<number, Message>()
    let receiver: Receiver | undefined
    for (let id = 1; ;) {
      const packet = await connection.poll(run.random.pick([20, 250, 600]))
      if (packet === undefined) {
        if (!run.isWriting) continue
        const message = this.send(stay, topic)
        sentById.set(++id, message)
        connection.publish(id, topic, message.label, {})
      } else if (packet.code >= 0x80) throw new Disconnected(`packet ${packet.type} has the reason code ${packet.code}`)
      else if (packet.type === packetTypes.suback) receiver = this.receiver(name, [topic], stay.isNodeUp)
      else if (packet.type === packetTypes.puback) this.acknowledged(stay, sentById.get(packet.id) as Message, "mqtt")
      else {
        const willOwner = this.staysByName.get(packet.payload)
        if (willOwner === undefined) receiver?.arrive(packet.payload)
        else if (willOwner.isNodeUp()) run.violation(`the will of ${willOwner.name} was published, although its node runs`)
        if (packet.qos > 0) connection.acknowledge(packetTypes.puback, packet.id)
      }
    }
  }
}

export const residentWorkload = (run: Run): Workload => new Residents(run)
