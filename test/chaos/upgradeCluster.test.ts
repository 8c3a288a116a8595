/**
 * Clusters that are too old for a rolling upgrade, built from the history of this repository, are migrated after a full stop.
 */
import { buildRelease, bundleRelease, hasRelease } from "../support/Releases.js"
import type { TopicRecords } from "@effectmq/schemas/admin/Topics"
import { connect, connectAsync, type IClientOptions } from "mqtt"
import { expect, it, onTestFailed, onTestFinished } from "vitest"
import { ClusterProcesses } from "../support/ClusterProcesses.js"
import { isFull } from "../support/Full.js"
import { until } from "../support/Until.js"

it.runIf(hasRelease("b65476e9"))(
  "a running cluster of 0.9.0 refuses a new node, and keeps a shared backlog once it is migrated",
  async () => {
    const settings = { "registry.http.port": 0, "amqp.http.port": 0, "node.warmUp": false }
    const earlier = await bundleRelease("b65476e9")
    const cluster = await ClusterProcesses.start({ nodes: 3, bin: earlier, settings, hasAllProtocols: true })
    onTestFinished(() => cluster.remove())
    const nodes = cluster.nodeIds.map((nodeId) => cluster.node(nodeId))
    const areReady = async () =>
      (await Promise.all(nodes.map(({ adminUrl }) => fetch(`${adminUrl}/health/ready`)))).every(({ ok }) => ok)
    const levelAt = async (nodeId: number) => (await cluster.call(nodeId, "GET", "cluster/compatibility")).body
    await until(areReady, "the old cluster serves", 60_000)

    const first = cluster.node(1)
    await first.stop()
    first.bin = undefined
    // The start fails, unless the test sees the node while it still waits for the cluster.
    await first.start().catch(() => undefined)
    await until(() => !first.isRunning, "the new node gives up", 60_000)
    expect(first.output).toMatch(/node \d still runs release 0\.9\.0.*stop all nodes.*cluster compatibility raise/)
    first.bin = earlier
    await first.start()
    await until(areReady, "the old cluster is whole again", 60_000)
    expect(await levelAt(1)).toMatchObject({ level: 10 })

    await Promise.all(nodes.map((node) => node.stop()))
    for (const node of nodes) node.bin = undefined
    await Promise.all(nodes.map((node) => node.start()))
    await until(areReady, "the migrated cluster serves", 60_000)
    expect(await levelAt(2)).toMatchObject({ level: 11 })

    // The worker on the third node acknowledges nothing, and then leaves for good.
    const done = new Set<string>()
    const workers = await Promise.all(
      nodes.map(async ({ port }, index) => {
        const properties = { sessionExpiryInterval: 3600, receiveMaximum: 20 }
        const worker = await connectAsync(`mqtt://127.0.0.1:${port}`, {
          protocolVersion: 5,
          clientId: `worker-${index}`,
          properties,
          reconnectPeriod: 0
        })
        onTestFinished(() => void worker.end(true))
        await worker.subscribeAsync("$share/workers/jobs", { qos: 1 })
        worker.handleMessage = ({ payload }, finish) => {
          if (index === 2) return
          done.add(String(payload))
          finish()
        }
        return worker
      })
    )
    const publisher = await connectAsync(`mqtt://127.0.0.1:${first.port}`)
    onTestFinished(() => void publisher.end(true))
    await Promise.all(Array.from({ length: 300 }, (_, count) => publisher.publishAsync("jobs", String(count), { qos: 1 })))
    workers[2]?.stream.destroy()
    await until(
      () => done.size === 300,
      () => `the other workers get all jobs, and not ${done.size}`,
      60_000
    )
  }
)

/** The nodes of these releases shared no messages: each has sessions, retained messages and records of its own. */
const releases = ["0cdc67d", "fef38f9"]

it.runIf(isFull && releases.every(hasRelease)).each(releases)(
  "a cluster of %s is upgraded, and what each node held is found again",
  { timeout: 900_000 },
  async (commit) => {
    const cluster = await ClusterProcesses.start({ nodes: 3, bin: await buildRelease(commit) })
    onTestFinished(() => cluster.remove())
    onTestFailed(() => console.log(cluster.nodeIds.map((nodeId) => cluster.node(nodeId).output).join("\n")))
    const come = (nodeId: number, options: IClientOptions = {}) => {
      const heard: Array<string> = []
      const client = connect(`mqtt://127.0.0.1:${cluster.node(nodeId).port}`, options)
      client.on("message", (topic, payload) => heard.push(`${topic} ${payload}`))
      onTestFinished(() => client.endAsync(true))
      return { client, heard }
    }
    for (const nodeId of [3, 1, 2]) {
      await cluster.call(nodeId, "PUT", `topics/of-${nodeId}`, { mqttFilter: `stored/${nodeId}` })
      const away = come(nodeId, { clientId: `away-${nodeId}`, clean: false }).client
      await away.subscribeAsync(`inbox/${nodeId}`, { qos: 2 })
      await away.endAsync()
      const { client } = come(nodeId)
      await client.publishAsync(`inbox/${nodeId}`, "before", { qos: 2 })
      await client.publishAsync(`state/${nodeId}`, "kept", { qos: 1, retain: true })
      await client.publishAsync("state/all", `by ${nodeId}`, { qos: 1, retain: true })
      await client.publishAsync(`stored/${nodeId}`, "record", { qos: 1 })
      await client.endAsync()
    }

    const nodes = cluster.nodeIds.map((nodeId) => cluster.node(nodeId))
    await Promise.all(nodes.map((node) => node.stop()))
    for (const node of nodes) node.bin = undefined
    const start = (nodeId: number) => cluster.node(nodeId).start({ "kafka.tcp.port": 0, "amqp.tcp.port": 0 })
    await Promise.all([1, 2].map(start))
    await until(() => nodes.some(({ output }) => output.includes("wait for node 3")), "the late node is awaited", 90_000)
    await start(3)

    for (const nodeId of cluster.nodeIds) {
      const other = (nodeId % 3) + 1
      const records = () => cluster.call(other, "GET", `topics/of-${nodeId}/records`)
      await until(async () => (await records()).status === 200, "the partition has its node")
      expect(((await records()).body as TopicRecords).records).toMatchObject([{ payloadBase64: btoa("record") }])
      const fresh = come(other)
      await fresh.client.publishAsync(`inbox/${nodeId}`, "after", { qos: 2 })
      await fresh.client.subscribeAsync("state/#")
      const back = come(other, { clientId: `away-${nodeId}`, clean: false })
      await until(
        () => back.heard.length >= 2 && fresh.heard.length >= 4,
        () => `all comes: ${back.heard}; ${fresh.heard}`
      )
      expect(back.heard).toEqual([`inbox/${nodeId} before`, `inbox/${nodeId} after`])
      expect(fresh.heard.sort()).toEqual(["state/1 kept", "state/2 kept", "state/3 kept", "state/all by 2"])
    }
  }
)
