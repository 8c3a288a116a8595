/**
 * Brokers with all protocols and a memory probe. The times for which protocols keep state are short, so that a run outlasts them.
 */
import assert from "node:assert/strict"
import { join } from "node:path"
import { folderUntilExit } from "../kafka/brokers.mjs"
import { startEffectmq } from "../peers.mjs"
import { freePort, sleep } from "../processes.mjs"

const shortTimes = {
  "kafka.groups.initialDelayMs": 0,
  "kafka.groups.sessionTimeoutMinMs": 1000,
  "kafka.groups.heartbeatIntervalMs": 500,
  "kafka.groups.memberTimeoutMs": 6000,
  "kafka.transactions.idRetentionSeconds": 10
}

const features = { "auth.allowAnonymous": true, "rocketmq.enabled": true, "mqtt.ws.enabled": true }

/** A superuser. MQTT and RocketMQ clients are anonymous. */
export const login = { username: "soak", password: "the password of a soak" }
export const cheapHashes = { hashCost: 4 }

/** This tenant stands in for the source of a mirror. */
export const remoteTenant = "remote"

const keysByPort = {
  rpc: "cluster.rpc.port",
  ws: "mqtt.ws.port",
  kafka: "kafka.tcp.port",
  amqp: "amqp.tcp.port",
  rabbit: "amqp.http.port",
  registry: "registry.http.port",
  rocketmq: "rocketmq.tcp.port"
}

/** Repeats a step until it succeeds, for at most `seconds`. */
export const eventually = async (step, seconds = 30) => {
  for (let pauseMs = 50, endMs = performance.now() + seconds * 1000; ; pauseMs = Math.min(2 * pauseMs, 1000)) {
    try {
      return await step()
    } catch (error) {
      if (performance.now() > endMs) throw error
      await sleep(pauseMs)
    }
  }
}

const caller = (base) => async (method, path, body, headers) => {
  const response = await fetch(base + path, {
    method,
    headers: { "content-type": "application/json", connection: "close", ...headers },
    body: JSON.stringify(body)
  })
  const text = await response.text()
  assert(response.ok, `${method} ${path}: ${response.status} ${text.slice(0, 300)}`)
  return text === "" ? undefined : JSON.parse(text)
}

const startNode = async (node, cluster) => {
  const [dataDir, probePort] = [folderUntilExit(), await freePort()]
  const ports = Object.fromEntries(Object.entries(keysByPort).map(([name, key]) => [key, node[name]]))
  const broker = await startEffectmq({
    dataDir,
    isPinned: false,
    nodeFlags: ["--import", new URL("./probe.mjs", import.meta.url).href],
    env: { PROBE_PORT: String(probePort), PROBE_SNAPSHOT: join(folderUntilExit(), "heap.json") },
    settings: { ...cluster, ...ports, ...shortTimes, ...features, "node.id": node.id }
  })
  return {
    ...node,
    ...broker,
    dataDir,
    api: caller(`http://127.0.0.1:${broker.adminPort}/api/v1`),
    rabbitApi: caller(`http://127.0.0.1:${node.rabbit}/api`),
    probe: (path) => caller(`http://127.0.0.1:${probePort}`)("GET", path)
  }
}

export const startSite = async (count) => {
  const planned = Array.from({ length: count }, (_, at) => ({ id: at + 1 }))
  for (const node of planned) for (const name of Object.keys(keysByPort)) node[name] = await freePort()
  const members = planned.map(({ id, rpc }) => `${id}@127.0.0.1:${rpc}`).join(",")
  // A heap snapshot stops a node for long. A failover would rebuild its shard groups, and so hide their leaks.
  const patience = { "cluster.electionTimeoutMs": 10_000, "cluster.nodeTimeoutSeconds": 600 }
  const cluster = count === 1 ? {} : { "cluster.nodes": members, ...patience }
  const nodes = await Promise.all(planned.map((node) => startNode(node, cluster)))
  const put = (path, body) => eventually(() => nodes[0].api("PUT", path, body))
  await put(`/tenants/${remoteTenant}`, {})
  for (const tenant of ["default", remoteTenant]) {
    await put(`/password-policy?tenant=${tenant}`, cheapHashes)
    await put(`/users/${login.username}?tenant=${tenant}`, { password: login.password, superuser: true })
  }
  return { nodes, stop: () => Promise.all(nodes.map((node) => node.stop("SIGKILL"))) }
}
