/**
 * The routes behind the dashboard's detail pages give the same answers on every node of a cluster.
 */
import type { AmqpSentBack } from "@effectmq/schemas/admin/AmqpDetails"
import type { ExportPlan } from "@effectmq/schemas/admin/Export"
import type { RecordPage } from "@effectmq/schemas/admin/Records"
import type { RouteTrial } from "@effectmq/schemas/admin/Routing"
import type { TopicPartition } from "@effectmq/schemas/admin/Topics"
import { expect, it, onTestFinished } from "vitest"
import { RemotingClient } from "../clients/rocketmq/RemotingClient.js"
import { freePort } from "../support/BrokerProcess.js"
import { ClusterProcesses } from "../support/ClusterProcesses.js"
import { adminOf, amqpAt, mqttAt } from "../support/Pipelines.js"

it("browses, peeks, sends back and explores from any node, and loses no letter when the nodes are killed", async () => {
  const cluster = await ClusterProcesses.start({ nodes: 3, hasAllProtocols: true })
  onTestFinished(() => cluster.remove())
  await cluster.leader()
  const { nodeIds } = cluster
  const call = async <A>(nodeId: number, method: string, path: string, body?: unknown) => {
    const answer = await cluster.call(nodeId, method, path, body)
    expect(answer.status, JSON.stringify(answer.body)).toBeLessThan(300)
    return answer.body as A
  }
  await call(1, "PUT", "topics/plant", { partitions: 6, mqttFilter: "plant/#" })
  const letters = 220
  const dead = (nodeId: number) => `dead-${1 + (nodeId % 3)}`
  const channels = await Promise.all(nodeIds.map(async (nodeId) => (await amqpAt(cluster.node(nodeId).amqpPort)).channel))
  const local = { "x-queue-leader-locator": "client-local" }
  for (const [at, channel] of channels.entries()) {
    const nodeId = at + 1
    await mqttAt(cluster.node(nodeId).port, { clientId: `screen-${nodeId}` }, "plant/1", "$share/g/plant/1")
    await channel.assertQueue(`dead-${nodeId}`, { arguments: local })
    await channel.assertQueue(`work-${nodeId}`, { deadLetterExchange: "", deadLetterRoutingKey: dead(nodeId), arguments: local })
    await channel.bindQueue(`work-${nodeId}`, "amq.topic", "plant.1")
    for (let key = 0; key < 5; key++)
      await call(nodeId, "POST", "records/plant", { key: `plant/x/${nodeId}/${key}`, payload: "x" })
  }
  const queue = (name: string) => call<{ ready: number; node: string }>(1, "GET", `amqp/details/queues/${name}`)
  expect(new Set(await Promise.all(nodeIds.map(async (nodeId) => (await queue(`dead-${nodeId}`)).node))).size).toBe(3)
  for (const [at, channel] of channels.entries()) {
    // They expire at once, and come back without their expiration.
    for (let count = 0; count < letters; count++) {
      channel.sendToQueue(`work-${at + 1}`, Buffer.from(String(count)), { persistent: true, expiration: 0 })
    }
    await channel.waitForConfirms()
    await expect.poll(async () => (await queue(dead(at + 1))).ready, { timeout: 20_000 }).toBe(letters)
  }

  const head = async (nodeId: number, name: string) =>
    (await call<Array<{ payload: string }>>(nodeId, "GET", `amqp/queues/${name}/messages?limit=3`)).map(({ payload }) =>
      atob(payload)
    )
  for (const nodeId of nodeIds) {
    expect((await call<{ records: [] }>(nodeId, "GET", "records/plant")).records).toHaveLength(15)
    for (const other of nodeIds) expect(await head(nodeId, `dead-${other}`)).toEqual(["0", "1", "2"])
    const { receivers, steps } = await call<RouteTrial>(nodeId, "POST", "routing/try", {
      protocol: "mqtt",
      destination: "plant/1"
    })
    expect(
      steps
        .filter(({ verdict }) => verdict === "receives")
        .map(({ name }) => name)
        .sort()
    ).toEqual([...["$share/g/plant/1", "plant"], ...["screen-1", "screen-2", "screen-3", "work-1", "work-2", "work-3"]])
    expect([receivers, steps.find(({ kind }) => kind === "shared-subscription")?.detail]).toEqual([
      8,
      "one member gets it; 3 of 3 connected"
    ])
    expect((await call<{ sessions: [] }>(nodeId, "GET", "sessions?order=traffic")).sessions).toHaveLength(3)
  }
  // The ends of this many partitions are read with one call for each shard group.
  await call(1, "PUT", "topics/wide", { partitions: 40 })
  for (let key = 0; key < 9; key++) await call(1, "POST", "records/wide", { key: `key-${key}`, payload: "x" })
  const listed = await call<Array<TopicPartition>>(2, "GET", "topics/wide/partitions")
  const { records } = await call<RecordPage>(3, "GET", "records/wide")
  const recordCounts = Array.from({ length: 40 }, (_, at) => records.filter(({ partition }) => partition === at).length)
  expect(records).toHaveLength(9)
  expect(listed.map(({ endOffset }) => endOffset)).toEqual(recordCounts)
  expect(listed.filter(({ endOffset, sizeBytes }) => endOffset > 0 && sizeBytes === 0)).toEqual([])
  const range = recordCounts.map((count, partition) => `${partition}:0-${count}`).join()
  for (const query of ["", `?range=${range}`])
    expect(await call<ExportPlan>(2, "GET", `topics/wide/export/plan${query}`)).toMatchObject({ range })

  for (const nodeId of nodeIds) {
    // One request works for a bounded time.
    for (let sentCount = 0; sentCount < letters;) {
      const { kept, left, sent } = await call<AmqpSentBack>(nodeId, "POST", `amqp/queues/${dead(nodeId)}/send-back`, {})
      expect({ kept, sent }).toEqual({ kept: [], sent: [{ queue: `work-${nodeId}`, messages: letters - sentCount - left }] })
      sentCount = letters - left
    }
  }

  await Promise.all(nodeIds.map((nodeId) => cluster.node(nodeId).kill9()))
  await Promise.all(nodeIds.map((nodeId) => cluster.node(nodeId).start()))
  const counts = () =>
    Promise.all(nodeIds.flatMap((id) => [`work-${id}`, `dead-${id}`]).map(async (name) => (await queue(name)).ready))
  await expect.poll(counts, { timeout: 60_000 }).toEqual(nodeIds.flatMap(() => [letters, 0]))
  for (const nodeId of nodeIds) expect(await head(1, `work-${nodeId}`)).toEqual(["0", "1", "2"])
})

it("a node without protocols forwards browsing, tailing, peeking and exploring to a broker", async () => {
  const cluster = await ClusterProcesses.start({ nodes: 1, settings: { "node.roles": "meta", "cluster.replicas": 1 } })
  onTestFinished(() => cluster.remove())
  const rocketMqPort = await freePort()
  const shared = { "cluster.replicas": 1 }
  await cluster.prepareGuest(2, { ...shared, "node.roles": "journal" })
  await cluster.prepareGuest(
    3,
    { ...shared, "node.roles": "broker", "rocketmq.enabled": true, "rocketmq.tcp.port": rocketMqPort },
    true
  )
  const broker = cluster.node(3)
  await Promise.all([cluster.node(2).start(), broker.start()])
  const admin = adminOf(broker)
  const states = async () => new Set((await cluster.status(3))?.groups?.map(({ state }) => state))
  await expect.poll(states, { timeout: 60_000 }).toEqual(new Set(["online"]))
  await admin.put("topics/plant", { partitions: 2, mqttFilter: "plant/#" })
  const screen = await mqttAt(broker.port, { clientId: "screen" }, "plant/1")
  const { channel } = await amqpAt(broker.amqpPort)
  await channel.assertQueue("work")
  await channel.bindQueue("work", "amq.topic", "plant.1")
  await screen.send("plant/1", "first")
  const rocketMq = await RemotingClient.open(rocketMqPort)
  onTestFinished(() => void rocketMq.socket.destroy())
  expect(await rocketMq.call(15, { consumerGroup: "billing", topic: "plant", queueId: 0, commitOffset: 0 })).toMatchObject({
    code: 0
  })

  const values = ({ records }: RecordPage) => records.map(({ valueBase64 }) => atob(valueBase64 ?? ""))
  const stored = ["first"]
  for (const nodeId of [1, 2]) {
    const node = cluster.node(nodeId)
    const { ask, call } = adminOf(node)
    const page: RecordPage = await call("GET", "records/plant")
    expect(values(page)).toEqual(stored.toReversed())
    expect(await call("GET", "amqp/queues/work/messages")).toMatchObject([{ payload: btoa("first") }])
    const { steps }: RouteTrial = await call("POST", "routing/try", {
      protocol: "rocketmq",
      destination: "plant",
      key: "plant/1"
    })
    expect(steps.flatMap(({ name, verdict }) => (verdict === "receives" ? [name] : []))).toEqual([
      "plant",
      "billing",
      "screen",
      "work"
    ])
    expect(await call("GET", "subscribers?topic=plant/1")).toMatchObject({ clientCount: 1 })
    expect(await call("GET", "rocketmq-groups?contains=bill")).toMatchObject([{ group: "billing" }])
    expect(await call("GET", "amqp-connections")).toHaveLength(1)
    expect((await ask("GET", "records/missing")).status).toBe(404)

    // The dashboard's live tail.
    const watch = new URLSearchParams({ watch: `/records/plant?from=${page.to}` })
    const reader = ((await fetch(`${node.adminUrl}/api/v1/events?${watch}`)).body as ReadableStream).getReader()
    const payload = `through node ${nodeId}`
    await call("POST", "records/plant", { key: "plant/2", payload })
    stored.push(payload)
    for (let events = ""; !events.includes(btoa(payload));) events += Buffer.from((await reader.read()).value)
    await reader.cancel()
  }

  // The caller's rights go along.
  await admin.put("users/olga", { password: "password", role: "viewer" })
  const { token } = await adminOf(cluster.node(1)).call("POST", "sign-in", { user: "olga", password: "password" })
  const statusOf = async (path: string) =>
    (await fetch(`${cluster.node(1).adminUrl}/api/v1/${path}`, { headers: { authorization: `Bearer ${token}` } })).status
  const statuses = () => Promise.all(["records/plant", "amqp/queues/work/messages"].map(statusOf))
  expect(await statuses()).toEqual([200, 200])
  const who = { user: "olga" }
  await admin.call("POST", "acl/rules", { effect: "deny", action: "all", filter: "plant/#", who })
  await admin.call("POST", "acl/rules", { effect: "deny", action: "all", filter: "#", names: "^work$", who })
  await expect.poll(statuses, { timeout: 10_000 }).toEqual([403, 403])
})
