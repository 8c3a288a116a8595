/**
 * The ways in which clients make a broker hold memory. Each puts the broker under pressure, and returns a function that removes the cause.
 * That function also checks that the broker has kept what it promised to keep.
 */
import { once } from "node:events"
import type { Socket } from "node:net"
import type { ConfirmChannel } from "amqplib"
import type { IClientOptions, MqttClient } from "mqtt"
import { generate } from "mqtt-packet"
import rhea, { type Delivery } from "rhea"
import { expect } from "vitest"
import { numberOf, type World } from "./World.js"

export type Cause = (world: World) => Promise<() => Promise<unknown>>

const range = (count: number) => Array.from({ length: count }, (_, at) => at)

/** Collects the numbers of received messages, and waits until all acknowledged ones are among them. */
const receipts = (world: World, acknowledged: ReadonlyArray<number>) => {
  const missing = new Set(acknowledged)
  const what = () => `all ${acknowledged.length} acknowledged messages arrive, but ${missing.size} are missing`
  return { add: (body: Buffer) => void missing.delete(numberOf(body)), all: () => world.until(() => missing.size === 0, what) }
}

const stalledSubscriber = async (world: World, filter: string, qos: 0 | 1, options?: IClientOptions): Promise<MqttClient> => {
  const client = await world.mqtt(options)
  await client.subscribeAsync(filter, { qos })
  client.stream.unpipe().pause()
  return client
}

const hangUp = async (clients: ReadonlyArray<MqttClient>) => {
  for (const client of clients) client.stream.destroy()
}

const persistent = (at: number) => ({ clientId: `device-${at}`, clean: false, properties: { sessionExpiryInterval: 3600 } })

const stalledCleanSessions: Cause = async (world) => {
  const devices = await Promise.all(range(40).map((at) => stalledSubscriber(world, `clean/${at}`, 1)))
  const publisher = await world.mqtt()
  await world.flood((body, number) => publisher.publishAsync(`clean/${number % 40}`, body, { qos: 1 }))
  return () => hangUp(devices)
}

const stalledPersistentSessions: Cause = async (world) => {
  const devices = await Promise.all(range(40).map((at) => stalledSubscriber(world, `kept/${at}`, 1, persistent(at))))
  const publisher = await world.mqtt()
  const received = receipts(
    world,
    await world.flood((body, number) => publisher.publishAsync(`kept/${number % 40}`, body, { qos: 1 }))
  )
  return async () => {
    await hangUp(devices)
    for (const device of devices) {
      device.on("message", (_, body) => received.add(body))
      if (device.connected) await once(device as never, "close")
      device.reconnect()
    }
    await received.all()
  }
}

const stalledBroadcast: Cause = async (world) => {
  const devices = await Promise.all(range(400).map(() => stalledSubscriber(world, "all", 0)))
  const publisher = await world.mqtt()
  await world.flood((body) => publisher.publishAsync("all", body, { qos: 1 }))
  return () => hangUp(devices)
}

const retainedMessages: Cause = async (world) => {
  const publisher = await world.mqtt()
  const acknowledged = await world.flood((body, number) =>
    publisher.publishAsync(`state/${number}`, body, { qos: 1, retain: true })
  )
  await world.crash()
  return async () => {
    const [received, topics] = [receipts(world, acknowledged), new Set<string>()]
    const reader = (await world.mqtt()).on("message", (topic, body) => {
      topics.add(topic)
      received.add(body)
    })
    await reader.subscribeAsync("state/#", { qos: 1 })
    await received.all()
    await hangUp([reader])
    const [cleaner, left] = [await world.mqtt(), [...topics]]
    while (left.length > 0)
      await Promise.all(left.splice(0, 500).map((topic) => cleaner.publishAsync(topic, "", { qos: 1, retain: true })))
  }
}

const delayedMessages: Cause = async (world) => {
  const [reader, publisher] = [await world.mqtt(persistent(0)), await world.mqtt()]
  await reader.subscribeAsync("later", { qos: 1 })
  const received = receipts(world, await world.flood((body) => publisher.publishAsync("$delayed/25/later", body, { qos: 1 })))
  reader.on("message", (_, body) => received.add(body))
  return received.all
}

const unfinishedRequests: Cause = async (world) => {
  const [{ kafkaPort, port }] = world.nodes
  const sizeBytes = Math.max(world.messageBytes, 50_000)
  const connect = generate({ cmd: "connect", clientId: "", keepalive: 0 })
  const publish = generate({ cmd: "publish", topic: "t", payload: Buffer.alloc(sizeBytes), qos: 0, dup: false, retain: false })
  // A Produce request of version 7.
  const produce = Buffer.alloc(sizeBytes)
  produce.writeInt32BE(sizeBytes)
  produce.writeInt16BE(7, 6)
  const beginnings = [Buffer.concat([connect, publish.subarray(0, -1)]), produce]
  const sockets: Array<Socket> = []
  for (let at = 0; at < Math.min((1.5 * world.limitBytes) / sizeBytes, 5000); at++) {
    const socket = world.socket(at % 2 === 0 ? port : kafkaPort)
    sockets.push(socket)
    await new Promise((resolve) => socket.write(beginnings[at % 2], resolve))
  }
  return async () => sockets.map((socket) => socket.destroy())
}

const confirmed = (channel: ConfirmChannel, queue: string, body: Buffer, persistent: boolean) =>
  new Promise((resolve, reject) =>
    channel.sendToQueue(queue, body, { persistent }, (error) => (error ? reject(error) : resolve(0)))
  )

const drain = async (world: World, queues: ReadonlyArray<string>, acknowledged: ReadonlyArray<number>) => {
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

const queueBacklog: Cause = async (world) => {
  const channel = await world.amqp()
  await channel.assertQueue("backlog")
  const acknowledged = await world.flood((body) => confirmed(channel, "backlog", body, true))
  return () => drain(world, ["backlog"], acknowledged)
}

const unacknowledgedDeliveries: Cause = async (world) => {
  const [publisher, consumer, queues] = [await world.amqp(), await world.amqp(), range(20).map((at) => `held-${at}`)]
  for (const queue of queues) await consumer.consume((await consumer.assertQueue(queue)).queue, () => {})
  const acknowledged = await world.flood((body, number) => confirmed(publisher, queues[number % 20], body, false))
  return async () => {
    await consumer.close().catch(() => {})
    await drain(world, queues, acknowledged)
  }
}

const unsettledAmqp10: Cause = async (world) => {
  await (await world.amqp()).assertQueue("links")
  const connection = rhea
    .create_container()
    .connect({ host: "127.0.0.1", port: world.nodes[0].amqpPort, reconnect: false, username: "anonymous" })
  connection.on("disconnected", () => {})
  world.onStop(() => connection.close())
  // The client cannot hold more than 2,048 unsettled deliveries.
  connection.open_receiver({ source: "/queues/links", autoaccept: false, credit_window: 0 }).add_credit(2000)
  const sender = connection.open_sender("/queues/links")
  const waiting = new Map<Delivery | undefined, (value: unknown) => void>()
  sender.on("accepted", ({ delivery }) => waiting.get(delivery)?.(waiting.delete(delivery)))
  await once(sender, "sendable")
  const acknowledged = await world.flood(
    (body) => new Promise((resolve) => waiting.set(sender.send({ body: rhea.message.data_section(body) }), resolve))
  )
  return () => {
    connection.close()
    return drain(world, ["links"], acknowledged)
  }
}

/** A Fetch request of version 4 for up to 50 MiB from the start of partition 0. */
const fetchRequest = (topic: string): Buffer => {
  const int32 = (...values: ReadonlyArray<number>) => Buffer.from(Int32Array.from(values).buffer).swap32()
  const [header, bytesMax] = [Buffer.from([0, 1, 0, 4, 0, 0, 0, 1, 0, 0]), 50 * 1024 * 1024]
  const name = Buffer.from([0, topic.length, ...Buffer.from(topic)])
  const request = Buffer.concat([header, int32(-1, 0, 1, bytesMax), Buffer.of(0), int32(1), name, int32(1, 0, 0, 0, bytesMax)])
  return Buffer.concat([int32(request.length), request])
}

const unreadFetches: Cause = async (world) => {
  const producer = await world.producer()
  await producer.send({ topic: "events", messages: [{ value: "first", partition: 0 }] })
  const acknowledged = await world.flood((value) => producer.send({ topic: "events", messages: [{ value, partition: 0 }] }))
  const sockets = world.nodes.flatMap(({ kafkaPort }) => range(60).map(() => world.socket(kafkaPort)))
  const requests = Buffer.concat(range(5).map(() => fetchRequest("events")))
  await Promise.all(sockets.map((socket) => new Promise((resolve) => socket.write(requests, resolve))))
  await world.until(() => sockets.some((socket) => socket.readableLength > 0), "a fetch is answered")
  await world.isServed()
  return async () => {
    for (const socket of sockets) socket.destroy()
    const admin = world.kafka.admin()
    world.onStop(() => admin.disconnect())
    const offsets = await admin.fetchTopicOffsets("events")
    expect(Number(offsets.find(({ partition }) => partition === 0)?.high)).toBeGreaterThan(acknowledged.length)
  }
}

const delayedRocketMq: Cause = async (world) => {
  const client = await world.rocketMq()
  await client.call(105, { topic: "timers" })
  const acknowledged = await world.flood(async (body) =>
    expect((await client.send("timers", body, { TIMER_DELAY_SEC: 25 })).code).toBe(0)
  )
  return async () => {
    const admin = world.kafka.admin()
    world.onStop(() => admin.disconnect())
    const stored = async () => (await admin.fetchTopicOffsets("timers")).reduce((sum, { high }) => sum + Number(high), 0)
    await world.until(async () => (await stored()) >= acknowledged.length, "all acknowledged messages are due")
  }
}

const together =
  (...causes: ReadonlyArray<Cause>): Cause =>
  async (world) => {
    const ends = await Promise.all(causes.map((cause) => cause(world)))
    return () => Promise.all(ends.map((end) => end()))
  }

export const causes: Readonly<Record<string, Cause>> = {
  "MQTT clean sessions stop reading": stalledCleanSessions,
  "MQTT persistent sessions stop reading": stalledPersistentSessions,
  "MQTT subscribers of a broadcast stop reading": stalledBroadcast,
  "MQTT retained messages pile up, and the node restarts": retainedMessages,
  "MQTT delayed messages pile up": delayedMessages,
  "MQTT and Kafka requests stay unfinished": unfinishedRequests,
  "an AMQP queue has no consumer": queueBacklog,
  "AMQP consumers do not acknowledge": unacknowledgedDeliveries,
  "an AMQP 1.0 receiver does not settle": unsettledAmqp10,
  "Kafka consumers do not read their fetches": unreadFetches,
  "RocketMQ delayed messages pile up": delayedRocketMq,
  "several causes meet": together(stalledCleanSessions, stalledPersistentSessions, queueBacklog, unreadFetches)
}
