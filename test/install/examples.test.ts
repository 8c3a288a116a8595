/**
 * The folder `examples`, as its README says: copied into an empty project, compiled against the installed packages, and run.
 */
import { cpSync, mkdtempSync, readdirSync, readFileSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { execPath } from "node:process"
import { connectAsync } from "mqtt"
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from "vitest"
import { freePort } from "../support/BrokerProcess.js"
import { byAmqp, byEveryProtocol, byKafka } from "../support/EveryProtocol.js"
import { Tool } from "../support/Tool.js"
import { checkClusterWorkers } from "./checkClusterWorkers.js"
import { checkDeviceRegistry } from "./checkDeviceRegistry.js"
import { hasRegistry, npm, Project, root } from "./Project.js"

const alice = { username: "alice", password: "sesame" }
const guest = { username: "guest", password: "guest" }
const patiently = { timeout: 180_000, interval: 500 }

const freePorts = async () => ({
  mqtt: await freePort(),
  kafka: await freePort(),
  amqp: await freePort(),
  admin: await freePort()
})
type Ports = Awaited<ReturnType<typeof freePorts>>

describe.runIf(hasRegistry())("the examples, from the installed package", () => {
  let project: Project
  const binary = (name: string) => join(project.folder, "node_modules", ".bin", name)
  const inProject = (...command: ReadonlyArray<string>) => ["-C", project.folder, ...command]
  /** Unlike `Tool.run`, it may take minutes. */
  const runLong = async (name: string, ...args: ReadonlyArray<string>) => {
    const tool = new Tool("env", inProject("-u", "VITEST", "NO_COLOR=1", execPath, binary(name), ...args))
    expect(await tool.exited, tool.stdout + tool.stderr).toBe(0)
    return tool.stdout
  }

  beforeAll(async () => {
    project = new Project()
    const tarballs = mkdtempSync(join(tmpdir(), "effectmq-tarballs-"))
    try {
      await npm(root, "pack", "--pack-destination", tarballs)
      cpSync(join(root, "docs", "examples"), project.folder, { recursive: true })
      const packages = /npm install .*\.tgz (.*)/.exec(readFileSync(join(project.folder, "README.md"), "utf8"))?.[1] ?? ""
      await project.install(...readdirSync(tarballs).map((file) => join(tarballs, file)), ...packages.split(" "))
    } finally {
      rmSync(tarballs, { recursive: true, force: true })
    }
    // What the first comment of ListEngine.ts describes.
    const server = `import * as NodeRuntime from "@effect/platform-node/NodeRuntime"
import * as Presets from "effectmq/server/Presets"
import * as ListEngine from "./ListEngine.js"
NodeRuntime.runMain(Presets.server({ settings: { "data.dir": "./list-data" }, engines: [ListEngine.layer()] }))`
    project.write("with-engine.ts", server)
    await runLong("tsc")
  }, 900_000)
  afterAll(() => project.remove())

  /** On loopback and free ports, by the variables that override an example's settings. */
  const start = async (example: string, ports: Ports, args: ReadonlyArray<string> = [], more: ReadonlyArray<string> = []) => {
    const listeners = { MQTT_TCP: ports.mqtt, KAFKA_TCP: ports.kafka, AMQP_TCP: ports.amqp, ADMIN_HTTP: ports.admin }
    const variables = [
      ...Object.entries(listeners).flatMap(([name, port]) => [`${name}_PORT=${port}`, `${name}_HOST=127.0.0.1`]),
      ...["MQTT_WS", "AMQP_HTTP", "REGISTRY_HTTP"].map((name) => `${name}_ENABLED=false`),
      ...more
    ].map((variable) => `EFFECTMQ_${variable}`)
    const broker = new Tool("env", inProject(...variables, execPath, `dist/${example}.js`, ...args))
    onTestFinished(async () => {
      broker.kill("SIGKILL")
      await broker.exited
    })
    await expect.poll(() => broker.stdout + broker.stderr, patiently).toMatch(/ serves /)
    return broker
  }
  const admin = (ports: Ports, ...args: ReadonlyArray<string>) =>
    Tool.run(execPath, [binary("effectmq"), ...args, "--admin", `http://127.0.0.1:${ports.admin}`])

  it("three protocols share the replaced authenticator", async () => {
    const ports = await freePorts()
    await start("three-protocols", ports)
    expect(await byEveryProtocol(ports, alice)).toEqual(["hello", 0, 1])
    await expect(byAmqp(ports.amqp, guest)).rejects.toThrow(/403/)
  })

  it("so they do in memory", async () => {
    const ports = await freePorts()
    const settings = ["mqtt", "kafka", "amqp"] as const
    const loopback = settings.map((name) => `"${name}.tcp.host": "127.0.0.1", "${name}.tcp.port": ${ports[name]}`)
    const compiled = readFileSync(join(project.folder, "dist", "in-memory.js"), "utf8")
    project.write("dist/in-memory.js", compiled.replace(/inMemory\(.*?\)/, `inMemory({ "mqtt.ws.enabled": false, ${loopback} })`))
    const broker = new Tool("env", inProject(execPath, "dist/in-memory.js"))
    onTestFinished(() => broker.kill("SIGKILL"))
    await expect.poll(() => byAmqp(ports.amqp, alice).catch(String), patiently).toBe(1)
    await expect.poll(() => byKafka(ports.kafka, alice).catch(String), patiently).toBe(0)
    expect(await byEveryProtocol(ports, alice)).toEqual(["hello", 1, 2])
  })

  it("the edge broker checks readings, and forwards them when the hub is up", async () => {
    const [edge, hub] = [await freePorts(), await freePorts()]
    await start("edge-broker", edge, ["site-7"])
    const uplink = `mqtt://alice:sesame@127.0.0.1:${hub.mqtt}`
    await admin(edge, "connector", "mqtt", "uplink", uplink, "--filter", "sensors/#", "--remote-prefix", "site-7/")
    const sensor = await connectAsync(`mqtt://127.0.0.1:${edge.mqtt}`, { protocolVersion: 5, reconnectPeriod: 0 })
    await expect(sensor.publishAsync("sensors/a", "warm", { qos: 1 })).rejects.toMatchObject({ code: 0x99 })
    await sensor.publishAsync("sensors/a", "21.5", { qos: 1, retain: true })
    await sensor.endAsync()

    await start("three-protocols", hub, [], ["DATA_DIR=./hub-data"])
    const reader = await connectAsync(`mqtt://127.0.0.1:${hub.mqtt}`, { ...alice, protocolVersion: 5, reconnectPeriod: 0 })
    const seen: Array<unknown> = []
    reader.on("message", (topic, payload, { properties }) =>
      seen.push([topic, String(payload), properties?.userProperties?.site])
    )
    await reader.subscribeAsync("site-7/#")
    await expect.poll(() => seen[0], patiently).toEqual(["site-7/sensors/a", "21.5", "site-7"])
    await reader.endAsync()
  })

  it("the cluster keeps a confirmed message when its first node is killed", { timeout: 600_000 }, async () => {
    const ports = [await freePorts(), await freePorts(), await freePorts()]
    const rpc = [await freePort(), await freePort(), await freePort()]
    const nodes = `CLUSTER_NODES=${rpc.map((port, index) => `${index + 1}@127.0.0.1:${port}`)}`
    const running = await Promise.all(
      ports.map((own, index) => start("cluster-node", own, [String(index + 1)], [nodes, `CLUSTER_RPC_PORT=${rpc[index]}`]))
    )
    expect(await byAmqp(ports[0].amqp, guest)).toBe(1)
    running[0].kill("SIGKILL")
    await expect.poll(() => byAmqp(ports[1].amqp, guest).catch(() => 0), patiently).toBeGreaterThanOrEqual(2)
  })

  it("the workers share a port, and keep a session when one is killed", { timeout: 600_000 }, () =>
    checkClusterWorkers(project.folder)
  )

  it("the device registry passes its tests, and runs in several processes and on three nodes", { timeout: 900_000 }, () =>
    checkDeviceRegistry(project.folder)
  )

  it("the engine passes the suite, and stores a topic in the server", async () => {
    expect(await runLong("vitest", "run", "ListEngine.test.ts")).toMatch(/Tests +2\d passed \(2\d\)/)
    const ports = await freePorts()
    await start("with-engine", ports)
    await admin(ports, "topic", "create", "greetings", "--engine", "list")
    expect([await byKafka(ports.kafka, guest), await byKafka(ports.kafka, guest)]).toEqual([0, 1])
    await expect(admin(ports, "topic", "create", "table", "--engine", "list", "--cleanup", "compact")).rejects.toThrow(
      "does not support compaction"
    )
  })

  it("the property holds on the simulated cluster", { timeout: 900_000 }, async () => {
    expect(await runLong("vitest", "run", "simulated-cluster.test.ts")).toMatch(/Tests +1 passed \(1\)/)
  })
})
