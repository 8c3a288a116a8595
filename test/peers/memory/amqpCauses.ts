/**
 * The ways in which clients of AMQP 0-9-1 and 1.0 make a broker hold memory.
 */
import { once } from "node:events"
import type { Socket } from "node:net"
import type { Channel, ConfirmChannel } from "amqplib"
import rhea, { type Delivery } from "rhea"
import {
  type Cause,
  connectedFleet,
  destroying,
  int32,
  leaving,
  range,
  receipts,
  silentConnections,
  writeAtLineRate
} from "./Cause.js"
import type { World } from "./World.js"

const socketOf = (channel: Channel): Socket => (channel.connection as unknown as { stream: Socket }).stream

export const confirmed = (channel: ConfirmChannel, queue: string, body: Buffer, persistent: boolean) =>
  new Promise((resolve, reject) =>
    channel.sendToQueue(queue, body, { persistent }, (error) => (error ? reject(error) : resolve(0)))
  )

export const drain = async (world: World, queues: ReadonlyArray<string>, acknowledged: ReadonlyArray<number>) => {
  const [channel, received] = [await world.amqp(), receipts(world, acknowledged)]
  await channel.prefetch(100)
  for (const queue of queues) {
    await channel.consume(queue, (message) => {
      if (message === null) return
      received.add(message.content)
      channel.ack(message)
    })
  }
  await received.all()
}

export const queueBacklog: Cause = async (world) => {
  const channel = await world.amqp()
  const { queue } = await channel.assertQueue(world.newName())
  const acknowledged = await world.flood((body) => confirmed(channel, queue, body, true))
  return () => drain(world, [queue], acknowledged)
}

export const unacknowledgedDeliveries: Cause = async (world) => {
  const [publisher, consumer, queues] = [await world.amqp(), await world.amqp(), range(20).map(() => world.newName())]
  for (const queue of queues) await consumer.consume((await consumer.assertQueue(queue)).queue, () => {})
  const acknowledged = await world.flood((body, number) => confirmed(publisher, queues[number % 20], body, false))
  return async () => {
    socketOf(consumer).destroy()
    await drain(world, queues, acknowledged)
  }
}

export const stalledExclusiveQueues: Cause = async (world) => {
  const stalledConsumer = async () => {
    const channel = await world.amqp()
    const { queue } = await channel.assertQueue("", { exclusive: true, durable: false })
    await channel.consume(queue, () => {}, { noAck: true })
    return { queue, socket: socketOf(channel).removeAllListeners("readable").pause() }
  }
  const [publisher, consumers] = [await world.amqp(), await Promise.all(range(40).map(stalledConsumer))]
  await world.flood((body, number) => confirmed(publisher, consumers[number % 40].queue, body, false))
  return destroying(consumers.map(({ socket }) => socket))
}

const frame = (type: number, channel: number, ...parts: ReadonlyArray<Buffer | ReadonlyArray<number>>): Buffer => {
  const payload = Buffer.concat(parts.map((part) => Buffer.from(part)))
  return Buffer.concat([Buffer.of(type, 0, channel), int32(payload.length), payload, Buffer.of(0xce)])
}

const shortString = (text: string) => Buffer.from([text.length, ...Buffer.from(text)])

/** The protocol header, Start-Ok, Tune-Ok, Open and Channel.Open. */
const opening = Buffer.concat([
  Buffer.from("AMQP\x00\x00\x09\x01"),
  frame(1, 0, [0, 10, 0, 11], int32(0), shortString("PLAIN"), int32(12), Buffer.from("\0guest\0guest"), shortString("en_US")),
  frame(1, 0, [0, 10, 0, 31, 0, 1], int32(131_072), [0, 0]),
  frame(1, 0, [0, 10, 0, 40], shortString("/"), [0, 0]),
  frame(1, 1, [0, 20, 0, 10, 0])
])

const publishFrames = (sizeBytes: number, queue = "probe"): Buffer =>
  Buffer.concat([
    frame(1, 1, [0, 60, 0, 40, 0, 0, 0], shortString(queue), [0]),
    frame(2, 1, [0, 60, 0, 0], int32(0, sizeBytes), [0, 0]),
    ...range(Math.ceil(sizeBytes / 100_000)).map((at) => frame(3, 1, Buffer.alloc(Math.min(100_000, sizeBytes - at * 100_000))))
  ])

export const unfinishedMessages: Cause = (world) => {
  const beginning = Buffer.concat([opening, publishFrames(world.unfinishedBytes).subarray(0, -2)])
  return silentConnections(world, world.nodes[0].amqpPort, () => beginning)
}

/** An alarm blocks these publishers, and their input then holds enough memory to keep the alarm raised. They have no heartbeats. */
export const blockedPublishers: Cause = async (world) => {
  const sockets = await connectedFleet(world, () => world.socket(world.nodes[0].amqpPort), opening, 600)
  await world.admin("PUT", "config/alarms.memoryPercent", { value: 1 })
  await world.until(
    async () => JSON.stringify((await world.admin("GET", "alarms")).active).includes("memory-high"),
    "the alarm is raised"
  )
  const publishes = Buffer.concat(new Array(20).fill(publishFrames(20_000, "nowhere")))
  await writeAtLineRate(sockets, publishes)
  await world.hasReadInput()
  await world.admin("DELETE", "config/alarms.memoryPercent")
  await world.isServed()
  return leaving(world, sockets)
}

export const openAmqpTransactions: Cause = (world) => {
  const publishes = new Array(Math.ceil(1_000_000 / world.messageBytes)).fill(publishFrames(world.messageBytes))
  const transaction = Buffer.concat([opening, frame(1, 1, [0, 90, 0, 10]), ...publishes])
  return silentConnections(world, world.nodes[0].amqpPort, () => transaction)
}

export const unsettledAmqp10: Cause = async (world) => {
  const { queue } = await (await world.amqp()).assertQueue(world.newName())
  const connection = rhea
    .create_container()
    .connect({ host: "127.0.0.1", port: world.nodes[0].amqpPort, reconnect: false, username: "guest", password: "guest" })
  connection.on("disconnected", () => {})
  world.onStop(() => connection.close())
  // The client cannot hold more than 2,048 unsettled deliveries.
  connection.open_receiver({ source: `/queues/${queue}`, autoaccept: false, credit_window: 0 }).add_credit(2000)
  const sender = connection.open_sender(`/queues/${queue}`)
  const waiting = new Map<Delivery | undefined, (value: unknown) => void>()
  sender.on("accepted", ({ delivery }) => waiting.get(delivery)?.(waiting.delete(delivery)))
  await once(sender, "sendable")
  const acknowledged = await world.flood(
    (body) => new Promise((resolve) => waiting.set(sender.send({ body: rhea.message.data_section(body) }), resolve))
  )
  return () => {
    connection.close()
    return drain(world, [queue], acknowledged)
  }
}
