/**
 * Follows docs/how-to/own-parts.md in a project that has installed `effectmq`, `effect`, `mqtt` and `vitest`.
 */
import { cpSync, existsSync, mkdtempSync, readFileSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { execPath } from "node:process"
import { connectAsync } from "mqtt"
import { expect, onTestFinished } from "vitest"
import { freePort, isFree } from "../support/BrokerProcess.js"
import { Tool } from "../support/Tool.js"

const patiently = { timeout: 180_000, interval: 200 }

/** Each further node of `cluster local` has ports that are 10 higher. */
const offsets = [0, 10, 20]

const firstOfFreePorts = async (): Promise<number> => {
  const first = await freePort()
  const areFree = await Promise.all(offsets.map((offset) => isFree(first + offset)))
  return areFree.includes(false) ? firstOfFreePorts() : first
}

/** The README's links lead to files of the package. */
export const checkReadme = (project: string): void => {
  const installed = join(project, "node_modules", "effectmq")
  const readme = readFileSync(join(installed, "README.md"), "utf8")
  const links = Array.from(readme.matchAll(/(?:\]\(|src=")(?![a-z]+:)([^)"#]+)/g), ([, link]) => link)
  expect(links).toContain("docs/README.md")
  expect(links.filter((link) => !existsSync(join(installed, link)))).toEqual([])
}

export const checkDeviceRegistry = async (project: string): Promise<void> => {
  const folder = join(project, "registry")
  const installed = (path: string) => join(project, "node_modules", path)
  cpSync(installed("effectmq/docs/examples/device-registry"), folder, { recursive: true })
  const inFolder = (...args: ReadonlyArray<string>) => ["-C", folder, "-u", "VITEST", "NO_COLOR=1", execPath, ...args]
  const node = (...args: ReadonlyArray<string>) => Tool.run("env", inFolder(...args), undefined, 600_000)

  expect(await node(installed("vitest/vitest.mjs"), "run", "--root", folder)).toMatch(/Tests +(\d+) passed \(\1\)/)

  /** A reading is refused, counted and delivered, and a removed device is disconnected from every port. */
  const check = async (command: string, mqttPorts: ReadonlyArray<number>, adminPort: number) => {
    const secret = (await node("manage.ts", "add", "lamp", "--publish", "readings/#", "--subscribe", "readings/#")).trim()
    const others = ["mqtt.ws", "kafka.tcp", "amqp.tcp", "amqp.http", "registry.http"].map((name) => `${name}.enabled=false`)
    const settings = [...others, "node.warmUp=false"].flatMap((setting) => ["--set", setting])
    const broker = new Tool("env", inFolder(installed("effectmq/dist/effectmq.js"), ...command.split(" "), ...settings))
    try {
      const banners = () => broker.stdout.match(/ serves /g)?.length ?? broker.stderr
      await expect.poll(banners, patiently).toBe(new Set(mqttPorts).size)
      const login = { username: "lamp", password: secret, protocolVersion: 5, reconnectPeriod: 0 } as const
      const clients = await Promise.all(mqttPorts.map((port) => connectAsync(`mqtt://127.0.0.1:${port}`, login)))
      const received: Array<string> = []
      for (const client of clients)
        await client.on("message", (_, payload) => received.push(String(payload))).subscribeAsync("readings/#")
      await expect(clients[0].publishAsync("readings/lamp", "warm", { qos: 1 })).rejects.toThrow("Payload format invalid")
      await clients[0].publishAsync("readings/lamp", "21.5", { qos: 1 })
      await expect.poll(() => received, patiently).toEqual(mqttPorts.map(() => "21.5"))
      expect(await (await fetch(`http://127.0.0.1:${adminPort}/metrics`)).text()).toContain("\nreadings_refused_total 1\n")
      await node("manage.ts", "remove", "lamp")
      await expect.poll(() => clients.some(({ connected }) => connected), patiently).toBe(false)
    } finally {
      broker.kill()
      await broker.exited
    }
  }

  // As in a container, the module lies in a folder without packages.
  const mounted = mkdtempSync(join(tmpdir(), "effectmq-parts-"))
  onTestFinished(() => rmSync(mounted, { recursive: true }))
  cpSync(installed("effectmq/docs/examples/device-registry"), mounted, { recursive: true })
  const [mqtt, admin, rpc] = [await freePort(), await freePort(), await freePort()]
  const ports = `--port ${mqtt} --set admin.http.port=${admin} --set cluster.rpc.port=${rpc}`
  await check(`start --parts ${mounted}/parts.ts --processes 2 ${ports}`, [mqtt, mqtt, mqtt], admin)

  const first = { mqtt: await firstOfFreePorts(), admin: await firstOfFreePorts(), rpc: await firstOfFreePorts() }
  const command = `cluster local --parts ./parts.ts --port ${first.mqtt} --admin-port ${first.admin} --rpc-port ${first.rpc}`
  await check(
    command,
    offsets.map((offset) => first.mqtt + offset),
    first.admin
  )
}
