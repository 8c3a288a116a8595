/**
 * Follows "Moving from Kafka" with real applications that are far behind. Each changes only its address, and neither skips nor rereads a record.
 */
import { execFile } from "node:child_process"
import { mkdtempSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { fileURLToPath } from "node:url"
import { promisify } from "node:util"
import { expect, it, onTestFailed, onTestFinished } from "vitest"
import { freePort } from "../../support/BrokerProcess.js"
import { Broker, expectEqualLogs, Site, stepsOf } from "../../support/MirrorSites.js"
import { until } from "../../support/Until.js"
import { installed } from "../installs.mjs"
import { compile, java, readTopic } from "../kafka/apps/Apps.js"
import { runTool, startKafka } from "../kafka/KafkaPeer.js"
import { startPeer } from "../PeerProcess.js"

const partitions = [0, 1]
const [startOffset, endOffset] = [777, 70_000]
const total = partitions.length * (endOffset - startOffset)

const here = (name: string): string => fileURLToPath(new URL(name, import.meta.url))

const linesOf = async (command: string, words: ReadonlyArray<string>): Promise<ReadonlyArray<string>> => {
  const env = { ...process.env, PYTHONPATH: join(installed("librdkafka"), "python") }
  const { stdout } = await promisify(execFile)(command, words, { env, timeout: 120_000, maxBuffer: 2 ** 26 })
  return stdout.split("\n").filter((line) => /^\d+ \d+$/.test(line))
}

const runJava = (peer: string, classes: string, words: ReadonlyArray<string>) => {
  const flags = ["-Xmx768m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Dorg.slf4j.simpleLogger.defaultLogLevel=error"]
  return linesOf("java", [...flags, "-cp", `${join(installed(peer), "jars", "*")}:${classes}`, ...words])
}

it("Java and librdkafka consumers, a Flink savepoint and an exactly-once Streams application resume exactly", {
  timeout: 900_000
}, async () => {
  const folder = mkdtempSync(join(tmpdir(), "effectmq-moving-"))
  const [kafka, target] = await Promise.all([startKafka(), Broker.start()])
  onTestFinished(async () => {
    await Promise.all([kafka.stop(), target.remove()])
    rmSync(folder, { recursive: true })
  })
  onTestFailed(() => console.log(target.process.output.slice(-5000)))
  const [source, oldAddress] = [new Site(kafka.port), `127.0.0.1:${kafka.port}`]
  await compile("Pipeline.java", folder)
  await linesOf("javac", [
    "-proc:none",
    "-cp",
    join(installed("flink"), "jars", "*"),
    "-d",
    folder,
    here("FlinkJob.java"),
    here("Reader.java")
  ])
  for (const topic of ["orders", "counts-in", "counts-out"]) await source.createTopic(topic, partitions.length)
  const feed = async (topic: string, batchCount: number) => {
    for (const partition of partitions)
      for (let batch = 0; batch < batchCount; batch++)
        await source.produce(topic, partition, Array(1000).fill(String(partition)), { codec: "gzip" })
  }
  await feed("orders", endOffset / 1000)
  // A copy that numbers the records anew would be off by this much.
  for (const partition of partitions) await source.deleteBefore("orders", partition, startOffset)

  const [create, status, promote, remove, ...others] = stepsOf(
    "docs/how-to/moving-from-kafka.md",
    "Copy topics and consumer groups",
    { target },
    { "old-kafka:9092": oldAddress }
  )
  expect(others).toEqual([])
  await create()

  const readers = {
    java: (address: string, count: number) => runJava("kafka-apps", folder, ["Reader", address, "java", String(count)]),
    librdkafka: (address: string, count: number) => linesOf("python3", [here("reader.py"), address, "librdkafka", String(count)]),
    flink: (address: string, count: number) =>
      runJava("flink", folder, ["FlinkJob", address, join(folder, "savepoints"), String(count)])
  }
  const readBefore = new Map<string, ReadonlyArray<string>>()
  for (const [name, read] of Object.entries(readers)) readBefore.set(name, await read(oldAddress, 20_000))
  /** Its state directory is new each time, so it restores its store from the changelog. */
  const runStreams = async (address: string, outputCount: number) => {
    const streams = await startPeer("streams", () => java(["Pipeline", address, "counts", "streams"], folder))
    try {
      await until(
        async () => (await readTopic(address, "counts-out")).length >= outputCount,
        () => `Streams has caught up: ${streams.output()}`,
        120_000
      )
    } finally {
      await streams.stop()
    }
  }
  await feed("counts-in", 3)
  await runStreams(oldAddress, 6000)
  await feed("counts-in", 2)

  await until(async () => /^counts-in +copying +2 +0 /m.test(await status()), "the lag is small")
  expect(await promote()).toContain("promoted")
  await remove()
  await kafka.stop()

  for (const [name, read] of Object.entries(readers)) {
    const before = readBefore.get(name) ?? []
    expect(total - before.length, `${name} lags`).toBeGreaterThan(100_000)
    const lines = [...before, ...(await read(target.address, total - before.length))]
    for (const partition of partitions) {
      const offsets = lines.filter((line) => line.startsWith(`${partition} `)).map((line) => Number(line.slice(2)))
      const wrongAt = offsets.findIndex((offset, index) => offset !== startOffset + index)
      expect([offsets.length, offsets[wrongAt]], `${name}, partition ${partition}`).toEqual([endOffset - startOffset, undefined])
    }
  }
  await runStreams(target.address, 10_000)
  const expected = partitions.flatMap((partition) => Array.from({ length: 5000 }, (_, count) => `${partition}:${count}`))
  expect((await readTopic(target.address, "counts-out")).toSorted()).toEqual(expected.toSorted())
})

it("logs in at Apache Kafka with SCRAM, renews its session, copies ACLs, and stops a topic that is created again", {
  timeout: 300_000
}, async () => {
  const [port, saslPort, controllerPort] = [await freePort(), await freePort(), await freePort()]
  const properties = [
    `listeners=PLAINTEXT://127.0.0.1:${port},SASL_PLAINTEXT://127.0.0.1:${saslPort},CONTROLLER://127.0.0.1:${controllerPort}`,
    `controller.quorum.voters=1@127.0.0.1:${controllerPort}`,
    "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT",
    "sasl.enabled.mechanisms=SCRAM-SHA-512",
    "listener.name.sasl_plaintext.scram-sha-512.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required;",
    "connections.max.reauth.ms=3000",
    "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super.users=User:ANONYMOUS"
  ]
  const [kafka, target] = await Promise.all([startKafka(properties, port), Broker.start()])
  onTestFinished(async () => void (await Promise.all([kafka.stop(), target.remove()])))
  onTestFailed(() => console.log(target.process.output.slice(-5000)))
  const source = new Site(port)
  await source.createTopic("orders", 1, { "retention.ms": "-1" })
  await source.produce("orders", 0, ["first"])
  await source.commit("billing", "orders", 0, 1)
  const user = ["--entity-type", "users", "--entity-name", "copier", "--add-config", "SCRAM-SHA-512=[password=secret]"]
  await runTool("org.apache.kafka.tools.ConfigCommand", ["--bootstrap-server", `127.0.0.1:${port}`, "--alter", ...user])
  // The rights that the reference lists: Read and DescribeConfigs on the topic, Describe on the group and on the cluster.
  const grants = [
    [2, "orders", 3],
    [2, "orders", 10],
    [3, "billing", 8],
    [4, "kafka-cluster", 8]
  ] as const
  const creations = grants.map(([resourceType, resourceName, operation]) => ({
    resourceType,
    resourceName,
    operation,
    principal: "User:copier",
    host: "*",
    permissionType: 3
  }))
  await source.call("CreateAcls", 3, { creations })
  // The copied ACLs close the topic and the group to this test's own client, which is a superuser only at the source.
  await target.admin("PUT", "acl/rules/test", { who: { user: "$anonymous" }, filter: "#", effect: "allow", action: "all" })
  await target.admin("PUT", "acl/rules/groups", {
    who: { user: "$anonymous" },
    filter: "$groups/#",
    effect: "allow",
    action: "all"
  })

  const url = `kafka://copier:secret@127.0.0.1:${saslPort}`
  const created = await target.process.command(
    "mirror",
    "create",
    "old",
    url,
    "--mechanism",
    "SCRAM-SHA-512",
    "--topic",
    "*",
    "--acls"
  )
  expect(created).toMatchObject({ code: 0, stderr: "" })
  await expectEqualLogs(source, target, "orders")
  await until(async () => (await target.committed("billing", "orders", 0)).committedOffset === 1, "the offset is copied")
  await until(async () => (await target.admin("GET", "acl")).rules.length === grants.length + 2, "the ACLs are copied")
  await source.call("IncrementalAlterConfigs", 1, {
    resources: [{ resourceType: 2, resourceName: "orders", configs: [{ name: "retention.ms", value: "86400000" }] }]
  })
  await until(async () => (await target.configs("orders"))["retention.ms"] === "86400000", "the config is copied")
  await source.produce("orders", 0, ["after the first session"])
  await expectEqualLogs(source, target, "orders")

  await source.call("DeleteTopics", 5, { topicNames: ["orders"], timeoutMs: 30_000 })
  await source.createTopic("orders")
  await source.produce("orders", 0, ["a", "b", "c"])
  await target.shows("old", /deleted and created again/)
  expect(await target.offset("orders", 0, -1)).toBe(2)
})
