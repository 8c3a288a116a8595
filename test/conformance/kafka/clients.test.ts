/**
 * Kafka clients as they are, each against one broker: what it writes it reads, with every codec it has; members share a topic; it finds
 * its place, and looks after topics.
 */
import { connectAsync } from "mqtt"
import { afterAll, beforeAll, describe, expect, it } from "vitest"
import { BrokerProcess, freePort } from "../../support/BrokerProcess.js"
import { adminOf, producerAt } from "../../support/Pipelines.js"
import { type Certificates, makeCertificates } from "../../support/Certificates.js"
import { isFull } from "../../support/Full.js"
import { needs } from "../../support/Tool.js"
import { until } from "../../support/Until.js"
import type { KafkaClient } from "./KafkaClient.js"
import { kafkajsClient } from "./Kafkajs.js"
import { kcatClient } from "./Kcat.js"
import { platformaticClient } from "./Platformatic.js"
import { confluentClient, hasModule, kafkaPythonClient } from "./PythonClients.js"
import { hasSarama, saramaClient } from "./Sarama.js"

const withModule = (client: KafkaClient, module: string): ReadonlyArray<KafkaClient> => {
  if (hasModule(module)) return [client]
  console.warn(`did not run: ${client.name}, which is not installed`)
  return []
}

const clients = [
  kafkajsClient,
  platformaticClient,
  ...(needs("kcat", "kcat") ? [kcatClient] : []),
  ...withModule(confluentClient, "confluent_kafka"),
  ...withModule(kafkaPythonClient, "kafka"),
  ...(isFull && hasSarama() ? [saramaClient] : [])
]

const mechanisms = ["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"] as const
const ada = { mechanism: mechanisms[0], username: "ada", password: "secret" }

describe("Kafka clients", () => {
  let broker: BrokerProcess
  let certificates: Certificates
  let tlsPort = 0
  const access = { port: 0 }

  beforeAll(async () => {
    certificates = makeCertificates()
    access.port = await freePort()
    tlsPort = await freePort()
    broker = await BrokerProcess.start({
      settings: {
        "kafka.tcp.port": access.port,
        "kafka.tls.port": tlsPort,
        "kafka.tls.certFile": certificates.certFile,
        "kafka.tls.keyFile": certificates.keyFile,
        "kafka.groups.initialDelayMs": 0,
        "auth.allowAnonymous": true
      }
    })
    const body = JSON.stringify({ password: ada.password, superuser: true })
    expect((await fetch(`${broker.adminUrl}/api/v1/users/ada`, { method: "PUT", body })).status).toBeLessThan(300)
  })
  afterAll(async () => {
    await broker?.remove()
    certificates?.remove()
  })

  const createTopic = async (name: string, partitions: number) => {
    const answer = await fetch(`${broker.adminUrl}/api/v1/topics/${name}`, {
      method: "PUT",
      body: JSON.stringify({ partitions })
    })
    expect(answer.status).toBe(201)
  }

  it("a wrong password lets nobody in", async () => {
    const wrong = { port: access.port, sasl: { ...ada, password: "wrong" } }
    for (const mechanism of mechanisms) {
      await expect(kafkajsClient.seek({ ...wrong, sasl: { ...wrong.sasl, mechanism } }, "any", 0)).rejects.toThrow()
    }
  })

  it("what MQTT clients publish Kafka clients read, and the other way round", async () => {
    const body = JSON.stringify({ partitions: 1, mqttFilter: "sensors/#" })
    expect((await fetch(`${broker.adminUrl}/api/v1/topics/sensors`, { method: "PUT", body })).status).toBe(201)
    const mqtt = await connectAsync(`mqtt://127.0.0.1:${broker.port}`)
    const heard: Array<string> = []
    mqtt.on("message", (name, payload) => heard.push(`${name}: ${payload}`))
    await mqtt.subscribeAsync("sensors/#", { qos: 1 })
    await mqtt.publishAsync("sensors/door", "open", { qos: 1 })
    // Its key is "k".
    await kafkajsClient.produce(access, "sensors", [["gzip", ["from Kafka"]]])
    await until(
      () => heard.length === 2,
      () => `the subscriber hears both: ${heard}`
    )
    expect(heard).toEqual(["sensors/door: open", "sensors/k: from Kafka"])
    await mqtt.endAsync()
    expect(await kafkajsClient.seek(access, "sensors", 0)).toEqual([0, 2, "open"])
  })

  it("records are rewritten by the rules that ask for it, and need the right to the new topic", async () => {
    const put = async (path: string, body: unknown) => {
      const answer = await fetch(`${broker.adminUrl}/api/v1/${path}`, { method: "PUT", body: JSON.stringify(body) })
      expect(answer.ok, await answer.text()).toBe(true)
    }
    const names = ["moved", "kept", "secret"]
    const rule = (name: string) => ({ action: "publish", source: `old/${name}/#`, regex: "^old/(.+)$", dest: "new/$1" })
    await put("config/mqtt.rewrite", { value: names.map((name) => ({ ...rule(name), records: name !== "kept" })) })
    await put("acl/rules/secret", { position: 1, effect: "deny", action: "publish", filter: "new/secret/#", who: {} })
    for (const name of names) await put(`topics/${name}`, { partitions: 1, mqttFilter: `old/${name}/#` })
    const mqtt = await connectAsync(`mqtt://127.0.0.1:${broker.port}`)
    const heard: Array<string> = []
    await mqtt.on("message", (name) => heard.push(name)).subscribeAsync(["old/#", "new/#"])
    const produce = (name: string) => kafkajsClient.produce(access, name, [["gzip", ["x"]]])
    await expect(produce("secret")).rejects.toThrow(/authoriz/i)
    await Promise.all(["moved", "kept"].map(produce))
    await until(() => heard.length === 2, "the subscriber hears both")
    expect(heard.sort()).toEqual(["new/moved/k", "old/kept/k"])
    await mqtt.endAsync()
  })

  it("effectmq group resets, shows with lag and deletes", async () => {
    const group = async (...args: ReadonlyArray<string>) => {
      const { code, stderr, stdout } = await broker.command("group", ...args)
      expect(code, stderr).toBe(0)
      return stdout
    }
    await kafkajsClient.produce(access, "bills", [["none", ["a", "b", "c"]]])
    await group("reset", "billing", "--topic", "bills", "--to", "1")
    expect(await group("show", "billing")).toMatch(/bills +0 +1 +3 +2/)
    expect(await kafkajsClient.consume(access, "bills", "billing", 2)).toEqual(["b", "c"])
    await group("delete", "billing")
    expect(await group("list")).not.toContain("billing")
  })

  it("effectmq group reset previews, and shifts the offset of one partition", async () => {
    await adminOf(broker).put("topics/invoices", { partitions: 2 })
    const producer = await producerAt(access.port)
    await producer.send({ topic: "invoices", messages: [0, 0, 0, 1, 1].map((partition) => ({ partition, value: "x" })) })
    await producer.disconnect()
    const reset = (options: string) => broker.command("group", "reset", "ledger", ...options.split(" "))
    const { ask, call } = adminOf(broker)
    const offsets = async () => (await call("GET", "groups/ledger")).partitions.map(({ offset }: { offset: number }) => offset)
    const post = (body: object) => ask("POST", "groups/ledger/reset", { topic: "invoices", ...body })
    const only = (...partitions: ReadonlyArray<number>) => ({ only: { partitions } })

    await post({ ...only(0, 0), to: "earliest" })
    expect(await offsets()).toEqual([0])
    expect((await post({ ...only(1), shift: 1 })).text).toContain("no offset to shift")
    expect((await reset("--to latest --dry-run")).stdout).toMatch(
      /invoices +0 +0 +3 +3 +3 +0.*skips 5 unread records in 1 topic/s
    )
    expect(await offsets()).toEqual([0])
    await post({ to: 1 })
    await reset("--topic invoices --partition 0 --shift 1")
    expect(await offsets()).toEqual([2, 1])
    expect(await reset("--shift -2")).toMatchObject({ code: 0 })
    expect(await offsets()).toEqual([0, 0])
    await post({ shift: Number.MAX_SAFE_INTEGER })
    expect(await offsets()).toEqual([3, 2])

    const invalid = [{}, { to: 0, shift: 1 }, { to: 0, ...only() }, { to: 0, ...only(0), topic: undefined }]
    for (const body of invalid) expect((await post(body)).status).toBe(400)
    expect((await post({ to: 0, ...only(0, 2) })).text).toContain("no partition 2")
    expect(await offsets()).toEqual([3, 2])
    expect(await call("GET", "groups?topic=invoices")).toMatchObject([{ group: "ledger" }])
    expect(await call("GET", "groups?topic=other")).toEqual([])
  })

  it("effectmq topic empty deletes the records and keeps the offsets, unless the topic is only compacted", async () => {
    const { ask, call, put } = adminOf(broker)
    await put("topics/drafts", { partitions: 2 })
    await put("topics/latest", { cleanup: "compact" })
    await call("POST", "records/latest", { key: "a", payload: "x" })
    for (const payload of "ab") await call("POST", "records/drafts", { partition: 1, payload })
    expect((await ask("POST", "records/drafts", { partition: 2, payload: "x" })).status).toBe(400)
    expect((await ask("POST", "partitions/drafts/trim", { partition: 2, beforeOffset: 0 })).status).toBe(400)
    expect((await ask("POST", "partitions/__consumer_offsets/trim", { partition: 0, beforeOffset: 0 })).status).toBe(404)
    expect((await broker.command("topic", "empty", "drafts")).stdout).toContain("Deleted 2 records")
    expect(await call("GET", "topics/drafts/partitions")).toMatchObject([{ endOffset: 0 }, { startOffset: 2, endOffset: 2 }])
    expect((await broker.command("topic", "empty", "latest")).stderr).toContain("compact-only")
  })

  it("emptying a topic keeps to its tenant, and is recorded as a change", async () => {
    const { call, put } = adminOf(broker)
    await put("tenants/archive")
    for (const tenant of ["default", "archive"]) {
      await put(`topics/letters?tenant=${tenant}`, { partitions: 1 })
      await call("POST", `records/letters?tenant=${tenant}`, { payload: "x" })
    }
    await broker.command("topic", "empty", "letters", "--tenant", "archive")
    expect(await call("GET", "topics/letters/partitions?tenant=archive")).toMatchObject([{ startOffset: 1 }])
    expect(await call("GET", "topics/letters/partitions")).toMatchObject([{ startOffset: 0, endOffset: 1 }])
    const change = { tenant: "archive", change: "records-delete", target: "letters", detail: "partition 0 before offset 1" }
    expect(await call("GET", "changes")).toContainEqual(expect.objectContaining(change))
  })

  describe.each(clients.map((client) => [client.name, client] as const))("%s", (name, client) => {
    const id = name.replace(/\W/g, "")

    it("reads what it wrote, with every codec, and finds its place", { timeout: 300_000 }, async () => {
      const batches = client.codecs.map((codec) => [codec, [`${codec} ${"x".repeat(200)}`, codec]] as const)
      const values = batches.flatMap(([, values]) => values)
      await client.produce(access, `codecs-${id}`, batches)
      expect(await client.consume(access, `codecs-${id}`, `codecs-${id}`, values.length)).toEqual(values)
      expect(await client.seek(access, `codecs-${id}`, 3)).toEqual([0, values.length, values[3]])
    })

    const { admin } = client
    if (admin !== undefined) {
      it("looks after topics", async () => {
        expect(await admin({ ...access, sasl: ada }, `admin-${id}`)).toEqual([3, "60000", true, false])
      })
    }

    it("comes in by TLS and with a password", async () => {
      for (const mechanism of mechanisms) {
        const secure = { port: tlsPort, caFile: certificates.caFile, sasl: { ...ada, mechanism } }
        await client.produce(secure, `secure-${id}`, [["none", [mechanism]]])
      }
      const named = { ...ada, mechanism: "SCRAM-SHA-512", username: "default:ada" } as const
      expect(await client.seek({ port: access.port, sasl: named }, `secure-${id}`, 0)).toEqual([0, mechanisms.length, "PLAIN"])
      expect(await client.seek({ port: access.port, sasl: ada }, `secure-${id}`, 1)).toEqual([
        0,
        mechanisms.length,
        mechanisms[1]
      ])
    })

    it("shares out partitions when members come and go", async () => {
      await createTopic(`shared-${id}`, 4)
      for (const strategy of client.strategies) {
        const group = `shared-${id}-${strategy.replace(/\W/g, "")}`
        expect(await client.share(access, `shared-${id}`, group, 4, strategy)).toEqual([2, 2])
      }
    })
  })
})
