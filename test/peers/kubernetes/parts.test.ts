/**
 * The operator runs three nodes with the parts of the example `device-registry`, which a pod template mounts into the standard image.
 */
import { hash } from "node:crypto"
import { readFileSync } from "node:fs"
import { join } from "node:path"
import { DatabaseSync } from "node:sqlite"
import { connectAsync } from "mqtt"
import { expect, it, onTestFinished, vi } from "vitest"
import { until } from "../../support/Until.js"
import { patient, Stage } from "./Stage.js"

const stage = new Stage()
const example = join(import.meta.dirname, "../../../docs/examples/device-registry")

const podTemplate = {
  spec: {
    volumes: [{ name: "parts", secret: { secretName: "parts" } }],
    containers: [{ name: "effectmq", volumeMounts: [{ name: "parts", mountPath: "/etc/parts" }] }]
  }
}

it("serves the logins, the rights and the metric of a module on every node", async () => {
  const { kubelet, plane } = stage
  const files = ["parts.ts", "Devices.ts", "database.ts"].map((name) => [name, readFileSync(join(example, name), "utf8")])
  await plane.api("POST", "secrets", { metadata: { name: "parts" }, stringData: Object.fromEntries(files) })
  const databasePath = join(kubelet.containers.volume("devices"), "devices.db")
  const env = [
    { name: "EFFECTMQ_PARTS", value: "/etc/parts/parts.ts" },
    { name: "DEVICES_DB", value: databasePath }
  ]
  await stage.install("mq", { cluster: { nodes: { replicas: 3 }, config: patient, env, podTemplate } })
  await stage.reaches("effectmqclusters/mq")

  using database = new DatabaseSync(databasePath, { timeout: 5000 })
  const [password, filters] = ["sesame", '["readings/lamp"]']
  database.prepare("INSERT INTO devices VALUES ('lamp', ?, ?, ?)").run(hash("sha256", password), filters, filters)
  const hosts = kubelet.matching({ "effectmq.io/cluster": "mq" }).map(({ ip }) => ip)
  const connect = (host: string, login = { username: "lamp", password }) =>
    connectAsync({ host, port: 1883, protocolVersion: 5, reconnectPeriod: 0, ...login })
  const storedUser = { username: "admin", password: await stage.secret("mq-admin-credentials", "password") }
  for (const host of hosts) await expect(connect(host, storedUser)).rejects.toThrow("refused")
  const clients = await Promise.all(hosts.map((host) => vi.waitFor(() => connect(host), { timeout: 30_000 })))
  onTestFinished(async () => void (await Promise.all(clients.map((client) => client.endAsync(true)))))
  const [first, second, third] = clients
  const received: Array<string> = []
  await first.on("message", (_, payload) => received.push(String(payload))).subscribeAsync("readings/lamp")
  await expect(second.publishAsync("readings/other", "1", { qos: 1 })).rejects.toThrow("Not authorized")
  await expect(second.publishAsync("readings/lamp", "warm", { qos: 1 })).rejects.toThrow("invalid")
  await third.publishAsync("readings/lamp", "21", { qos: 1 })
  await until(() => received.length > 0, "the reading arrives")
  expect(received).toEqual(["21"])

  const headers = { authorization: `Bearer ${await stage.secret("mq-secrets", "adminToken")}` }
  expect(await (await fetch(`http://${hosts[1]}:9644/metrics`, { headers })).text()).toMatch(/^readings_refused_total.* 1$/m)
  database.exec("DELETE FROM devices")
  await until(() => clients.every(({ connected }) => !connected), "the removed device is disconnected on all nodes")
})
