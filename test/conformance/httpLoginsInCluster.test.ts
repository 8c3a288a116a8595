/**
 * A client whose session is on another node keeps the rights that an HTTP service has given it.
 */
import { connectAsync } from "mqtt"
import { expect, it, onTestFinished } from "vitest"
import { startAuthService } from "../support/AuthService.js"
import { ClusterProcesses } from "../support/ClusterProcesses.js"
import { until } from "../support/Until.js"

it("a persistent session has its login's rules and the service's answers through every node", { timeout: 120_000 }, async () => {
  const acl = [{ permission: "allow", action: "publish", topic: "own/${clientid}" }]
  const service = await startAuthService((path, { topic }) =>
    path === "/login" ? { result: "allow", acl } : { result: topic === "asked" ? "allow" : "deny" }
  )
  onTestFinished(service.stop)
  const urls = { "auth.http.userUrl": `${service.url}/login`, "auth.http.topicUrl": `${service.url}/acl` }
  const cluster = await ClusterProcesses.start({
    nodes: 2,
    settings: { "auth.chain": "users,http", "auth.http.format": "emqx", ...urls }
  })
  onTestFinished(() => cluster.remove())
  const options = { username: "ann", password: "right", clientId: "one", clean: false, reconnectPeriod: 0 }
  const connect = (nodeId: number) =>
    connectAsync(`mqtt://127.0.0.1:${cluster.node(nodeId).port}`, {
      ...options,
      protocolVersion: 5,
      properties: { sessionExpiryInterval: 600 }
    })
  for (const nodeId of cluster.nodeIds) {
    let client = undefined as Awaited<ReturnType<typeof connect>> | undefined
    await until(async () => (client = await connect(nodeId).catch(() => undefined)) !== undefined, "the node serves", 60_000)
    for (const topic of ["own/one", "asked"]) await client?.publishAsync(topic, "", { qos: 1 })
    await expect(client?.publishAsync("own/two", "", { qos: 1 })).rejects.toMatchObject({ code: 0x87 })
    await client?.endAsync()
  }
})
