/**
 * The rules of AMQP 0.9.1 and 1.0 with each connection on another node, and on a node with three processes.
 */
import { once } from "node:events"
import { type AddressInfo, connect, createServer } from "node:net"
import { afterAll, beforeAll, describe, it } from "vitest"
import { BrokerProcess, freePort } from "../../support/BrokerProcess.js"
import { ClusterProcesses } from "../../support/ClusterProcesses.js"
import { isFull } from "../../support/Full.js"
import * as amqp10 from "../amqp10/Rules.js"
import { transactionRules } from "../amqp10/TransactionRules.js"
import { exchangeRules } from "./ExchangeRules.js"
import { queueRules } from "./QueueRules.js"
import { obey, rules } from "./Rules.js"

interface Shape {
  readonly port: number
  stop(): Promise<unknown>
}

const settings = { "cluster.nodeTimeoutSeconds": 20, "amqp.maxMessageBytes": 400_000, "amqp.transactionBytesMax": 200_000 }

/** A load balancer gives each connection to the next node. */
const threeNodes = async (): Promise<Shape> => {
  const cluster = await ClusterProcesses.start({ nodes: 3, hasAllProtocols: true, settings })
  let turn = 0
  const balancer = createServer({ noDelay: true }, (client) => {
    const node = connect({ port: cluster.node((turn++ % 3) + 1).amqpPort, host: "127.0.0.1", noDelay: true })
    client.on("error", () => node.destroy()).pipe(node)
    node.on("error", () => client.destroy()).pipe(client)
  })
  await once(balancer.listen(0, "127.0.0.1"), "listening")
  return { port: (balancer.address() as AddressInfo).port, stop: () => cluster.remove().then(() => balancer.close()) }
}

const threeProcesses = async (): Promise<Shape> => {
  const broker = await BrokerProcess.start({
    hasAllProtocols: true,
    settings: { ...settings, "cluster.rpc.port": await freePort() },
    startArguments: ["--processes", "3"]
  })
  return { port: broker.amqpPort, stop: () => broker.remove() }
}

describe.runIf(isFull).each([
  ["three nodes", threeNodes],
  ["three processes", threeProcesses]
])("AMQP on %s", (_, start) => {
  let shape: Shape
  beforeAll(async () => {
    shape = await start()
  }, 180_000)
  afterAll(() => shape?.stop(), 120_000)

  it.each(Object.entries({ ...rules, ...exchangeRules, ...queueRules }))("0.9.1: %s", (_, rule) =>
    obey(`amqp://guest:guest@127.0.0.1:${shape.port}`, rule)
  )

  it.each(Object.entries({ ...amqp10.rules, ...transactionRules }))("1.0: %s", (_, rule) => amqp10.obey(shape.port, rule))
})
