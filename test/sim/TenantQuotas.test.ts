/** The quotas and the usage of tenants in the whole server, on simulated time. */
import * as ServerSettings from "@effectmq/admin/ServerSettings"
import { ClusterUsage } from "@effectmq/admin/usage/ClusterUsage"
import { BrokerPublisher, type PublishFailure } from "@effectmq/messaging/publisher/BrokerPublisher"
import { Controller, stamp } from "@effectmq/metadata/Controller"
import * as Definitions from "@effectmq/metadata/Definitions"
import { Metadata } from "@effectmq/metadata/Metadata"
import { resolve } from "@effectmq/schemas/config/Settings"
import type { TenantQuota } from "@effectmq/schemas/metadata/Tenant"
import { savedUsage } from "@effectmq/schemas/metadata/TenantUsage"
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import { Machine } from "@effectmq/server/Machine"
import * as Server from "@effectmq/server/Server"
import type { Composition } from "@effectmq/testing/SimulatedMachine"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Result from "effect/Result"
import { expect, it } from "vitest"
import { AmqpConnection } from "../../packages/testing/src/clients/AmqpConnection.js"
import { KafkaConnection } from "../../packages/testing/src/clients/KafkaConnection.js"
import { MqttConnection, packetTypes } from "../../packages/testing/src/clients/MqttConnection.js"
import { command, unsettledGroups } from "../../packages/testing/src/cluster/operator.js"
import { type Client, Run } from "../../packages/testing/src/cluster/Run.js"
import { ClientSocket } from "../../packages/testing/src/network/ClientSocket.js"

const server: Composition = (machine, { address, founders, nodeId }) => {
  const flags = [`node.id=${nodeId}`, `node.host=host-${nodeId}`, "data.dir=/simulated", "kafka.tenant=shop"]
  if (founders.length > 1)
    flags.push(`cluster.nodes=${founders.map((one) => `${one.nodeId}@${one.address}`)}`, `cluster.rpc.advertised=${address}`)
  return Layer.provide(Server.node(ServerSettings.make(Result.getOrThrow(resolve({ flags })))), Layer.succeed(Machine, machine))
}

const range = (count: number) => Array.from({ length: count }, (_, at) => at)
const partition = { topic: "orders", index: 0 }
const quotaExceeded = 0x97

const batchOf = (...values: ReadonlyArray<string>) => {
  const builder = new RecordBatchBuilder()
  for (const value of values) builder.append(Date.now(), "k", Buffer.from(value))
  return builder.finish()
}

/** A cluster with the tenant `shop`. */
class Shop {
  readonly run: Run
  private clientCount = 0

  constructor(nodeCount: number) {
    this.run = new Run(
      server,
      { seed: 1, nodes: range(nodeCount).map(() => ["meta", "journal", "broker"] as const), faults: [] },
      []
    )
  }

  simulate(quota: TenantQuota, test: () => Promise<void>): Promise<void> {
    return this.run.world.run(async () => {
      await this.settled()
      await this.submit("CreateTenant", quota)
      await test()
    })
  }

  settled(): Promise<void> {
    return this.run.until("the groups are replicated", () => unsettledGroups(this.run))
  }

  sleep(ms: number): Promise<void> {
    return this.run.world.sleep(ms)
  }

  async submit(_tag: "CreateTenant" | "ConfigureTenant" | "DeleteTenant", quota: TenantQuota = {}): Promise<void> {
    const submit = Effect.gen(function* () {
      yield* (yield* Controller).submit({ _tag, ...(yield* stamp), tenant: "shop", quota })
    })
    while (!(await command(this.run, submit))) await this.sleep(100)
    for (const node of this.run.nodes) await node.run(Effect.flatMap(Metadata, ({ sync }) => sync))
  }

  service<I, S>(tag: Context.Key<I, S>, index = 0): S {
    return Context.getUnsafe(this.run.nodes[index].services as Context.Context<never>, tag)
  }

  usage(index = 0) {
    const tenant = this.service(Metadata, index).image().tenantsById.get("shop")
    return tenant && this.service(ClusterUsage, index).of(tenant)
  }

  until(what: string, holds: () => boolean): Promise<void> {
    return this.run.until(what, () => (holds() ? [] : [JSON.stringify(this.usage())]))
  }

  client(index: number): Client {
    const { network, nodes, world } = this.run
    const connect: Client["connect"] = (port, frameSize, nodeId = (index % nodes.length) + 1) =>
      new ClientSocket(world.root, network, nodes[nodeId - 1], port, frameSize)
    return { name: "client", successes: 0, connect, succeeded: () => {} }
  }

  mqtt(index = 0, more: Partial<Parameters<typeof MqttConnection.open>[2]> = {}): Promise<MqttConnection> {
    const options = { isClean: true, isKept: false, username: "shop:ann", ...more }
    return MqttConnection.open(this.client(index), `client-${this.clientCount++}`, options)
  }

  async amqp(index = 0): Promise<AmqpConnection> {
    const connection = await AmqpConnection.open(this.client(index), "shop")
    await connection.selectConfirms()
    return connection
  }

  /** A connection to the leader of a new topic. */
  async kafka(): Promise<KafkaConnection> {
    const first = new KafkaConnection(this.client(0))
    await first.createTopic(partition.topic, 1, -1)
    await this.sleep(1000)
    return new KafkaConnection(this.client(0), (await first.leaderOf(partition)).nodeId)
  }

  /** As a rule or the HTTP API publishes. */
  async publishInside(payload: string, index = 0): Promise<PublishFailure | undefined> {
    const content = { payload: Buffer.from(payload), headers: [], isDurable: true }
    const publisher = this.service(BrokerPublisher, index)
    const publishing = Effect.callback<PublishFailure | undefined>((resume) =>
      publisher.publish({ tenant: "shop", clientId: "$rule/r" }, { to: "mqtt", topic: "t" }, content, (failure) =>
        resume(Effect.succeed(failure))
      )
    )
    return Effect.runSync(await this.run.nodes[index].run(publishing))
  }
}

const codeOf = async (client: MqttConnection, topic: string, payload: string, options = {}): Promise<number> => {
  client.publish(1, topic, payload, options)
  return (await client.next()).code
}

it("admits exactly the quota of connections when all nodes and two protocols are asked at once", () => {
  const shop = new Shop(3)
  return shop.simulate({ connectionsMax: 10 }, async () => {
    const tried = await Promise.allSettled(range(60).map((at) => (at % 4 === 0 ? shop.amqp(at) : shop.mqtt(at))))
    const admitted = tried.flatMap((one) => (one.status === "fulfilled" ? [one.value] : []))
    expect(admitted).toHaveLength(10)
    await shop.until("all nodes agree", () => range(3).every((at) => shop.usage(at)?.refusedConnections === 50))
    expect(shop.usage(1)).toMatchObject({ connections: 10, limits: { connectionsMax: 10 } })

    admitted.find((one) => one instanceof MqttConnection)?.close()
    await shop.mqtt(2)
    await expect(shop.mqtt(1)).rejects.toThrow(`CONNACK ${quotaExceeded}`)
  })
}, 120_000)

// One of the three nodes grants the tenant's connections.
it.each([0, 1, 2])(
  "admits clients up to the quota while node %i is cut off, and is exact again afterwards",
  (lost) => {
    const shop = new Shop(3)
    const { network, nodes } = shop.run
    return shop.simulate({ connectionsMax: 4 }, async () => {
      const others = range(3).filter((at) => at !== lost)
      network.partition(
        [nodes[lost].process],
        others.map((at) => nodes[at].process)
      )
      const admitted: Array<MqttConnection> = []
      // The first clients come before the node is fenced, and may have their session on it.
      for (const at of range(16)) {
        await shop.mqtt(others[at % 2]).then(
          (client) => admitted.push(client),
          () => undefined
        )
        await shop.sleep(500)
      }
      expect(admitted).toHaveLength(4)

      network.heal()
      await shop.settled()
      for (const client of admitted) client.close()
      await shop.until("no connection is counted", () => range(3).every((at) => shop.usage(at)?.connections === 0))
      const tried = await Promise.allSettled(range(12).map((at) => shop.mqtt(at)))
      expect(tried.filter(({ status }) => status === "fulfilled")).toHaveLength(4)
    })
  },
  120_000
)

it("holds all nodes and ways of publishing to one rate, and lets them go when it is removed", () => {
  const shop = new Shop(3)
  return shop.simulate({ publishMessagesPerSecondMax: 20 }, async () => {
    const [kafka, amqp] = [await shop.kafka(), await shop.amqp(1)]
    const gateways = await Promise.all(range(3).map((at) => shop.mqtt(at)))
    for (const gateway of gateways) for (const at of range(1000)) gateway.publish(0, "t", `${at}`, { qos: 0 })
    for (const at of range(1000)) amqp.publish("t", `${at}`, "amq.direct")
    const inside = range(1000).reduce((before) => before.then(() => shop.publishInside("x", 2)), shop.publishInside("x", 2))
    const produce = async () => {
      for (const _ of range(100)) {
        kafka.produce(partition, batchOf("a", "b"))
        expect((await kafka.produced()).errorCode).toBe(0)
      }
    }
    const producing = produce()
    await shop.sleep(10_000)
    const { messagesIn = 0, throttledPublishes } = shop.usage() ?? {}
    expect(messagesIn).toBeGreaterThan(180)
    expect(messagesIn).toBeLessThan(260)
    expect(throttledPublishes).toBeGreaterThan(0)

    await shop.submit("ConfigureTenant")
    await Promise.all([inside, producing])
    await shop.until("nothing is lost", () => shop.usage()?.messagesIn === 5201)
  })
}, 120_000)

it("slows wills, and serves a client that only subscribes", () => {
  const shop = new Shop(1)
  return shop.simulate({ publishMessagesPerSecondMax: 2 }, async () => {
    const devices = await Promise.all(range(20).map(() => shop.mqtt(0, { will: { topic: "gone", payload: "x" } })))
    for (const device of devices) device.close()
    await shop.sleep(600)
    const reader = await shop.mqtt()
    reader.subscribe(["gone"], 0)
    expect((await reader.poll(100))?.type).toBe(packetTypes.suback)
    // Two have passed at once, and one after half a second.
    for (const _ of range(17)) expect((await reader.poll(1000))?.payload).toBe("x")
    expect(shop.usage()).toMatchObject({ messagesIn: 20, messagesOut: 17, throttledPublishes: 18 })
  })
}, 120_000)

it("refuses a message that is too large in every way of publishing", () => {
  const shop = new Shop(1)
  return shop.simulate({ messageBytesMax: 100 }, async () => {
    const [mqtt, amqp, kafka] = [await shop.mqtt(), await shop.amqp(), await shop.kafka()]
    const [fits, tooLarge] = ["x".repeat(100), "x".repeat(101)]
    expect([await codeOf(mqtt, "t", tooLarge), await codeOf(mqtt, "t", fits)]).toEqual([quotaExceeded, 0x10])
    await expect(shop.mqtt(0, { will: { topic: "t", payload: tooLarge } })).rejects.toThrow(`CONNACK ${quotaExceeded}`)
    kafka.produce(partition, batchOf(fits, tooLarge))
    kafka.produce(partition, batchOf(fits, fits))
    expect([(await kafka.produced()).errorCode, (await kafka.produced()).errorCode]).toEqual([10, 0])
    amqp.publish("t", fits, "amq.direct")
    expect((await amqp.confirmed()).isAck).toBe(true)
    amqp.publish("t", tooLarge, "amq.direct")
    await expect(amqp.confirmed()).rejects.toThrow()
    expect([(await shop.publishInside(tooLarge))?.code, await shop.publishInside(fits)]).toEqual(["invalid", undefined])
    expect(shop.usage()).toMatchObject({ messagesIn: 5, refusedPublishes: 5 })
  })
}, 120_000)

it("refuses what would be stored beyond the quota on any node, until a topic is deleted", () => {
  const shop = new Shop(3)
  return shop.simulate({ storedBytesMax: 100_000 }, async () => {
    const kafka = await shop.kafka()
    const codes: Array<number> = []
    for (const _ of range(12)) {
      kafka.produce(partition, batchOf("x".repeat(10_000)))
      codes.push((await kafka.produced()).errorCode)
    }
    expect(codes).toEqual([...range(10).map(() => 0), 44, 44])
    await shop.until("all nodes know", () => range(3).every((at) => (shop.usage(at)?.storedBytes ?? 0) >= 100_000))
    expect(shop.usage()?.storedBytes).toBeLessThan(110_000)
    const clients = await Promise.all(range(3).map((at) => shop.mqtt(at)))
    for (const client of clients) {
      expect(await codeOf(client, "kept", "x", { isRetained: true })).toBe(quotaExceeded)
      expect(await codeOf(client, "$delayed/5/later", "x")).toBe(quotaExceeded)
      expect(await codeOf(client, "live", "x")).toBeLessThan(0x80)
    }
    await kafka.deleteTopic(partition.topic)
    await shop.until("the space is free", () => range(3).every((at) => (shop.usage(at)?.storedBytes ?? 0) < 10_000))
    for (const client of clients) expect(await codeOf(client, "kept", "x", { isRetained: true })).toBeLessThan(0x80)
  })
}, 120_000)

it("gives back the bytes of a queue and of a persistent session once their messages are consumed", () => {
  const shop = new Shop(1)
  return shop.simulate({ storedBytesMax: 1_000_000 }, async () => {
    const [amqp, writer, reader] = [await shop.amqp(), await shop.mqtt(), await shop.mqtt(0, { isClean: false, isKept: true })]
    await amqp.declare("jobs", "classic")
    reader.subscribe(["t"], 1)
    await reader.next()
    for (const _ of range(10)) {
      amqp.publish("jobs", "x".repeat(10_000))
      await amqp.confirmed()
      await codeOf(writer, "t", "x".repeat(10_000))
    }
    await shop.until("both are counted", () => (shop.usage()?.storedBytes ?? 0) >= 200_000)
    await amqp.consume("jobs", false)
    for (const at of range(10)) {
      await amqp.poll(1000)
      amqp.acknowledge(at + 1)
      reader.acknowledge(packetTypes.puback, (await reader.next()).id)
    }
    await shop.until("the space is free", () => (shop.usage()?.storedBytes ?? 0) < 10_000)
    expect(shop.usage()).toMatchObject({ messagesOut: 20, bytesOut: 200_000 })
  })
}, 120_000)

it.each([1, 3])(
  "keeps the totals of %i nodes through stops and crashes, and not for a successor",
  (nodeCount) => {
    const shop = new Shop(nodeCount)
    const { nodes } = shop.run
    const publishEverywhere = async () => {
      for (const at of nodes.keys()) await codeOf(await shop.mqtt(at), "t", "12345")
    }
    const expectTotals = async (rounds: number) => {
      for (const node of nodes) node.start()
      await shop.settled()
      for (const at of nodes.keys())
        expect(shop.usage(at)).toMatchObject({ messagesIn: rounds * nodeCount, bytesIn: 5 * rounds * nodeCount, connections: 0 })
    }
    return shop.simulate({}, async () => {
      await publishEverywhere()
      await Promise.all(nodes.map((node) => node.stop()))
      await expectTotals(1)

      await publishEverywhere()
      for (const node of nodes) await node.stop()
      await expectTotals(2)

      await publishEverywhere()
      await shop.sleep(6500)
      for (const node of nodes) node.kill("lost")
      await expectTotals(3)

      await shop.submit("DeleteTenant")
      await shop.submit("CreateTenant")
      expect(shop.usage()).toMatchObject({ messagesIn: 0 })
      await shop.until("the totals are removed", () => Definitions.list(shop.service(Metadata).image(), savedUsage).length === 0)
    })
  },
  120_000
)
