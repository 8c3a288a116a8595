/**
 * `doctor`, `queue show`, units and the refusals of `pub`, against a broker.
 */
import { join } from "node:path"
import amqp from "amqplib"
import { afterAll, beforeAll, describe, expect, it } from "vitest"
import { makeCertificates } from "../support/Certificates.js"
import type { Report } from "../../services/cli/src/doctor/diagnose.js"
import { type Broker, startBroker, temporaryDirectory } from "../../services/cli/test/cliProcess.js"

const timeout = 180_000

let directory: Awaited<ReturnType<typeof temporaryDirectory>>
let certificates: ReturnType<typeof makeCertificates>
let broker: Broker

const start = async (...more: ReadonlyArray<string>) => {
  const settings = [
    ...["amqp.tcp.port=0", "mqtt.tls.port=0", "mqtt.wss.port=0", "mqtt.retained.payloadBytesMax=4B"],
    ...[`mqtt.tls.certFile=${certificates.certFile}`, `mqtt.tls.keyFile=${certificates.keyFile}`, ...more]
  ]
  broker = await startBroker(
    join(directory.path, "data"),
    settings.flatMap((setting) => ["--set", setting])
  )
}

beforeAll(async () => {
  directory = await temporaryDirectory()
  certificates = makeCertificates()
  await start()
}, timeout)

afterAll(async () => {
  await broker?.stop("SIGKILL")
  await directory?.remove()
  certificates?.remove()
})

const api = (path: string, method = "GET", body?: object) =>
  fetch(`${broker.adminUrl}/api/v1/${path}`, {
    method,
    ...(body && { body: JSON.stringify(body), headers: { "content-type": "application/json" } })
  })

const codesOf = (stdout: string) =>
  (JSON.parse(stdout) as Report).checks.flatMap(({ findings }) => findings.map(({ code }) => code))

describe("against a broker", { timeout }, () => {
  it("topic create reads units, and explains a refusal", async () => {
    const created = await broker.run(["topic", "create", "orders", "--retention-ms", "7d", "--retention-bytes", "1GiB", "--json"])
    expect(JSON.parse(created.stdout)).toMatchObject({ retentionMs: 604_800_000, retentionBytes: 2 ** 30 })
    expect(await broker.run(["topic", "create", "copies", "--replicas", "3"])).toMatchObject({
      code: 2,
      stderr: expect.stringContaining('invalid replicas "3": each replica needs its own node, and only 1 node stores data')
    })
  })

  it("the admin API states once what it expected", async () => {
    expect(await (await api("sessions?limit=0")).json()).toMatchObject({
      message: "limit: expected a number between 1 and 10000, got 0"
    })
  })

  it("pub prints why the broker refused a message", async () => {
    expect(await broker.run(["pub", "-t", "large", "-m", "12345", "-r", "-q", "2"])).toMatchObject({
      code: 1,
      stderr: expect.stringContaining(
        "refused the message: quota exceeded (151): the message exceeds a limit for retained messages"
      )
    })
    await api("config/mqtt.retainAvailable", "PUT", { value: false })
    expect(await broker.run(["pub", "-t", "small", "-m", "1", "-r"])).toMatchObject({
      code: 1,
      stderr: "effectmq: the broker does not take the message: retained messages are not supported (154)\n"
    })
  })

  it("queue show lists counts, bindings and consumers, and the broker keeps the queue's history", async () => {
    const connection = await amqp.connect(/amqp:\/\/\S+/.exec(broker.banner)?.[0] ?? "")
    const channel = await connection.createConfirmChannel()
    await channel.assertQueue("jobs")
    await channel.bindQueue("jobs", "amq.direct", "job")
    for (const job of ["a", "b", "c"]) channel.sendToQueue("jobs", Buffer.from(job))
    await channel.waitForConfirms()
    await channel.prefetch(1)
    await new Promise((resolve) => channel.consume("jobs", resolve, { consumerTag: "worker" }))
    const { stdout } = await broker.run(["queue", "show", "jobs"])
    for (const line of [/^ready +2 /m, /^unacked +1$/m, /^amq\.direct +job /m, /^worker +amqp-/m]) expect(stdout).toMatch(line)
    const samplesAt = async (path: string) => ((await (await api(path)).json()) as { samples: Array<object> }).samples.at(-1)
    await expect
      .poll(() => samplesAt("amqp/details/queues/jobs/history"))
      .toMatchObject({ ready: 2, unacknowledged: 1, published: 3 })
    await expect.poll(() => samplesAt("history")).toMatchObject({ dataBytes: expect.any(Number) })
    await connection.close()
  })

  it("doctor reports findings, fails on them with --strict, and remembers a backup across a restart", async () => {
    await api("topics/events", "PUT", {})
    const before = await broker.run(["doctor", "--strict", "--json"])
    expect(before.code).toBe(1)
    const expected = ["no-retention", "single-node", "certificate-expiring", "no-authentication", "no-backup"]
    expect(codesOf(before.stdout)).toEqual(expect.arrayContaining(expected))
    await (await api("backup")).arrayBuffer()
    await broker.stop()
    await start("admin.dashboard.enabled=false")
    // These two depend on the machine that runs the test.
    const after = await broker.run(["doctor", "--skip", "disks", "--skip", "health"])
    expect(after).toMatchObject({ code: 0, stdout: expect.stringMatching(/^ok +backups +The last backup was made/m) })
  })

  it("serves no dashboard and keeps no history of queues if the dashboard is disabled", async () => {
    expect((await fetch(broker.adminUrl)).status).toBe(404)
    expect(await (await api("amqp/details/queues/jobs/history")).json()).toEqual({ samples: [] })
  })
})
