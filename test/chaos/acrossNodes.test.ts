/**
 * Messages and events whose way leads over several nodes.
 */
import { connectAsync } from "mqtt"
import { afterAll, beforeAll, expect, it, onTestFinished } from "vitest"
import { mqttRouting } from "../conformance/amqp/MqttRouting.js"
import { ClusterProcesses } from "../support/ClusterProcesses.js"
import { until } from "../support/Until.js"

let cluster: ClusterProcesses
beforeAll(async () => {
  cluster = await ClusterProcesses.start({ nodes: 3, hasAllProtocols: true })
})
afterAll(() => cluster?.remove())

const mqttUrlOf = (nodeId: number) => `mqtt://127.0.0.1:${cluster.node(nodeId).port}`

const mqttAt = async (nodeId: number, clientId: string) => {
  const client = await connectAsync(mqttUrlOf(nodeId), { protocolVersion: 5, reconnectPeriod: 0, clientId })
  onTestFinished(() => client.endAsync(true))
  return client.on("error", () => {})
}

// At least one of the two MQTT nodes is not the home of the virtual host.
it.each(Object.entries(mqttRouting))("%s", async (_, check) => {
  const amqpUrl = `amqp://guest:guest@127.0.0.1:${cluster.node(1).amqpPort}`
  for (const nodeId of [2, 3]) await check({ amqpUrl, mqttUrl: mqttUrlOf(nodeId) })
})

it("a rule gets the events of a client in order, and hears of the clients of a lost node", async () => {
  const sql = 'SELECT event, reason FROM "$events/client/connected", "$events/client/disconnected"'
  const added = await cluster
    .node(1)
    .command("rule", "add", "presence", sql, "--mqtt", "presence/${clientid}", "--retain", "--qos", "1")
  expect(added.code, added.stderr).toBe(0)
  const eventsById = new Map<string, Array<string>>()
  const reader = (await mqttAt(1, "reader")).on("message", (topic, payload) => {
    const { event, reason } = JSON.parse(String(payload))
    eventsById.getOrInsert(topic.slice("presence/".length), []).push(reason ?? event)
  })
  await reader.subscribeAsync("presence/#", { qos: 1 })
  for (const nodeId of cluster.nodeIds) {
    const id = `probe-${nodeId}`
    await until(() => mqttAt(nodeId, id).then(() => eventsById.has(id)), `the rule runs on node ${nodeId}`)
  }
  const ids = Array.from({ length: 40 }, (_, index) => `device-${index}`)
  for (const nodeId of [2, 1, 3]) await Promise.all(ids.map((id) => mqttAt(nodeId, id)))
  const moved = ["client.connected", "takenover", "client.connected", "takenover", "client.connected"]
  await expect.poll(() => [...new Set(ids.map((id) => eventsById.get(id)?.join()))], { timeout: 20_000 }).toEqual([moved.join()])

  await cluster.node(3).kill9()
  const [back, gone] = [ids.slice(0, 20), ids.slice(20)]
  await Promise.all(back.map((id) => until(() => mqttAt(2, id).then(Boolean, () => false), `${id} is back`)))
  const lastOf = (some: ReadonlyArray<string>) => [...new Set(some.map((id) => eventsById.get(id)?.at(-1)))]
  await expect.poll(() => [lastOf(back), lastOf(gone)], { timeout: 60_000 }).toEqual([["client.connected"], ["node_down"]])
})
