/**
 * Automatic balancing in a simulated cluster, with MQTT.js and kafkajs as its clients.
 */
import { setTimeout as sleep } from "node:timers/promises"
import * as Presets from "@effectmq/server/Presets"
import type { Application } from "@effectmq/testing/Application"
import { simulateCluster } from "@effectmq/testing/ClusterSimulation"
import { Kafka, logLevel, Partitioners } from "kafkajs"
import mqtt from "mqtt"
import { expect, it } from "vitest"

const settings = { "cluster.groupsPerNode": 2, "cluster.balance.auto": true, "cluster.balance.intervalSeconds": 1 }
const roles = ["meta", "journal", "broker"] as const

const simulate = (application: Application) =>
  simulateCluster(
    Presets.simulated({ settings }),
    { seed: 1, nodes: [roles, roles, roles], faults: [], processFaults: [] },
    { application }
  )

it("separates the two busy groups of one node by a single move, and keeps their records", async () => {
  const { trace, violations } = await simulate(({ kafkaBrokers }) => {
    const topic = "orders"
    let outcome: { readonly leaders: number; readonly stored: ReadonlyArray<number>; readonly sent: number } | undefined
    const produce = async () => {
      const kafka = new Kafka({ brokers: kafkaBrokers, logLevel: logLevel.NOTHING })
      const [admin, producer] = [kafka.admin(), kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner })]
      await admin.createTopics({ topics: [{ topic, numPartitions: 6 }] })
      const partitions = async () => (await admin.fetchTopicMetadata({ topics: [topic] })).topics[0].partitions
      const busy = (await partitions()).flatMap(({ leader, partitionId }) => (leader === 1 ? [partitionId] : []))
      await producer.connect()
      const sent = 30
      for (let round = 0; round < sent; round++) {
        await producer.send({ topic, messages: busy.map((partition) => ({ partition, value: Buffer.alloc(100_000) })) })
        await sleep(500)
      }
      const leaders = (await partitions()).flatMap(({ leader, partitionId }) => (busy.includes(partitionId) ? [leader] : []))
      const offsets = await admin.fetchTopicOffsets(topic)
      const stored = offsets.flatMap(({ high, partition }) => (busy.includes(partition) ? [Number(high)] : []))
      outcome = { leaders: new Set(leaders).size, stored, sent }
      await Promise.all([admin.disconnect(), producer.disconnect()])
    }
    return {
      workload: { produce },
      goals: {
        "the busy partitions have two leaders": () => outcome?.leaders === 2,
        "all records are stored": () => outcome?.stored.every((count) => count >= (outcome?.sent ?? 0)) === true
      }
    }
  })
  expect(violations).toEqual([])
  expect(trace.filter((line) => line.includes("moving a shard group to balance the traffic"))).toHaveLength(1)
})

it("refers clients without a persistent session to the nodes that have no connections", async () => {
  const redirected: Array<string> = []
  const { violations } = await simulate(() => {
    const serversByClient = new Map<string, string>()
    const connect = async (clientId: string, server: string, sessionExpiryInterval: number) => {
      const options = { clientId, protocolVersion: 5, reconnectPeriod: 0, properties: { sessionExpiryInterval } } as const
      const client = await mqtt.connectAsync(`mqtt://${server}`, options)
      serversByClient.set(clientId, server)
      client.on("disconnect", ({ properties, reasonCode }) => {
        redirected.push(`${clientId} ${reasonCode}`)
        client.end(true)
        void connect(clientId, String(properties?.serverReference), sessionExpiryInterval)
      })
    }
    const devices = async () => {
      for (let index = 0; index < 10; index++) await connect(`persistent-${index}`, "node-1:1883", 3600)
      for (let index = 0; index < 65; index++) await connect(`clean-${index}`, "node-1:1883", 0)
    }
    const connectionsOf = (server: string) => [...serversByClient.values()].filter((one) => one === server).length
    return {
      processes: { devices },
      goals: { "the other nodes have clients": () => connectionsOf("node-2:1883") >= 15 && connectionsOf("node-3:1883") >= 15 }
    }
  })
  expect(violations).toEqual([])
  expect(redirected.filter((text) => !/^clean-\d+ 156$/.test(text))).toEqual([])
  expect(new Set(redirected).size).toBe(redirected.length)
  expect(redirected.length).toBeLessThanOrEqual(50)
})
