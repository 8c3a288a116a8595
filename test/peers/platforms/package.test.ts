/**
 * The packed package on other systems and runtimes: Windows under Wine, arm64 under qemu, newer releases of Node, Bun and Deno.
 */
import { spawnSync } from "node:child_process"
import { cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { connect } from "amqplib"
import { Kafka, logLevel, Partitioners } from "kafkajs"
import { connectAsync } from "mqtt"
import { afterAll, beforeAll, describe, expect, it } from "vitest"
import { npm, root } from "../../install/Project.js"
import { freePort } from "../../support/BrokerProcess.js"
import { needs } from "../../support/Tool.js"
import { installed } from "../installs.mjs"
import { entry, Installation, type Program, type Runtime } from "./Installation.js"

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

describe.runIf(needs("Windows", "wine", "wineserver"))("Windows", () => {
  const bin = join(installed("node-windows"), "bin")
  const env = { WINEPREFIX: join(scratch, "wine"), WINEDEBUG: "-all", WINEPATH: `Z:${bin}`, LC_ALL: "C.UTF-8" }
  const windows: Runtime = { command: ["wine", join(bin, "node.exe")], env, binaries: "binaries-windows" }
  const control = (command: string, ...args: ReadonlyArray<string>) =>
    void spawnSync(command, args, { env: { ...process.env, ...env }, stdio: "ignore" })

  beforeAll(() => {
    mkdirSync(env.WINEPREFIX)
    control("wineserver", "--persistent=60")
    control("wine", "winecfg", "-v", "win10")
  })
  afterAll(() => control("wineserver", "--kill"))

  it("a broker survives a kill, locks its directory, stops on Ctrl-C, and is restored from a backup", async () => {
    const project = new Installation(tarball, windows)
    const broker = await survivesKill(project)
    const second = project.effectmq("start", ...settings)
    await second.says(/is in use by process/)
    expect(await second.exited).toBe(1)
    // Wine 8 lacks the socket option for keep-alive, which Node's HTTP client sets.
    const preload = 'require("node:net").Socket.prototype.setKeepAlive = function () { return this }'
    writeFileSync(join(project.folder, "wine.cjs"), preload)
    await succeeds(project.run("--require", "./wine.cjs", entry, "backup", "backups\\first", "--admin", adminUrl))
    await pressCtrlC(project, broker)
    await succeeds(project.effectmq("restore", "backups\\first", "--data-dir", "restored"))
    await start(project, "--data-dir", "restored")
    await playRound(2)
  })

  it("a local cluster outlives a killed node, and its command stops the others in order", async () => {
    const project = new Installation(tarball, windows)
    const flags = Object.entries({ ...ports, rpc: await freePort() }).flatMap(([name, port]) => [
      name === "mqtt" ? "--port" : `--${name}-port`,
      String(port)
    ])
    const cluster = project.effectmq("cluster", "local", ...flags, ...withoutFixedPorts, ...set("node.warmUp=false"))
    await cluster.says(/( serves .*){3}/s)
    await playRound(0)
    const pid = Number(readFileSync(join(project.folder, "data-local", "node-3", "lock.owner"), "utf8"))
    await succeeds(project.run("-e", `process.kill(${pid})`))
    await cluster.says(/node 3 was killed/)
    process.kill(cluster.pid, "SIGINT")
    await succeeds(cluster)
    await project.untilIdle()
  })

  it("several processes serve together", async () => {
    const project = new Installation(tarball, windows)
    const broker = await start(project, "--processes", "2", ...set(`cluster.rpc.port=${await freePort()}`, "node.warmUp=false"))
    await playRound(0)
    await pressCtrlC(project, broker)
  })

  it("the test broker and the simulator run", () => usesLibraries(new Installation(tarball, windows)))

  it("the command of a built clone starts without bash", async () => {
    const project = new Installation(tarball, { ...windows, command: ["wine", "cmd", "/c"] })
    const { writeWindowsCommand } = await import(join(root, ".ci", "windowsCommand.mjs"))
    symlinkSync(join(root, "services"), join(project.folder, "services"))
    mkdirSync(join(project.folder, "node_modules", ".bin"), { recursive: true })
    writeWindowsCommand(project.folder)
    await project.run("node_modules\\.bin\\effectmq", "start", ...settings).says(/ serves /)
    await playRound(0)
  })
})

it("on arm64, a broker survives a kill", { timeout: 600_000 }, async () => {
  const at = (path: string) => join(installed("node-arm64"), path)
  // With these flags and this variable the command does not start Node again, which would leave the emulator.
  const node = [at("bin/node"), "--max-old-space-size=2048", "--min-semi-space-size=4"]
  const command = [at("usr/bin/qemu-aarch64-static"), "-cpu", "cortex-a72", "-L", at("usr/aarch64-linux-gnu"), ...node]
  const project = new Installation(tarball, { command, binaries: "binaries-arm64", env: { UV_THREADPOOL_SIZE: "6" } })
  await pressCtrlC(project, await survivesKill(project, ...set("node.warmUp=false")))
})

it.each(["node-20", "node-24", "node-26"])("on %s, a broker survives a kill, and the libraries run", async (name) => {
  const project = new Installation(tarball, { command: [join(installed(name), "bin", "node")] })
  await pressCtrlC(project, await survivesKill(project))
  await usesLibraries(project)
})

it("on Bun, a broker survives a kill", async () => {
  const project = new Installation(tarball, { command: [join(installed("bun"), "bin", "bun")], env: { DO_NOT_TRACK: "1" } })
  await pressCtrlC(project, await survivesKill(project))
})

it("on Deno, a broker is refused", async () => {
  const deno = { command: [join(installed("deno"), "deno"), "run", "--allow-all"], env: { DENO_NO_UPDATE_CHECK: "1" } }
  const broker = new Installation(tarball, deno).effectmq("start", ...settings)
  await broker.says(/does not run on Deno/)
  expect(await broker.exited).toBe(1)
})
