/**
 * The audit topic of one node: what all protocols leave in it, and what `effectmq audit verify` says of records that were changed on the disk.
 */
import { join } from "node:path"
import process from "node:process"
import type { AuditRecord } from "@effectmq/schemas/admin/Audit"
import { chained } from "@effectmq/schemas/admin/AuditChain"
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import { auditTopic } from "@effectmq/schemas/ReservedTopics"
import * as FileEngine from "@effectmq/storage/FileEngine"
import { connect } from "amqplib"
import { Kafka, logLevel } from "kafkajs"
import { connectAsync } from "mqtt"
import { expect, it, onTestFinished } from "vitest"
import { appendBatch, idOf, plainOptions, run, start } from "../../packages/storage/test/Support.js"
import { BrokerProcess, freePort } from "../support/BrokerProcess.js"
import { admin } from "../support/KnownSecrets.js"
import { until } from "../support/Until.js"
import { openRhea } from "./amqp10/Rhea.js"
import { Wire } from "./amqp10/Wire.js"

const password = "a password that must stay out"

it("has logins, denials and the changes of all protocols, goes on after kill -9, and shows what was altered", async () => {
  const registryPort = await freePort()
  const broker = await BrokerProcess.start({
    settings: { "audit.enabled": true, "kafka.groups.initialDelayMs": 0, "registry.http.port": registryPort },
    hasAllProtocols: true
  })
  onTestFinished(() => broker.remove())
  const recordsOf = async (chain: string): Promise<ReadonlyArray<AuditRecord>> =>
    (await admin(broker, "GET", `audit/${chain}`)).records
  await admin(broker, "PUT", "users/root", { password, superuser: true })
  await admin(broker, "PUT", "users/alice", { password })
  await admin(broker, "PUT", "acl/default", { effect: "deny" })

  const url = `mqtt://127.0.0.1:${broker.port}`
  const options = { username: "alice", clientId: "lamp", protocolVersion: 5, reconnectPeriod: 0 } as const
  for (let tries = 0; tries < 3; tries++) await expect(connectAsync(url, { ...options, password: "wrong" })).rejects.toThrow()
  const alice = await connectAsync(url, { ...options, password })
  await expect(alice.publishAsync("doors/open", "", { qos: 1 })).rejects.toThrow()
  await alice.endAsync()
  const sasl = { mechanism: "scram-sha-256", username: "root", password } as const
  const client = new Kafka({
    brokers: [`127.0.0.1:${broker.kafkaPort}`],
    clientId: "tool",
    sasl,
    logLevel: logLevel.NOTHING
  })
  const [kafka, producer] = [client.admin(), client.producer()]
  await kafka.createTopics({ topics: [{ topic: "orders" }] })
  expect(await kafka.listTopics()).not.toContain(auditTopic)
  await expect(kafka.deleteTopics({ topics: [auditTopic] })).rejects.toThrow()
  await producer.connect()
  await producer.send({ topic: "orders", messages: [{ partition: 0, value: "one" }] })
  await producer.disconnect()
  await kafka.setOffsets({ groupId: "billing", topic: "orders", partitions: [{ partition: 0, offset: "1" }] })
  await kafka.setOffsets({ groupId: "billing", topic: "orders", partitions: [{ partition: 0, offset: "0" }] })
  await kafka.deleteGroups(["billing"])
  await kafka.deleteTopicRecords({ topic: "orders", partitions: [{ partition: 0, offset: "1" }] })
  await kafka.disconnect()
  const rhea = await openRhea({ port: broker.amqpPort, username: "root", password })
  expect(await rhea.send("/queue/invoices", { body: "one" })).toBe("accepted")
  await rhea.close()
  const wire = await Wire.open(broker.amqpPort, { login: `root:${password}` })
  await wire.manage("DELETE", "/queues/invoices/messages")
  await wire.close()
  const amqp = await connect({ hostname: "127.0.0.1", port: broker.amqpPort, username: "root", password })
  const channel = await amqp.createChannel()
  await channel.assertExchange("billing", "fanout")
  await channel.purgeQueue("invoices")
  await amqp.close()
  await admin(broker, "PUT", "sealed/topic/orders")
  const setMode = async (user: string) => {
    const headers = { authorization: `Basic ${btoa(`${user}:${password}`)}` }
    const body = JSON.stringify({ mode: "READONLY" })
    return (await fetch(`http://127.0.0.1:${registryPort}/mode/orders-value`, { method: "PUT", headers, body })).status
  }
  expect([await setMode("alice"), await setMode("root")]).toEqual([403, 200])
  process.kill(broker.pid, "SIGHUP")
  await until(async () => (await recordsOf("changes")).some(({ action }) => action === "config-reload"), "the reload is audited")
  for (const method of ["PATCH", "DELETE"])
    expect((await fetch(`${broker.adminUrl}/api/v1/topics/${auditTopic}`, { method })).status).toBe(404)
  await broker.stop()

  await broker.start({ "admin.token": "the right token of the administrators" })
  const guesses = [
    await fetch(`${broker.adminUrl}/api/v1/users`, { headers: { authorization: "Bearer a guess that must stay out" } }),
    await fetch(`${broker.adminUrl}/api/v1/sign-in`, { method: "POST", body: JSON.stringify({ token: "it must stay out too" }) })
  ]
  expect(guesses.map(({ status }) => status)).toEqual([401, 401])
  await broker.stop()

  await broker.start()
  await admin(broker, "DELETE", "topics/orders")
  await broker.kill9()
  await broker.start()
  const [changes, access] = [await recordsOf("changes"), await recordsOf("access")]
  const some = (...wanted: ReadonlyArray<object>) => expect.arrayContaining(wanted.map((one) => expect.objectContaining(one)))
  expect(changes).toEqual(
    some(
      { kind: "metadata-change", action: "PutUser", target: "alice", by: "admin API", address: "127.0.0.1" },
      { action: "CreateTopic", target: "orders", by: "Kafka, user root", clientId: "tool" },
      { action: "PutAmqp", target: "exchange/billing", by: "AMQP, user root" },
      { action: "PutAmqp", target: "queue/invoices", by: "AMQP, user root" },
      { action: "amqp-queue-purge", target: "invoices", by: "AMQP, user root", detail: "messages: 1" },
      { action: "amqp-queue-purge", target: "invoices", by: "AMQP, user root", detail: "messages: 0" },
      { action: "group-delete", target: "billing", by: "Kafka, user root" },
      { action: "records-delete", target: "orders", detail: "partition 0 before offset 1" },
      { action: "PutDefinition", target: "sealed/topic/orders" },
      { action: "offsets-reset", target: "billing", by: "Kafka, user root", detail: "orders/0 from 1 to 0" },
      { kind: "metadata-change", action: "PutDefinition", by: "schema registry, user root" },
      { kind: "admin-change", action: "topic-delete", target: "orders" }
    )
  )
  // The time for a summary may come between two tries.
  const failures = access.filter(({ kind }) => kind === "login-failed")
  expect(failures.flatMap(({ by, count = 1, detail }) => Array.from({ length: count }, () => by ?? detail))).toEqual([
    "alice",
    "alice",
    "alice",
    "not the admin token",
    "not the admin token"
  ])
  expect(access).toEqual(
    some(
      { kind: "login", by: "alice", clientId: "lamp" },
      { kind: "login", by: "root", clientId: "tool" },
      { kind: "denied", by: "schema registry, user alice", target: "/mode/orders-value" },
      { kind: "denied", target: "doors/open" }
    )
  )
  expect(JSON.stringify([changes, access])).not.toMatch(/must stay out|scrypt|argon/)
  const found = await broker.command("audit", "search", "--since", "1h", "--contains", "doors")
  expect(found.stdout, found.stderr).toMatch(/^TIME.*\n.*denied +default +alice +127.0.0.1 lamp +publish doors\/open.*\n$/)
  const verified = await broker.command("audit", "verify")
  const head = /head (changes:\S+)/.exec(verified.stdout)?.[1] ?? verified.stderr

  const verifiedWith = async (records: ReadonlyArray<AuditRecord>) => {
    await broker.stop()
    const files = await start(FileEngine.layer({ directory: join(broker.dataDir, "shards") }))
    await run(files.engine.remove(idOf(auditTopic)))
    const builder = new RecordBatchBuilder()
    for (const record of records) builder.append(record.atMs, "writer/0", Buffer.from(JSON.stringify(record)))
    await appendBatch(await files.open(auditTopic, plainOptions), builder.finish())
    await files.close()
    await broker.start()
    return broker.command("audit", "verify", "--expect", head)
  }
  expect(await verifiedWith(changes.with(2, { ...changes[2], by: "somebody else" }))).toMatchObject({
    code: 1,
    stderr: expect.stringContaining("record 2 was altered")
  })
  const forged: Array<AuditRecord> = []
  for (const { hash: _, ...entry } of changes.toSpliced(2, 1))
    forged.push(chained(entry, forged.length, forged.at(-1)?.hash ?? ""))
  expect((await verifiedWith(forged)).stderr).toContain("records were removed or rewritten")
}, 180_000)
