/**
 * The Compose file, as Docker Compose reads it: its three services, run as processes, are one cluster.
 */
import { spawnSync } from "node:child_process"
import { once } from "node:events"
import { join } from "node:path"
import { fileURLToPath } from "node:url"
import { connectAsync } from "mqtt"
import { expect, it, onTestFinished } from "vitest"
import { until } from "../../support/Until.js"
import { installed } from "../installs.mjs"
import { Containers } from "./Containers.js"
import type { Json } from "./ControlPlane.js"

const file = fileURLToPath(new URL("../../../services/operator/compose.yaml", import.meta.url))
const config = (env: Record<string, string>) =>
  spawnSync(join(installed("compose"), "bin/docker-compose"), ["--file", file, "config", "--format", "json"], {
    env,
    encoding: "utf8"
  })

it("asks for a secret", () => expect(config({}).stderr).toContain("openssl rand -hex 16"))

it("limits the memory of each node as the guide says", () => {
  const { services } = JSON.parse(config({ CLUSTER_SECRET: "5c0e7f1a9b3d4e68a2c1", NODE_MEMORY: "1g" }).stdout)
  expect(Object.values<Json>(services).map((service) => Number(service.mem_limit))).toEqual(new Array(3).fill(2 ** 30))
})

it("starts three nodes that let nobody in until there is a user", async () => {
  const containers = new Containers()
  onTestFinished(() => containers.close())
  const { services } = JSON.parse(config({ CLUSTER_SECRET: "5c0e7f1a9b3d4e68a2c1" }).stdout)
  const [first, , third] = Object.entries<Json>(services).map(([name, { environment }]) => {
    const ip = containers.nextIp()
    containers.setName(name, ip)
    // Here all containers share 127.0.0.1.
    containers.run({
      name,
      ip,
      env: environment,
      args: ["start", "--data-dir", containers.volume(name), "--set", "admin.http.host=0.0.0.0"]
    })
    return ip
  })
  const isReady = (ip: string | undefined) =>
    fetch(`http://${ip}:9644/health/ready`).then(
      ({ ok }) => ok,
      () => false
    )
  await until(
    async () => (await isReady(first)) && isReady(third),
    () => [...containers.logs.values()].join("\n"),
    90_000
  )
  const login = { username: "alice", password: "a password", reconnectPeriod: 0 }
  await expect(connectAsync(`mqtt://${third}`, { reconnectPeriod: 0 })).rejects.toThrow("Connection refused")
  await expect(connectAsync(`mqtt://${third}`, login)).rejects.toThrow("Connection refused")
  const body = JSON.stringify({ password: login.password })
  const headers = { "content-type": "application/json" }
  expect((await fetch(`http://${first}:9644/api/v1/users/alice`, { method: "PUT", headers, body })).status).toBe(201)
  await until(async () => (await fetch(`http://${third}:9644/api/v1/users/alice`)).ok, "the user on the third node")
  const [subscriber, publisher] = [await connectAsync(`mqtt://${third}`, login), await connectAsync(`mqtt://${first}`, login)]
  await subscriber.subscribeAsync("hello")
  const [[, payload]] = await Promise.all([
    once(subscriber as never, "message"),
    publisher.publishAsync("hello", "world", { qos: 1 })
  ])
  expect(String(payload)).toBe("world")
  await Promise.all([subscriber.endAsync(), publisher.endAsync()])
})
