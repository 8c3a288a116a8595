/**
 * Dynamic keys of AMQP.
 */
import { type Channel, type ChannelModel, connect as connectTo } from "amqplib"
import { afterEach, describe, expect, it } from "vitest"
import { fillMemory } from "../support/fillMemory.js"
import { until } from "../support/Until.js"
import type { DynamicWorld } from "./DynamicWorld.js"
import { unique } from "./RawClient.js"
import { obey } from "./amqp10/Rules.js"
import { coordinator } from "./amqp10/TransactionRules.js"
import { composite, request, Wire } from "./amqp10/Wire.js"

/** What the client and the broker agreed on; amqplib does not declare it. */
interface Tuned {
  readonly channelMax: number
  readonly frameMax: number
  readonly heartbeat: number
}

const anonymous = { credentials: { mechanism: "ANONYMOUS", response: () => Buffer.alloc(0) } }

/** tx.select, for which amqplib has no call. */
const beginTransaction = (channel: Channel): Promise<unknown> => {
  const [select, selectOk] = [(90 << 16) | 10, (90 << 16) | 11]
  return (channel as unknown as { rpc(method: number, fields: object, expected: number): Promise<unknown> }).rpc(
    select,
    {},
    selectOk
  )
}

export const dynamicAmqp = ({ shows, api, set, unset, metric, logs }: DynamicWorld): void => {
  describe("AMQP", () => {
    const clients: Array<ChannelModel> = []
    afterEach(async () => {
      // Some were closed by the broker.
      for (const client of clients.splice(0)) await client.close().catch(() => {})
    })

    const portOf = async (): Promise<number> =>
      (await api("GET", "status")).listeners.find(({ name }: { name: string }) => name === "amqp.tcp").port
    const connect = async (query = "", options: object = {}): Promise<ChannelModel> => {
      const port = await portOf()
      const client = await connectTo(`amqp://127.0.0.1:${port}${query}`, options)
      client.on("error", () => {})
      clients.push(client)
      return client
    }
    const tuned = ({ connection }: ChannelModel) => connection as unknown as Tuned

    /** A queue, and a channel that publishes to it. */
    const publisher = async (client: ChannelModel) => {
      const channel = await client.createConfirmChannel()
      const { queue } = await channel.assertQueue(unique())
      const publish = async (bytes: number) => {
        channel.sendToQueue(queue, Buffer.alloc(bytes), { persistent: true })
        await channel.waitForConfirms()
      }
      return { channel, queue, publish }
    }

    /** What the broker says as it closes the channel or the connection. */
    const refusal = (client: ChannelModel, channel: Channel): Promise<string> =>
      new Promise((resolve) => {
        for (const closed of [client, channel]) closed.on("error", (error: Error) => resolve(error.message))
      })

    shows("amqp.queues.nackCountsAsFailure", "the next basic.nack counts towards the delivery limit, or does not", async () => {
      const channel = await (await connect()).createConfirmChannel()
      const { queue } = await channel.assertQueue(unique(), { arguments: { "x-queue-type": "quorum", "x-delivery-limit": 1 } })
      channel.sendToQueue(queue, Buffer.from("poison"))
      await channel.waitForConfirms()
      const nackAll = async (countMax: number) => {
        for (let count = 0; count < countMax; count++) {
          const got = await channel.get(queue)
          if (got === false) return count
          channel.nack(got)
        }
        return countMax
      }
      await set("amqp.queues.nackCountsAsFailure", false)
      expect(await nackAll(5)).toBe(5)
      await set("amqp.queues.nackCountsAsFailure", true)
      expect(await nackAll(5)).toBe(2)
    })

    shows("amqp.consumerTimeoutMs", "connected consumers time out, unless their queue has a longer timeout", async () => {
      const channel = await (await connect()).createConfirmChannel()
      const cancelled: Array<string> = []
      const consume = async (name: string, given: object) => {
        const { queue } = await channel.assertQueue(unique(), { arguments: given })
        await channel.consume(queue, (message) => message === null && cancelled.push(name))
        return queue
      }
      const queues = [
        await consume("patient", { "x-consumer-timeout": 3_600_000 }),
        await consume("classic", {}),
        await consume("quorum", { "x-queue-type": "quorum" })
      ]
      await set("amqp.consumerTimeoutMs", 50)
      for (const queue of queues) channel.sendToQueue(queue, Buffer.from("job"))
      await until(() => cancelled.length >= 2, "the consumers are cancelled")
      await unset("amqp.consumerTimeoutMs")
      expect(cancelled.toSorted()).toEqual(["classic", "quorum"])
    })

    shows(["amqp.product", "amqp.version"], "the next client is told", async () => {
      const told = async () => {
        const { product, version } = (await connect()).connection.serverProperties
        return [product, version]
      }
      expect(await told()).toEqual(["RabbitMQ", "4.2.5"])
      await set("amqp.product", "Another")
      await set("amqp.version", "4.1.0")
      expect(await told()).toEqual(["Another", "4.1.0"])
    })

    shows("amqp.version10", "the next client of AMQP 1.0 is told", async () => {
      await set("amqp.version10", "4.0.0")
      await obey(await portOf(), async ({ wire }) => expect(wire.opened.properties.version).toBe("4.0.0"))
    })

    shows("amqp.anonymous", "the mechanism is offered or not", async () => {
      await expect(connect("", anonymous)).rejects.toThrow("ANONYMOUS")
      await set("amqp.anonymous", true)
      await (await connect("", anonymous)).createChannel()
      await unset("amqp.anonymous")
      await expect(connect("", anonymous)).rejects.toThrow("ANONYMOUS")
    })

    shows(["amqp.channelMax", "amqp.frameMax", "amqp.heartbeatSeconds"], "the next client keeps to it", async () => {
      const before = await connect()
      await set("amqp.channelMax", 1)
      await set("amqp.frameMax", 4096)
      await set("amqp.heartbeatSeconds", 7)
      // This client takes no larger frame.
      const client = await connect("?maxFrameSize=4096")
      expect(tuned(client)).toMatchObject({ channelMax: 1, frameMax: 4096, heartbeat: 7 })
      const { channel, publish, queue } = await publisher(client)
      await publish(10_000)
      expect(await channel.get(queue)).toMatchObject({ content: Buffer.alloc(10_000) })
      await expect(client.createChannel()).rejects.toThrow("No channels left")
      expect(tuned(before)).toMatchObject({ channelMax: 2047, frameMax: 131_072, heartbeat: 60 })
      for (let count = 0; count < 2; count++) await before.createChannel()
    })

    shows("amqp.maxMessageBytes", "a larger message is refused", async () => {
      const client = await connect()
      const { channel, publish, queue } = await publisher(client)
      // The largest that any setting allows can be stored.
      await publish(15 * 1024 * 1024)
      await set("amqp.maxMessageBytes", 1024)
      const refused = refusal(client, channel)
      channel.sendToQueue(queue, Buffer.alloc(2000))
      expect(await refused).toContain("larger than configured max size 1024")
      await unset("amqp.maxMessageBytes")
      await (await publisher(client)).publish(2000)
    })

    shows("limits.connectionsPerSecond", "a burst is turned away here too", async () => {
      const burst = () => Promise.allSettled(Array.from({ length: 10 }, () => connect()))
      const isTurnedAway = async () => (await burst()).some(({ status }) => status === "rejected")
      await set("limits.connectionsPerSecond", 1)
      expect(await isTurnedAway()).toBe(true)
      await unset("limits.connectionsPerSecond")
      expect(await isTurnedAway()).toBe(false)
    })

    it("while memory is short publishers are told to wait, and their messages come when it is not", async () => {
      const client = await connect()
      const told: Array<string> = []
      client.on("blocked", (reason: string) => told.push(reason))
      client.on("unblocked", () => told.push("unblocked"))
      const { channel, publish, queue } = await publisher(client)
      await publish(1)
      const idle = await connect()
      idle.on("blocked", () => told.push("told to who only consumes"))
      // The broker is in this process.
      const releaseMemory = fillMemory()
      await set("alarms.memoryPercent", 1)
      const isRaised = async () => JSON.stringify((await api("GET", "alarms")).active).includes("memory-high")
      await until(isRaised, "the alarm is raised", 25_000)
      // Who has only published before goes on.
      await channel.checkQueue(queue)
      expect(told).toEqual([])
      const published = publish(2)
      await until(() => told.length > 0, "the publisher is blocked")
      const reader = await idle.createChannel()
      expect(await reader.get(queue, { noAck: true })).toMatchObject({ content: Buffer.alloc(1) })
      expect(await reader.get(queue)).toBe(false)
      // AMQP 1.0 withholds credit.
      const wire = await Wire.open(await portOf())
      const [patient, eager] = [await wire.attach(false, {}), await wire.attach(false, {})]
      wire.transfer(eager.handle, { body: "x" })
      expect(await wire.ending(eager.handle)).toBe("detach amqp:link:transfer-limit-exceeded")
      await unset("alarms.memoryPercent")
      releaseMemory()
      expect((await wire.of("flow", patient.handle)).fields.link_credit).toBe(1024)
      await wire.close()
      await published
      expect(told).toEqual(["low on memory", "unblocked"])
      expect(await channel.get(queue)).toMatchObject({ content: Buffer.alloc(2) })
    })

    shows("amqp.transactionBytesMax", "a transaction holds less", async () => {
      const client = await connect()
      const channel = await client.createChannel()
      const { queue } = await channel.assertQueue(unique())
      await beginTransaction(channel)
      channel.sendToQueue(queue, Buffer.alloc(2000))
      await channel.checkQueue(queue)
      await set("amqp.transactionBytesMax", 1024)
      const refused = refusal(client, channel)
      channel.sendToQueue(queue, Buffer.alloc(1))
      expect(await refused).toContain("a transaction may hold 1024 bytes")
    })

    shows("amqp.consumersPerConnectionMax", "a further consumer is refused", async () => {
      const channel = (await (await connect()).createChannel()).on("error", () => {})
      const { queue } = await channel.assertQueue("", { exclusive: true })
      const consume = () => channel.consume(queue, () => {})
      await set("amqp.consumersPerConnectionMax", 2)
      await consume()
      await consume()
      await expect(consume()).rejects.toThrow("2 consumers on a connection is reached: see amqp.consumersPerConnectionMax")
    })

    shows("amqp.streamConsumersPerConnectionMax", "a further consumer of a stream is refused in both versions", async () => {
      const channel = (await (await connect()).createChannel()).on("error", () => {})
      const { queue } = await channel.assertQueue(unique(), { arguments: { "x-queue-type": "stream" } })
      await set("amqp.streamConsumersPerConnectionMax", 1)
      await channel.prefetch(1)
      await channel.consume(queue, () => {})
      await expect(channel.consume(queue, () => {})).rejects.toThrow("see amqp.streamConsumersPerConnectionMax")
      const wire = await Wire.open(await portOf())
      await wire.receiver(`/queues/${queue}`)
      await expect(wire.receiver(`/queues/${queue}`)).rejects.toThrow("see amqp.streamConsumersPerConnectionMax")
      await wire.close()
    })

    shows("amqp.transactionsPerConnectionMax", "a further transaction is refused", async () => {
      await set("amqp.transactionsPerConnectionMax", 1)
      const wire = await Wire.open(await portOf())
      const { declare, handle } = await coordinator(wire)
      await declare()
      const { state } = await wire.disposition(wire.transfer(handle, request(composite(0x31))))
      expect(JSON.stringify(state)).toContain("1 transactions on a connection is reached: see amqp.transactionsPerConnectionMax")
      await wire.close()
    })

    shows("amqp.unacknowledgedMax", "further messages wait in their queue in both versions", async () => {
      await set("log.level", "info")
      await set("amqp.unacknowledgedMax", 2)
      const channel = await (await connect()).createConfirmChannel()
      const { queue } = await channel.assertQueue(unique())
      for (let count = 0; count < 7; count++) channel.sendToQueue(queue, Buffer.alloc(1))
      await channel.waitForConfirms()
      const leaves = (count: number) =>
        until(async () => (await channel.checkQueue(queue)).messageCount === count, `${count} wait`)
      await channel.consume(queue, () => {})
      await leaves(5)
      await logs("see amqp.unacknowledgedMax")
      channel.ackAll()
      await leaves(3)
      const wire = await Wire.open(await portOf())
      const { id } = await wire.take(await wire.receiver(`/queues/${queue}`))
      await leaves(1)
      wire.settle(id)
      await leaves(0)
      await wire.close()
    })

    shows("amqp.waitingRepliesMax", "a further reply is dropped while its link has no credit", async () => {
      await set("log.level", "info")
      await set("amqp.waitingRepliesMax", 1)
      const wire = await Wire.open(await portOf())
      const source = { dynamic: true, expiry_policy: "link-detach", capabilities: ["rabbitmq:volatile-queue"] }
      const { answer, handle } = await wire.attach(true, source, { snd_settle_mode: 1 })
      const sender = await wire.sender(answer.terminus.address)
      for (const text of ["kept", "dropped"]) await wire.publish(sender, text)
      await logs("see amqp.waitingRepliesMax")
      expect(await wire.drain(handle)).toMatchObject([{ text: "kept" }])
      await wire.close()
    })

    shows("amqp.transientQueuesMax", "a further transient queue is refused, and durable ones do not count", async () => {
      const client = await connect()
      const channel = (await client.createChannel()).on("error", () => {})
      await channel.assertQueue("", { exclusive: true })
      await set("amqp.transientQueuesMax", 1)
      await channel.assertQueue(unique())
      await expect(channel.assertQueue("", { exclusive: true })).rejects.toThrow(
        "the limit of 1 transient queues in a vhost is reached: see amqp.transientQueuesMax"
      )
    })

    shows("amqp.argumentBytesMax", "a queue with long arguments is refused", async () => {
      const channel = (await (await connect()).createChannel()).on("error", () => {})
      const options = { exclusive: true, arguments: { note: "a".repeat(2000) } }
      await channel.assertQueue("", options)
      await set("amqp.argumentBytesMax", 1024)
      await expect(channel.assertQueue("", options)).rejects.toThrow(
        "the limit of 1024 bytes of arguments in a vhost is reached: see amqp.argumentBytesMax"
      )
    })

    shows("amqp.queues.durability", "the next message waits for a sync, or for none", async () => {
      const { publish } = await publisher(await connect())
      const syncsOfOne = async () => {
        const before = await metric("effectmq_wal_sync_seconds_count")
        await publish(1)
        return (await metric("effectmq_wal_sync_seconds_count")) - before
      }
      // What may wait for a sync waits long: each that is seen is one that a message needs.
      await set("storage.wal.syncIntervalMs", 60_000)
      await until(async () => (await syncsOfOne()) > 0, "the message is synced")
      await set("amqp.queues.durability", "os")
      await until(async () => (await syncsOfOne()) === 0, "nothing is synced")
      await set("amqp.queues.durability", "fsync")
      await until(async () => (await syncsOfOne()) > 0, "the message is synced again")
    })
  })
}
