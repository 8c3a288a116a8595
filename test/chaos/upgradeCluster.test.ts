/**
 * A cluster of an earlier release, built from the history of this repository, is upgraded one node after the other. Its nodes shared no
 * messages: each has sessions, retained messages and records of its own. At full size only.
 */
import { buildRelease, hasRelease } from "../support/Releases.js"
import type { TopicRecords } from "@effectmq/schemas/admin/Topics"
import { connect, type IClientOptions } from "mqtt"
import { expect, it, onTestFailed, onTestFinished } from "vitest"
import { ClusterProcesses } from "../support/ClusterProcesses.js"
import { isFull } from "../support/Full.js"
import { until } from "../support/Until.js"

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

    for (const nodeId of cluster.nodeIds) {
      const node = cluster.node(nodeId)
      expect(await node.stop()).toBe(0)
      node.bin = undefined
      await node.start({ "kafka.tcp.port": 0, "amqp.tcp.port": 0 })
      // Old and new nodes go on together.
      expect((await cluster.call(nodeId, "PUT", `topics/during-${nodeId}`, {})).status).toBe(201)
    }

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
