/**
 * Apache's gRPC client holds messages while the shard groups of its consumer groups move as planned.
 */
import { expect, it, onTestFinished } from "vitest"
import { ClusterProcesses } from "../../support/ClusterProcesses.js"
import { until } from "../../support/Until.js"
import { bodiesOf, grpcClients, receive } from "./GrpcClients.js"

it("a received message stays invisible through planned moves, and its receipt stays valid", { timeout: 240_000 }, async () => {
  const timeouts = { "cluster.nodeTimeoutSeconds": 10, "cluster.electionTimeoutMs": 2000 }
  const settings = { ...timeouts, "rocketmq.enabled": true, "rocketmq.tcp.port": 0 }
  const cluster = await ClusterProcesses.start({ nodes: 3, settings, hasAllProtocols: true })
  onTestFinished(() => cluster.remove())
  const { listeners } = (await cluster.call(1, "GET", "status")).body as { listeners: Array<{ name: string; port: number }> }
  const grpc = grpcClients(() => listeners.find(({ name }) => name === "rocketmq.tcp")?.port ?? 0)
  onTestFinished(async () => void (await grpc.stop()))
  const producer = await grpc.producer("jobs")
  const send = (text: string) => producer.send({ topic: "jobs", body: Buffer.from(text) })
  const worker = await grpc.simple("workers", "jobs")
  await send("long")
  const [job] = await receive(worker, 1, 600_000)

  // One of the nodes has the group's coordinator.
  for (const nodeId of cluster.nodeIds) {
    expect(await cluster.call(1, "POST", "cluster/drain", { nodeId })).toMatchObject({ status: 200 })
    const isDrained = async () => {
      const groups = (await cluster.call(1, "GET", "cluster/groups")).body as Array<{ owner?: number }>
      return groups.every(({ owner = nodeId }) => owner !== nodeId)
    }
    await until(isDrained, `node ${nodeId} owns no groups`, 60_000)
    expect(await cluster.call(1, "POST", "cluster/drain", { nodeId, cancel: true })).toMatchObject({ status: 200 })
  }
  const isServed = async () => (await cluster.call(1, "GET", "rocketmq-groups/workers")).status === 200
  await until(isServed, "the group has a coordinator")

  // A message that had become visible again would come first.
  await send("short")
  const next = await receive(worker, 1)
  expect(bodiesOf(next)).toEqual(["short"])
  for (const message of [job, ...next]) await worker.ack(message as never)
  expect((await cluster.call(1, "GET", "rocketmq-groups/workers")).body).toMatchObject({ lag: 0 })
})
