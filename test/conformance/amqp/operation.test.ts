/**
 * What operators of AMQP brokers rely on: certificates as logins, publishers that wait while a resource is short, delayed messages, policies
 * that cap others, and workers that die in the middle of a task.
 */
import { spawnSync } from "node:child_process"
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { fileURLToPath } from "node:url"
import { type Channel, type ChannelModel, connect, type ConsumeMessage } from "amqplib"
import { afterAll, afterEach, beforeAll, describe, expect, it } from "vitest"
import { BrokerProcess, freePort } from "../../support/BrokerProcess.js"
import { type Certificates, makeCertificates } from "../../support/Certificates.js"
import { needs, Tool } from "../../support/Tool.js"
import { until } from "../../support/Until.js"

const python = "/usr/bin/python3"
const hasPika = spawnSync(python, ["-c", "import pika"]).status === 0
const hasCelery = spawnSync(python, ["-c", "import celery"]).status === 0
const script = (name: string) => fileURLToPath(new URL(name, import.meta.url))

const external = { credentials: { mechanism: "EXTERNAL", response: () => Buffer.alloc(0) } }

describe.runIf(needs("AMQP with certificates", "openssl"))("AMQP over TLS", () => {
  let certificates: Certificates
  let broker: BrokerProcess
  let port = 0

  beforeAll(async () => {
    certificates = makeCertificates()
    port = await freePort()
    broker = await BrokerProcess.start({
      settings: {
        "amqp.tcp.enabled": false,
        "amqp.tls.port": port,
        "amqp.tls.certFile": certificates.certFile,
        "amqp.tls.keyFile": certificates.keyFile,
        "amqp.tls.caFile": certificates.caFile,
        "amqp.tls.clientCertificate": "optional",
        "auth.certificateUsers": true,
        "auth.certificateAuthorityDecides": true
      }
    })
  })
  afterAll(async () => {
    await broker?.remove()
    certificates?.remove()
  })

  it("a certificate is a login (EXTERNAL), and without one there is no such way", async () => {
    const ca = [readFileSync(certificates.caFile)]
    const own = { ca, cert: readFileSync(certificates.clientCertFile), key: readFileSync(certificates.clientKeyFile) }
    const url = `amqps://localhost:${port}`
    const connection = await connect(url, { ...own, ...external })
    const channel = await connection.createConfirmChannel()
    const { queue } = await channel.assertQueue("", { exclusive: true })
    // Only the user that the certificate names may say it is that one.
    channel.sendToQueue(queue, Buffer.from("mine"), { userId: "client-one" })
    await channel.waitForConfirms()
    expect(await channel.get(queue)).toMatchObject({ properties: { userId: "client-one" } })
    await connection.close()
    await expect(connect(url, { ca, ...external })).rejects.toThrow("EXTERNAL")
    await expect(connect(url, { ca })).rejects.toThrow(/403|ACCESS/)
  })

  it.runIf(hasPika)("pika too", async () => {
    const { caFile, clientCertFile, clientKeyFile } = certificates
    const program = `
import pika, ssl, sys
port, ca, cert, key = sys.argv[1:]
context = ssl.create_default_context(cafile=ca)
context.load_cert_chain(cert, key)
options = pika.SSLOptions(context, "localhost")
credentials = pika.credentials.ExternalCredentials()
connection = pika.BlockingConnection(pika.ConnectionParameters("localhost", int(port), ssl_options=options, credentials=credentials))
channel = connection.channel()
queue = channel.queue_declare("", exclusive=True).method.queue
channel.basic_publish("", queue, b"by TLS")
print(channel.basic_get(queue, auto_ack=True)[2].decode())
connection.close()`
    expect(await Tool.run(python, ["-c", program, String(port), caFile, clientCertFile, clientKeyFile])).toBe("by TLS\n")
  })
})

describe("AMQP in operation", () => {
  let broker: BrokerProcess
  let url = ""
  const connections: Array<ChannelModel> = []

  beforeAll(async () => {
    const port = await freePort()
    url = `amqp://guest:guest@127.0.0.1:${port}`
    broker = await BrokerProcess.start({ settings: { "amqp.tcp.port": port } })
  })
  afterAll(() => broker?.remove())
  afterEach(async () => {
    for (const connection of connections.splice(0)) await connection.close().catch(() => undefined)
  })

  const open = async (): Promise<ChannelModel> => {
    const connection = await connect(url)
    connection.on("error", () => undefined)
    connections.push(connection)
    return connection
  }
  /** What comes to a new queue that is bound to the exchange. */
  const listen = async (channel: Channel, exchange: string, key: string): Promise<Array<ConsumeMessage>> => {
    const { queue } = await channel.assertQueue("", { exclusive: true })
    await channel.bindQueue(queue, exchange, key)
    const messages: Array<ConsumeMessage> = []
    await channel.consume(queue, (message) => message !== null && void messages.push(message), { noAck: true })
    return messages
  }

  it("x-delayed-message: each waits for its own time, and a restart forgets none", async () => {
    const declaration = { durable: true, arguments: { "x-delayed-type": "headers" } }
    const before = await (await open()).createConfirmChannel()
    await before.assertExchange("later", "x-delayed-message", declaration)
    await before.assertQueue("due", { durable: true })
    await before.bindQueue("due", "later", "", { kind: "a" })
    const send = (body: string, delay: number, kind = "a") =>
      before.publish("later", "", Buffer.from(body), { persistent: true, headers: { "x-delay": delay, kind } })
    send("third", 3000)
    send("second", 600)
    send("not for it", 100, "b")
    send("first", 0)
    await before.waitForConfirms()
    await broker.kill9()
    await broker.start()
    const channel = await (await open()).createChannel()
    const seen: Array<ConsumeMessage> = []
    await channel.consume("due", (message) => message !== null && void seen.push(message), { noAck: true })
    await until(() => seen.length === 3, "three messages")
    expect(seen.map(({ content }) => String(content))).toEqual(["first", "second", "third"])
    expect(seen[2]?.properties).toMatchObject({ deliveryMode: 2, headers: { kind: "a" } })
    await channel.deleteQueue("due")
  })

  it("an exclusive queue is not there after a crash, durable or not, and leaves nothing to the next of its name", async () => {
    const declare = async () => {
      const channel = await (await open()).createConfirmChannel()
      return { channel, answer: await channel.assertQueue("mine", { exclusive: true, durable: true }) }
    }
    const { channel } = await declare()
    channel.sendToQueue("mine", Buffer.from("old"), { persistent: true })
    await channel.waitForConfirms()
    await broker.kill9()
    await broker.start()
    expect((await declare()).answer.messageCount).toBe(0)
  })

  it("x-modulus-hash shares out by key, x-recent-history tells who comes late", async () => {
    const channel = await (await open()).createConfirmChannel()
    await channel.assertExchange("shares", "x-modulus-hash", { durable: false })
    const parts = [await listen(channel, "shares", "1"), await listen(channel, "shares", "1")]
    for (let at = 0; at < 40; at++) channel.publish("shares", `key-${at % 20}`, Buffer.from(String(at)))
    await until(() => parts.reduce((sum, part) => sum + part.length, 0) === 40, "all messages")
    const keys = parts.map((part) => new Set(part.map(({ fields }) => fields.routingKey)))
    expect(keys.map(({ size }) => size > 0)).toEqual([true, true])
    expect([...(keys[0] ?? [])].filter((key) => keys[1]?.has(key))).toEqual([])

    await channel.assertExchange("news", "x-recent-history", { durable: false, arguments: { "x-recent-history-length": 2 } })
    for (const body of ["1", "2", "3"]) channel.publish("news", "", Buffer.from(body))
    await channel.waitForConfirms()
    const late = await listen(channel, "news", "")
    channel.publish("news", "", Buffer.from("4"))
    await until(() => late.length === 3, "what was missed, and what is new")
    expect(late.map(({ content }) => String(content))).toEqual(["2", "3", "4"])
  })

  it("an operator's policy of a definitions file caps what users ask for", async () => {
    const folder = mkdtempSync(join(tmpdir(), "effectmq-definitions-"))
    const file = join(folder, "definitions.json")
    const policy = { vhost: "/", pattern: "^capped", priority: 0 }
    writeFileSync(
      file,
      JSON.stringify({
        rabbit_version: "3.13.7",
        operator_policies: [{ ...policy, name: "cap", "apply-to": "queues", definition: { "max-length": 2 } }],
        policies: [{ ...policy, name: "wish", "apply-to": "queues", definition: { "max-length": 5, overflow: "reject-publish" } }]
      })
    )
    try {
      const imported = await broker.command("definitions", "import", file)
      expect(imported.code, imported.stderr).toBe(0)
    } finally {
      rmSync(folder, { recursive: true })
    }
    const channel = await (await open()).createConfirmChannel()
    const { queue } = await channel.assertQueue("capped-1", { arguments: { "x-max-length": 4 } })
    const answers: Array<boolean> = []
    for (let at = 0; at < 4; at++) channel.sendToQueue(queue, Buffer.from("x"), {}, (error) => answers.push(error === null))
    await until(() => answers.length === 4, "four answers")
    expect(answers).toEqual([true, true, false, false])
    expect((await broker.command("policy", "list", "--operator")).stdout).toContain("cap")
  })

  it("the command line makes, lists, purges and deletes what clients use", async () => {
    const effectmq = async (line: string) => {
      const { code, stderr, stdout } = await broker.command(...line.split(" "))
      expect(code, stderr).toBe(0)
      return stdout
    }
    const made = ["exchange declare mail", "queue declare inbox", 'policy set short ^inbox$ {"max-length":2}']
    await Promise.all(made.map(effectmq))
    await effectmq("binding add mail inbox --key k")
    const channel = await (await open()).createConfirmChannel()
    for (const body of ["a", "b", "c"]) channel.publish("mail", "k", Buffer.from(body))
    await channel.waitForConfirms()
    expect(await effectmq("queue purge inbox")).toContain("2 messages")
    expect(await effectmq("binding list")).toMatch(/mail +k +queue +inbox/)
    await Promise.all(["exchange delete mail", "queue delete inbox"].map(effectmq))
    expect(await effectmq("queue list")).not.toContain("inbox")
  })

  it.runIf(hasCelery)("Celery: a task whose worker is killed is done by another", async () => {
    const worker = (name: string) => {
      const options = ["--pool=solo", "--without-gossip", "--without-mingle", "-l", "info", "-n", name]
      const variables = [`AMQP_URL=${url}//`, `PYTHONPATH=${script(".")}`, `WORKER=${name}`]
      return new Tool("env", [...variables, python, "-m", "celery", "-A", "celery_tasks", "worker", ...options])
    }
    const first = worker("first")
    const workers = [first]
    try {
      await first.says(/ready\./)
      const asker = new Tool("env", [`AMQP_URL=${url}//`, python, script("celery_tasks.py"), "slow"])
      await first.says(/slow begins on first/)
      first.kill("SIGKILL")
      const second = worker("second")
      workers.push(second)
      expect(await asker.exited, asker.stderr).toBe(0)
      expect(asker.stdout).toContain("ok done by second")
    } finally {
      for (const one of workers) one.kill("SIGKILL")
      await Promise.all(workers.map(({ exited }) => exited))
    }
  })
})
