/**
 * The packed package on other systems and runtimes: it runs on arm64 under qemu, and refuses Bun, Deno and an old release of Node.
 */
import { cpSync, mkdtempSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { connect } from "amqplib"
import { Kafka, logLevel, Partitioners } from "kafkajs"
import { connectAsync } from "mqtt"
import { afterAll, beforeAll, expect, it } from "vitest"
import { npm, root } from "../../install/Project.js"
import { freePort } from "../../support/BrokerProcess.js"
import { installed } from "../installs.mjs"
import { Installation, type Program } from "./Installation.js"

const scratch = mkdtempSync(join(tmpdir(), "effectmq-platforms-"))
const ports = { mqtt: await freePort(), kafka: await freePort(), amqp: await freePort(), admin: await freePort() }
const adminUrl = `http://127.0.0.1:${ports.admin}`
let tarball = ""

beforeAll(async () => {
  tarball = join(scratch, (await npm(root, "pack", "--pack-destination", scratch)).trim().split("\n").at(-1) ?? "")
})
afterAll(() => rmSync(scratch, { recursive: true }))

const set = (...settings: ReadonlyArray<string>) => settings.flatMap((setting) => ["--set", setting])
const withoutFixedPorts = set("mqtt.ws.enabled=false", "amqp.http.enabled=false", "registry.http.enabled=false")
const settings = [
  ...withoutFixedPorts,
  ...Object.entries(ports).flatMap(([name, port]) => set(`${name}.${name === "admin" ? "http" : "tcp"}.port=${port}`))
]

const succeeds = async (program: Program) => expect(await program.exited, program.output()).toBe(0)

const start = async (project: Installation, ...args: ReadonlyArray<string>) => {
  const broker = project.effectmq("start", ...settings, ...args)
  await broker.says(/ serves /)
  return broker
}

/** Expects one message from each earlier round in every protocol, and stores another. */
const playRound = async (round: number) => {
  const client = await connectAsync(`mqtt://127.0.0.1:${ports.mqtt}`, { reconnectPeriod: 0 })
  const topics = new Set<string>()
  await client.on("message", (topic) => topics.add(topic)).subscribeAsync("rounds/#")
  await client.publishAsync(`rounds/${round}`, "hello", { qos: 1, retain: true })
  await expect.poll(() => topics.size).toBe(round + 1)
  await client.endAsync()

  const kafka = new Kafka({ brokers: [`127.0.0.1:${ports.kafka}`], logLevel: logLevel.NOTHING })
  const producer = kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner })
  await producer.connect()
  // As names of files, these would collide or be reserved on Windows.
  for (const topic of ["con", "CON"]) {
    const [stored] = await producer.send({ topic, messages: [{ value: "hello", partition: 0 }] })
    expect(Number(stored.baseOffset)).toBe(round)
  }
  await producer.disconnect()

  const connection = await connect(`amqp://127.0.0.1:${ports.amqp}`)
  const channel = await connection.createConfirmChannel()
  expect((await channel.assertQueue("rounds")).messageCount).toBe(round)
  channel.sendToQueue("rounds", Buffer.from("hello"), { persistent: true })
  await channel.waitForConfirms()
  await connection.close()
}

const survivesKill = async (project: Installation, ...args: ReadonlyArray<string>) => {
  const first = await start(project, ...args)
  await playRound(0)
  expect(await (await fetch(adminUrl)).text()).toContain("<title>EffectMQ</title>")
  process.kill(first.pid, "SIGKILL")
  await project.untilIdle()
  const second = await start(project, ...args)
  await playRound(1)
  return second
}

const pressCtrlC = async (project: Installation, program: Program) => {
  project.signalAll("SIGINT")
  await succeeds(program)
  await project.untilIdle()
}

const usesLibraries = (project: Installation) => {
  cpSync(new URL("libraries.mjs", import.meta.url), join(project.folder, "libraries.mjs"))
  return succeeds(project.run("libraries.mjs"))
}

it("on arm64, a broker survives a kill", { timeout: 600_000 }, async () => {
  const at = (path: string) => join(installed("node-arm64"), path)
  // With these flags and this variable the command does not start Node again, which would leave the emulator.
  const node = [at("bin/node"), "--max-old-space-size=2048", "--min-semi-space-size=4"]
  const command = [at("usr/bin/qemu-aarch64-static"), "-cpu", "cortex-a72", "-L", at("usr/aarch64-linux-gnu"), ...node]
  const project = new Installation(tarball, { command, binaries: "binaries-arm64", env: { UV_THREADPOOL_SIZE: "6" } })
  await pressCtrlC(project, await survivesKill(project, ...set("node.warmUp=false")))
})

it("on this release of Node, a broker survives a kill, and the libraries run", async () => {
  const project = new Installation(tarball, { command: [process.execPath] })
  await pressCtrlC(project, await survivesKill(project))
  await usesLibraries(project)
})

it.each([
  ["v24", [join(installed("node-24"), "bin", "node")]],
  ["Bun", [join(installed("bun"), "bin", "bun")]],
  ["Deno", [join(installed("deno"), "deno"), "run", "--allow-all"]]
])("on %s, the command and the embedded broker are refused", async (name, command) => {
  const project = new Installation(tarball, { command, env: { DO_NOT_TRACK: "1", DENO_NO_UPDATE_CHECK: "1" } })
  const broker = project.effectmq("start", ...settings)
  await broker.says(new RegExp(`Node 26.15 or newer is needed; this is ${name}`))
  expect(await broker.exited).toBe(1)
  writeFileSync(
    join(project.folder, "embedded.mjs"),
    'import { startBroker } from "./node_modules/effectmq/dist/bundle/broker.js"; await startBroker({ protocols: [] })'
  )
  await project.run("embedded.mjs").says(/EffectMQ needs Node 26.15 or newer/)
})
