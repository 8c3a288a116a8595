/**
 * The ways in which copies of backlogs make a node hold memory. The other broker has no limit.
 */
import { connect } from "amqplib"
import { Kafka, logLevel, Partitioners } from "kafkajs"
import { BrokerProcess } from "../../support/BrokerProcess.js"
import { confirmed, drain } from "./amqpCauses.js"
import type { Cause } from "./Cause.js"
import { hasMoreThan, produceFlood } from "./kafkaCauses.js"
import type { World } from "./World.js"

const host = "127.0.0.1"

const otherBroker = async (world: World): Promise<BrokerProcess> => {
  const settings = { "kafka.tcp.host": host, "amqp.tcp.host": host }
  const broker = await BrokerProcess.prepare({ settings, hasAllProtocols: true })
  world.onStop(() => broker.remove())
  await broker.start()
  return broker
}

/** A mirror and a Kafka connector copy the same topic. */
export const copiedTopics: Cause = async (world) => {
  const [address, topic, copy] = [`${host}:${(await otherBroker(world)).kafkaPort}`, world.newName(), world.newName()]
  const kafka = new Kafka({ brokers: [address], logLevel: logLevel.NOTHING })
  const producer = kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner })
  await producer.connect()
  await producer.send({ topic, messages: [{ value: "first", partition: 0 }] })
  const count = await produceFlood(world, (messages) => producer.send({ topic, messages }), 1 / 2)
  await producer.disconnect()
  await world.admin("PUT", `mirrors/${topic}`, { brokers: [address], topics: [topic] })
  await world.admin("PUT", `connectors/${copy}`, {
    type: "kafka",
    url: `kafka://${address}`,
    remoteTopic: topic,
    intoTopic: copy
  })
  return async () => {
    for (const one of [topic, copy]) await hasMoreThan(world, one, count)
    for (const path of [`connectors/${copy}`, `mirrors/${topic}`, `topics/${copy}`]) await world.admin("DELETE", path)
  }
}

/** One shovel fetches a backlog from the other broker. Another shovel then moves it to a second queue. */
export const shovelledQueues: Cause = async (world) => {
  const url = `amqp://${host}:${(await otherBroker(world)).amqpPort}`
  const [from, between, to] = [world.newName(), world.newName(), world.newName()]
  const remote = await connect(url, { noDelay: true })
  const [source, local] = [await remote.createConfirmChannel(), await world.amqp()]
  await source.assertQueue(from)
  const acknowledged = await world.flood((body) => confirmed(source, from, body, true), 1 / 4)
  await remote.close()
  for (const queue of [between, to]) await local.assertQueue(queue)
  await world.admin("PUT", `connectors/${between}`, { type: "shovel", from: { url, queue: from }, to: { queue: between } })
  const hasArrived = async () => (await local.checkQueue(between)).messageCount >= acknowledged.length
  await world.until(hasArrived, "the first shovel has fetched the backlog")
  await world.admin("PUT", `connectors/${to}`, { type: "shovel", from: { queue: between }, to: { queue: to } })
  return async () => {
    await drain(world, [to], acknowledged)
    for (const name of [between, to]) await world.admin("DELETE", `connectors/${name}`)
  }
}
