/**
 * An application with unchanged kafkajs, MQTT.js, amqplib and rhea. Each library has a publisher and a consumer, and every message that the
 * cluster has acknowledged must arrive. A process that loses its connection crashes, unless its library reconnects.
 */
import { once } from "node:events"
import { setTimeout as sleep } from "node:timers/promises"
import type { Application, Environment } from "@effectmq/testing/Application"
import amqp from "amqplib"
import { Kafka, logLevel, Partitioners } from "kafkajs"
import mqtt from "mqtt"
import rhea from "rhea"

interface Library {
  prepare(): Promise<unknown>
  /** Resolves with a function that publishes one message and waits for its acknowledgement. */
  publisher(onError: (cause: unknown) => void): Promise<(text: string) => Promise<unknown>>
  consume(onMessage: (text: string) => void): Promise<unknown>
}

const crash = (cause: unknown): never => {
  throw cause
}

const kafkajs = ({ kafkaBrokers }: Environment): Library => {
  const client = () => new Kafka({ brokers: kafkaBrokers, logLevel: logLevel.NOTHING, retry: { maxRetryTime: 2000 } })
  return {
    prepare: async () => {
      const admin = client().admin()
      await admin.createTopics({ topics: [{ topic: "kafkajs", numPartitions: 2 }] })
      await admin.disconnect()
    },
    publisher: async () => {
      const producer = client().producer({ createPartitioner: Partitioners.DefaultPartitioner })
      await producer.connect()
      return (value) => producer.send({ topic: "kafkajs", messages: [{ value }] })
    },
    consume: async (onMessage) => {
      const consumer = client().consumer({
        groupId: "kafkajs",
        sessionTimeout: 6000,
        heartbeatInterval: 1000,
        maxWaitTimeInMs: 1000
      })
      consumer.on(consumer.events.CRASH, ({ payload }) => setImmediate(crash, payload.error))
      await consumer.subscribe({ topic: "kafkajs", fromBeginning: true })
      await consumer.run({ eachMessage: async ({ message }) => onMessage(String(message.value)) })
    }
  }
}

const mqttjs = ({ mqttUrl }: Environment): Library => {
  const session = { clientId: "mqttjs", clean: false, keepalive: 10, connectTimeout: 5000 }
  return {
    prepare: async () => {
      const client = await mqtt.connectAsync(mqttUrl, { ...session, reconnectPeriod: 0 }, false)
      await client.subscribeAsync("mqttjs", { qos: 1 })
      await client.endAsync()
    },
    publisher: async (onError) => {
      const client = mqtt.connect(mqttUrl, { keepalive: 10, connectTimeout: 5000 }).on("error", onError)
      return (text) => client.publishAsync("mqttjs", text, { qos: 1 })
    },
    consume: async (onMessage) =>
      mqtt
        .connect(mqttUrl, session)
        .on("error", crash)
        .on("message", (_, payload) => onMessage(String(payload)))
  }
}

const declare = async (url: string, queue: string) => {
  const connection = await amqp.connect(url)
  await (await connection.createChannel()).assertQueue(queue)
  await connection.close()
}

const amqplib = ({ amqpUrl }: Environment): Library => ({
  prepare: () => declare(amqpUrl, "amqplib"),
  publisher: async (onError) => {
    const channel = await (await amqp.connect(amqpUrl)).on("error", onError).createConfirmChannel()
    return (text) => {
      channel.sendToQueue("amqplib", Buffer.from(text), { persistent: true })
      return channel.waitForConfirms()
    }
  },
  consume: async (onMessage) => {
    const channel = await (await amqp.connect(amqpUrl)).createChannel()
    await channel.consume("amqplib", (message) => {
      if (message === null) throw new Error("the consumer was cancelled")
      onMessage(String(message.content))
      channel.ack(message)
    })
  }
})

const rheaLibrary = ({ amqpUrl }: Environment): Library => {
  const connect = (onError: (cause: unknown) => void = crash) => {
    const container = rhea.create_container()
    for (const event of [
      "disconnected",
      "connection_close",
      "session_close",
      "sender_close",
      "receiver_close",
      "rejected",
      "released"
    ])
      container.on(event, () => onError(new Error(event)))
    return container.connect({ host: "localhost", port: 5672, username: "guest", password: "guest", reconnect: false })
  }
  return {
    prepare: () => declare(amqpUrl, "rhea"),
    publisher: async (onError) => {
      const sender = connect(onError).open_sender("/queues/rhea")
      return (body) => {
        sender.send({ body, durable: true })
        return once(sender, "accepted")
      }
    },
    consume: async (onMessage) =>
      connect()
        .open_receiver("/queues/rhea")
        .on("message", ({ message }) => onMessage(String(message?.body)))
  }
}

const libraries = { kafkajs, mqttjs, amqplib, rhea: rheaLibrary }

type LibraryName = keyof typeof libraries

const names = Object.keys(libraries) as ReadonlyArray<LibraryName>

/** Between two messages of a publisher. */
const pauseMs = 400

export interface RealClientsOptions {
  /** Called for each message that the cluster acknowledges. */
  readonly onAcknowledged?: (name: LibraryName) => void
}

export const realClients =
  ({ onAcknowledged }: RealClientsOptions = {}): Application =>
  (environment) => {
    const chosen = names.map((name) => ({ name, library: libraries[name](environment) }))
    const sent = new Set<string>()
    const arrived = new Set<string>()
    const missing = new Set<string>()
    let foreign: string | undefined
    const publish = async (name: LibraryName, library: Library) => {
      let isDone = false
      // A group may still move after the faults, which closes the connection of a publisher that has finished.
      const send = await library.publisher((cause) => isDone || crash(cause))
      // The last message is sent after the faults, so the cluster must have recovered.
      for (let isLast = false; !isLast; await sleep(pauseMs)) {
        isLast = environment.faultsHaveEnded()
        const text = `${name}-${sent.size}`
        sent.add(text)
        await send(text)
        if (!arrived.has(text)) missing.add(text)
        onAcknowledged?.(name)
      }
      isDone = true
    }
    const arrive = (name: LibraryName) => (text: string) => {
      if (!sent.has(text) || !text.startsWith(name)) foreign = text
      arrived.add(text)
      missing.delete(text)
    }
    return {
      setup: async () => {
        for (const { library } of chosen) await library.prepare()
      },
      processes: Object.fromEntries(chosen.map(({ library, name }) => [`${name}-consumer`, () => library.consume(arrive(name))])),
      workload: Object.fromEntries(chosen.map(({ library, name }) => [`${name}-publisher`, () => publish(name, library)])),
      invariants: { "a consumer gets only what its publisher sent": () => foreign === undefined || crash(`it got ${foreign}`) },
      goals: { "every acknowledged message arrives": () => missing.size === 0 || crash(`${[...missing].slice(0, 8)} did not`) }
    }
  }
