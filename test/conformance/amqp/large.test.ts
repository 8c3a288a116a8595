/**
 * A message of the largest size that can be allowed, on a cluster with three replicas: many times what one batch of a journal holds.
 */
import { randomBytes } from "node:crypto"
import { connect } from "amqplib"
import { expect, it, onTestFinished } from "vitest"
import { ClusterProcesses } from "../../support/ClusterProcesses.js"
import { until } from "../../support/Until.js"

const sizeBytes = 128 * 1024 * 1024

it("is confirmed through any node, and outlives the node of its queue", async () => {
  const cluster = await ClusterProcesses.start({
    nodes: 3,
    hasAllProtocols: true,
    // Copying the message blocks a node, on a busy machine for longer than the default timeout. A fenced node closes its connections.
    settings: { "amqp.maxMessageBytes": sizeBytes, "cluster.nodeTimeoutSeconds": 10, "cluster.electionTimeoutMs": 2000 }
  })
  onTestFinished(() => cluster.remove())
  const channelAt = async (nodeId: number) => {
    const connection = await connect(`amqp://127.0.0.1:${cluster.node(nodeId).amqpPort}`)
    return (await connection.on("error", () => {}).createConfirmChannel()).on("error", () => {})
  }
  const serves = (nodeId: number) =>
    channelAt(nodeId)
      .then((channel) => channel.assertQueue("large", { arguments: { "x-queue-type": "quorum" } }))
      .then(Boolean, () => false)
  await until(() => serves(1), "the queue is declared", 60_000)
  const probe = await channelAt(1)
  probe.publish("amq.direct", "", Buffer.from("x"))
  await probe.waitForConfirms()
  const metrics = await Promise.all(
    cluster.nodeIds.map(async (id) => (await fetch(`${cluster.node(id).adminUrl}/metrics`)).text())
  )
  const home = cluster.nodeIds[metrics.findIndex((text) => /^effectmq_amqp_\w*published_total\S* 1$/m.test(text))]
  const other = cluster.nodeIds.find((nodeId) => nodeId !== home) as number
  const body = randomBytes(sizeBytes)
  const publisher = await channelAt(other)
  publisher.sendToQueue("large", body)
  await publisher.waitForConfirms()
  await cluster.node(home).kill9()
  await until(() => serves(other), "another node has the queue", 90_000)
  const consumer = await channelAt(other)
  const content = await new Promise<Buffer | undefined>((resolve) => consumer.consume("large", (one) => resolve(one?.content)))
  expect(content?.equals(body)).toBe(true)
}, 240_000)
