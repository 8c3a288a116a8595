/**
 * Many connections, queues and partitions stay open after messages have passed through them. None of them may keep a message or its buffer.
 */
import { randomBytes } from "node:crypto"
import { once } from "node:events"
import { expect } from "vitest"
import { type Cause, range } from "./Cause.js"
import type { World } from "./World.js"

/** Together, they would fill 256 MiB with the buffers of large messages. */
const count = 300

/** The second message is smaller, so that it does not fill the buffers that the first one has sized. */
const passMessages = async (world: World, open: (at: number) => Promise<(body: Buffer) => Promise<unknown>>) => {
  const body = randomBytes(world.messageBytes)
  const worker = async (first: number) => {
    for (let at = first; at < count; at += 4) {
      const pass = await open(at)
      await pass(body)
      await pass(body.subarray(0.4 * body.length))
    }
  }
  await Promise.all(range(4).map(worker))
  await world.isServed()
}

export const idleMqttClients: Cause = async (world) => {
  const topic = world.newName()
  const [bound, copy] = [`topics/${topic}`, `topics/${topic}-copy`]
  await world.admin("PUT", bound, { partitions: 100, mqttFilter: `${topic}/#` })
  await world.admin("PUT", copy, { partitions: 100 })
  const actions = [{ to: "topic", topic: `${topic}-copy`, payload: "${payload}" }]
  await world.admin("PUT", `rules/${topic}`, { sql: `SELECT * FROM "${topic}/#"`, actions })
  await passMessages(world, async (at) => {
    const client = await world.mqtt()
    await client.subscribeAsync(`${topic}/${at}`, { qos: 1 })
    return async (body) => {
      const received = new Promise((resolve) => client.once("message", (_, payload) => resolve(payload.length)))
      await client.publishAsync(`${topic}/${at}`, body, { qos: 1 })
      expect(await received).toBe(body.length)
    }
  })
  return async () => {
    for (const path of [`rules/${topic}`, copy, bound]) await world.admin("DELETE", path)
  }
}

export const idleQueues: Cause = async (world) => {
  const queues = range(count).map(() => world.newName())
  await passMessages(world, async (at) => {
    const channel = await world.amqp()
    await channel.assertQueue(queues[at], { arguments: { "x-queue-type": at % 2 === 0 ? "classic" : "stream" } })
    await channel.prefetch(10)
    await channel.consume(queues[at], (message) => {
      if (message === null) return
      channel.ack(message)
      channel.emit("received", message.content.length)
    })
    return async (body) => {
      channel.sendToQueue(queues[at], body, { persistent: true })
      const [[length]] = await Promise.all([once(channel, "received"), channel.waitForConfirms()])
      expect(length).toBe(body.length)
    }
  })
  return async () => {
    const channel = await world.amqp()
    for (const queue of queues) await channel.deleteQueue(queue)
  }
}

export const idleProducers: Cause = async (world) => {
  const topic = world.newName()
  await world.admin("PUT", `topics/${topic}`, { partitions: count })
  await passMessages(world, async (partition) => {
    const producer = await world.producer()
    return (value) => producer.send({ topic, messages: [{ value, partition }] })
  })
  return () => world.admin("DELETE", `topics/${topic}`)
}
