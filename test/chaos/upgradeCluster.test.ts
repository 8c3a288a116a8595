/**
 * A cluster of an earlier release, built from the history of this repository, is upgraded one node after the other. Its nodes shared no
 * messages: each has sessions, retained messages and records of its own. At full size only.
 */
import { execFile, spawnSync } from "node:child_process"
import { mkdtempSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { fileURLToPath } from "node:url"
import { promisify } from "node:util"
import type { TopicRecords } from "@effectmq/schemas/admin/Topics"
import { connect, type IClientOptions } from "mqtt"
import { expect, it, onTestFailed, onTestFinished } from "vitest"
import { ClusterProcesses } from "../support/ClusterProcesses.js"
import { isFull } from "../support/Full.js"
import { until } from "../support/Until.js"

const root = fileURLToPath(new URL("../..", import.meta.url))
const releases = ["0cdc67d", "fef38f9"]

const hasHistory = (): boolean => {
  const isThere = releases.every((commit) => spawnSync("git", ["cat-file", "-e", commit], { cwd: root }).status === 0)
  if (!isThere) console.warn("did not run: the upgrade of a cluster, which needs the history of the repository")
  return isThere
}

/** Answers its `effectmq`. The oldest release compiles SQLite, which takes minutes. */
const build = async (commit: string): Promise<string> => {
  const folder = mkdtempSync(join(tmpdir(), "effectmq-release-"))
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }))
  const script = 'git archive "$1" | tar -x -C "$2" && cd "$2" && npm run setup'
  await promisify(execFile)("sh", ["-c", script, "build", commit, folder], { cwd: root })
  return join(folder, "services/cli/bin/effectmq.js")
}

it.runIf(isFull && hasHistory()).each(releases)(
  "a cluster of %s is upgraded, and what each node held is found again",
  { timeout: 900_000 },
  async (commit) => {
    const cluster = await ClusterProcesses.start({ nodes: 3, bin: await build(commit) })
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
