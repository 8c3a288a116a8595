/**
 * Follows the guides for the first week with their own commands and programs. Only the ports differ.
 * A command must succeed unless its comment says "is refused", and must print the text after "prints".
 */
import { mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { execPath } from "node:process"
import { connect } from "node:tls"
import { fileURLToPath } from "node:url"
import { keyNamed } from "@effectmq/schemas/config/Settings"
import amqp from "amqplib"
import { Kafka } from "kafkajs"
import { describe, expect, it, onTestFinished } from "vitest"
import { BrokerProcess, freePort } from "../support/BrokerProcess.js"
import { adminOf, producerAt } from "../support/Pipelines.js"
import { needs, Tool } from "../support/Tool.js"

const root = fileURLToPath(new URL("../..", import.meta.url))
const textOf = (guide: string) => readFileSync(join(root, "docs", "how-to", `${guide}.md`), "utf8")

/** The guide's broker is not started yet, so that its files can be created first. */
const open = async (guide: string) => {
  const folder = mkdtempSync(join(tmpdir(), "effectmq-guide-"))
  symlinkSync(join(root, "node_modules"), join(folder, "node_modules"))
  const configFile = join(folder, "effectmq.yaml")
  writeFileSync(configFile, "{}")
  const broker = await BrokerProcess.prepare({ hasAllProtocols: true, startArguments: ["--config", configFile] })
  onTestFinished(() => broker.remove().then(() => rmSync(folder, { recursive: true })))
  const ports: Record<string, number> = { 5672: broker.amqpPort, 8083: broker.wsPort, 8883: broker.tlsPort }
  const blocks = (language: string) =>
    Array.from(textOf(guide).matchAll(new RegExp(`\`\`\`${language}\n(.*?)\`\`\``, "gs")), ([, code = ""]) =>
      code.replace(/(?<=localhost:)\d+/g, (port) => String(ports[port]))
    )
  const prelude = `cd '${folder}'
    unset \${!EFFECTMQ_*}
    export EFFECTMQ_ADMIN_URL=${broker.adminUrl} EFFECTMQ_MQTT_URL=mqtt://127.0.0.1:${broker.port}
    effectmq() { '${execPath}' '${join(root, "services/cli/bin/effectmq.js")}' "$@"; }`
  const run = async (...commands: ReadonlyArray<string>) => {
    for (const line of commands.flatMap((block) => block.split("\n")).filter((line) => /^\w/.test(line))) {
      const shell = new Tool("bash", ["-c", `${prelude}\n${line}`])
      const code = await shell.exited
      expect(code !== 0, `${line}\n${shell.stdout}${shell.stderr}`).toBe(line.endsWith("# is refused"))
      if (code !== 0) expect(shell.stderr).toMatch(/not authorized/i)
      expect(shell.stdout).toContain(/# prints (.*)/.exec(line)?.[1] ?? "")
    }
  }
  const startProgram = () => {
    writeFileSync(join(folder, "program.mjs"), blocks("js")[0])
    const program = new Tool(execPath, [join(folder, "program.mjs")])
    onTestFinished(() => program.kill("SIGKILL"))
    return program
  }
  return { admin: adminOf(broker), blocks, broker, configFile, folder, run, startProgram }
}

const soon = <A>(read: () => A | Promise<A>) => expect.poll(read, { timeout: 60_000 })

describe("the guide on", { timeout: 180_000 }, () => {
  it("settings gives their defaults", () => {
    const rows = [...textOf("settings").matchAll(/^\| `([\w.]+)` \| `?(.+?)`? \|/gm)]
    expect(rows).toHaveLength(20)
    for (const [, name, shown] of rows) {
      expect(keyNamed(name), name).toBeDefined()
      expect(JSON.stringify(keyNamed(name)?.fallback ?? "unset").replaceAll('"', ""), name).toBe(shown)
    }
  })

  it.runIf(needs("the guide on TLS", "openssl"))("TLS serves every protocol, and logs a certificate in", async () => {
    const { admin, blocks, broker, configFile, folder, run } = await open("tls")
    const [createCertificate, publish] = blocks("sh")
    const createClient = createCertificate
      .replace("key.pem", "lamp.key")
      .replace("cert.pem", "clients-ca.pem")
      .replace("CN=localhost", "CN=lamp")
    await run(createCertificate, createClient)
    const ports = {
      "mqtt.tls.port": broker.tlsPort,
      "mqtt.wss.port": broker.wssPort,
      "kafka.tls.port": await freePort(),
      "amqp.tls.port": await freePort(),
      "admin.tls.port": await freePort()
    }
    const start = (yaml: string) => {
      writeFileSync(
        configFile,
        yaml.replace(/[\w-]+\.pem/g, (name) => join(folder, name))
      )
      return broker.start({ ...ports, "admin.tls.host": "127.0.0.1" })
    }
    await start(blocks("yaml")[0])
    await run(publish)
    const ca = readFileSync(join(folder, "cert.pem"))
    for (const [name, port] of Object.entries(ports)) {
      if (name !== "mqtt.tls.port") expect(textOf("tls")).toContain(String(keyNamed(name)?.fallback))
      await new Promise((resolve, reject) => {
        const socket = connect({ host: "127.0.0.1", servername: "localhost", port, ca }, () => resolve(socket.destroy())).on(
          "error",
          reject
        )
      })
    }
    await admin.put("users/lamp", { password: "unused" })
    await broker.stop()
    await start(blocks("yaml").join(""))
    await run(`${publish.trim()} --cert-file clients-ca.pem --key-file lamp.key`)
  })

  it("rights lets each client do its job, and nothing else", async () => {
    const { admin, blocks, broker, run } = await open("rights")
    await broker.start()
    for (const topic of ["orders", "salaries"]) await admin.put(`topics/${topic}`)
    await admin.call("POST", "records/orders", { payload: "one" })
    await run(...blocks("sh"))
    const kafka = new Kafka({
      brokers: [`127.0.0.1:${broker.kafkaPort}`],
      logLevel: 0,
      sasl: { mechanism: "plain", username: "billing", password: "sesame" }
    })
    const consumer = kafka.consumer({ groupId: "billing", maxWaitTimeInMs: 100 })
    await consumer.subscribe({ topic: "orders", fromBeginning: true })
    await new Promise((eachMessage) => consumer.run({ eachMessage: async (record) => eachMessage(record) }))
    await consumer.stop()
    await expect(consumer.subscribe({ topic: "salaries" })).rejects.toThrow(/authoriz/i)
    await consumer.disconnect()
    const connection = await amqp.connect(`amqp://billing:sesame@127.0.0.1:${broker.amqpPort}`)
    const channel = (await connection.createChannel()).on("error", () => {})
    await channel.assertQueue("billing.jobs")
    await expect(channel.assertQueue("other")).rejects.toThrow(/403/)
    await connection.close()
  })

  it("retries sets a bad message aside after three attempts", async () => {
    const { admin, blocks, broker, run, startProgram } = await open("retries")
    await broker.start()
    await run(...blocks("sh"))
    for (const text of ["{", "7"])
      await admin.call("POST", "amqp/publish", { exchange: "", routingKey: "jobs", payload: btoa(text) })
    const worker = startProgram()
    await soon(() => admin.call("GET", "amqp/queues/jobs.dead/messages")).toMatchObject([{ payload: btoa("{") }])
    await soon(() => worker.stdout.trim().split("\n").sort()).toEqual(["done: 7", "failed", "failed", "failed"])
  })

  it("consumer groups replays a topic and skips its first record", async () => {
    const { admin, blocks, broker, run } = await open("consumer-groups")
    await broker.start()
    await (await producerAt(broker.kafkaPort)).send({
      topic: "orders",
      messages: [{ value: "bad" }, { value: "good" }, { value: "good" }]
    })
    await admin.call("POST", "groups/billing/reset", { topic: "orders", to: "latest" })
    await run(...blocks("sh"))
    expect(await admin.call("GET", "groups/billing")).toMatchObject({ partitions: [{ offset: 1 }] })
  })

  it("MQTT devices keeps a device's status", async () => {
    const { admin, blocks, broker, run, startProgram } = await open("mqtt-devices")
    await broker.start()
    await run(...blocks("sh"))
    expect((await admin.call("GET", "retained?filter=config/%23")).messages).toEqual([])
    const status = async () => atob((await admin.ask("GET", "retained/status%2Flamp")).body.payloadBase64 ?? "")
    const device = startProgram()
    await soon(status).toBe("online")
    await device.kill("SIGKILL")
    await soon(status).toBe("offline")
  })
})
