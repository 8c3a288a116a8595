/**
 * The broker beside Apache Kafka 3.9: the requests that Kafka 4 has dropped, configs, `__consumer_offsets`, a move, and the way back.
 */
import { execFile } from "node:child_process"
import { once } from "node:events"
import { createServer } from "node:http"
import type { AddressInfo } from "node:net"
import { join } from "node:path"
import { fileURLToPath } from "node:url"
import { promisify } from "node:util"
import { afterAll, beforeAll, expect, it, onTestFinished } from "vitest"
import type { Fields } from "../../conformance/RawKafkaClient.js"
import { freePort } from "../../support/BrokerProcess.js"
import { Broker, expectEqualLogs, Site } from "../../support/MirrorSites.js"
import { gzipped, oldMessage, oldMessagesIn } from "../../support/messageSets.js"
import { installed } from "../installs.mjs"
import { runTool, startKafka } from "../kafka/KafkaPeer.js"

const beside = (name: string) => fileURLToPath(new URL(name, import.meta.url))
const addressOf = ({ port }: Site) => `127.0.0.1:${port}`
const run = async (command: string, words: ReadonlyArray<string>, env = {}) =>
  (await promisify(execFile)(command, words, { env: { ...process.env, ...env }, timeout: 60_000 })).stdout
const python = (peer: string, ...words: ReadonlyArray<string>) =>
  run("python3", words, { PYTHONPATH: join(installed(peer), "python") })

const timestampMs = Date.now()
const claims = [{ alg: "none" }, { sub: "copier", exp: Math.floor(timestampMs / 1000) + 3600 }]
const token = `${claims.map((part) => Buffer.from(JSON.stringify(part)).toString("base64url")).join(".")}.`
let peer: Awaited<ReturnType<typeof startKafka>>
let kafka: Site
let ours: Broker
let tokenPort: number

beforeAll(async () => {
  const [port, controllerPort] = [await freePort(), await freePort()]
  tokenPort = await freePort()
  const properties = [
    `listeners=PLAINTEXT://127.0.0.1:${port},SASL_PLAINTEXT://127.0.0.1:${tokenPort},CONTROLLER://127.0.0.1:${controllerPort}`,
    `controller.quorum.voters=1@127.0.0.1:${controllerPort}`,
    "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT",
    "sasl.enabled.mechanisms=OAUTHBEARER",
    'listener.name.sasl_plaintext.oauthbearer.sasl.jaas.config=org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required unsecuredLoginStringClaim_sub="broker";',
    "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super.users=User:ANONYMOUS;User:copier"
  ]
  ;[peer, ours] = await Promise.all([startKafka(properties, port, "kafka3"), Broker.start()])
  kafka = new Site(port)
}, 180_000)
afterAll(() => Promise.all([peer?.stop(), ours?.remove()]))

const same = async <A>(act: (site: Site) => Promise<A>, what?: string): Promise<A> => {
  const wanted = await act(kafka)
  expect.soft(await act(ours), what).toEqual(wanted)
  return wanted
}

/** The texts of errors may differ, and so may the way in which messages are packed. */
const sameAnswer = (name: string, version: number, request: Fields) =>
  same(async (site) => {
    const plain = (key: string, value: Fields) =>
      key === "errorMessage" ? undefined : key === "records" ? oldMessagesIn(Buffer.from(value?.data ?? [])) : value
    return JSON.parse(JSON.stringify(await site.call(name, version, request), plain))
  }, `${name} ${version}`)

it("answers the versions that Kafka 4 has dropped as Kafka 3 does", async () => {
  await same((site) => site.createTopic("old"))
  const [topic, timeoutMs] = ["old", 10_000]
  for (const version of [0, 1, 1])
    await sameAnswer("CreateTopics", version, { topics: [{ name: `v${version}`, numPartitions: 1, replicationFactor: 1 }] })
  await sameAnswer("DeleteTopics", 0, { topicNames: ["v0"], timeoutMs })
  const good = (magic: number) =>
    Buffer.concat([oldMessage("k", null, { magic, timestampMs }), oldMessage(null, "v", { magic, timestampMs })])
  for (const [version, records] of [
    [0, good(0)],
    [1, good(0)],
    [2, good(1)],
    [2, gzipped(good(1))],
    [2, good(1).fill(0, 12, 16)]
  ] as const)
    await sameAnswer("Produce", version, {
      acks: -1,
      timeoutMs,
      topicData: [{ name: topic, partitionData: [{ index: 0, records }] }]
    })
  for (const version of [0, 1, 2, 3])
    await sameAnswer("Fetch", version, {
      topics: [{ topic, partitions: [{ partition: 0, fetchOffset: 0, partitionMaxBytes: 10_000 }] }]
    })
  for (const timestamp of [-1, -2])
    await sameAnswer("ListOffsets", 0, {
      replicaId: -1,
      topics: [{ name: topic, partitions: [{ partitionIndex: 0, timestamp }] }]
    })
  for (const version of [0, 1])
    await sameAnswer("OffsetForLeaderEpoch", version, { topics: [{ topic, partitions: [{ partition: 0, leaderEpoch: 0 }] }] })
  await sameAnswer("CreateAcls", 0, {
    creations: [{ resourceType: 2, resourceName: topic, principal: "User:a", host: "*", operation: 3, permissionType: 3 }]
  })
  const filter = {
    resourceTypeFilter: 2,
    resourceNameFilter: topic,
    principalFilter: null,
    hostFilter: null,
    operation: 1,
    permissionType: 1
  }
  await expect.poll(async () => (await kafka.call("DescribeAcls", 0, filter)).resources, { timeout: 10_000 }).toHaveLength(1)
  await sameAnswer("DescribeAcls", 0, filter)
  await sameAnswer("DeleteAcls", 0, { filters: [filter] })
})

it("serves the Java client 0.10.2 and aiokafka 0.8", async () => {
  await same((site) => site.createTopic("old-java"))
  const java = ["-XX:TieredStopAtLevel=1", "-cp", join(installed("kafka-0.10"), "jars", "*"), beside("OldClient.java")]
  const lines = await same((site) => run("java", [...java, addressOf(site), String(timestampMs)]))
  expect(lines.trim().split("\n")).toHaveLength(200)
  const program = `import asyncio, sys, aiokafka, kafka.protocol.admin as protocol
async def main():
    client = aiokafka.AIOKafkaClient(bootstrap_servers=sys.argv[1])
    await client.bootstrap()
    print(await client.send(1, protocol.CreateTopicsRequest[1]([("aio", 1, 1, [], [])], 10000, False)))
    await client.close()
asyncio.run(main())`
  expect(await same((site) => python("aiokafka", "-c", program, addressOf(site)))).toContain("error_code=0")
})

it("has commits in __consumer_offsets that Kafka's formatter reads", async () => {
  await ours.createTopic("watched")
  await ours.commit("monitored", "watched", 0, 42)
  const count = (await ours.read("__consumer_offsets", 0)).records.size
  const words = [
    "--bootstrap-server",
    ours.address,
    "--topic",
    "__consumer_offsets",
    "--from-beginning",
    "--max-messages",
    String(count)
  ]
  const formatter = ["--formatter", "org.apache.kafka.tools.consumer.OffsetsMessageFormatter"]
  expect(await runTool("org.apache.kafka.tools.consumer.ConsoleConsumer", [...words, ...formatter], "", "kafka3")).toMatch(
    /"group":"monitored","topic":"watched","partition":0.*"offset":42,.*"metadata":"note"/
  )
})

/** Tools such as Terraform manage the configs whose source is the topic. */
const ownConfigsOf = async (site: Site, resourceName: string) => {
  const { results } = await site.call("DescribeConfigs", 4, {
    resources: [{ resourceType: 2, resourceName, configurationKeys: null }]
  })
  return Object.fromEntries(
    results[0].configs.flatMap(({ configSource, name, value }: Fields) => (configSource === 1 ? [[name, value]] : []))
  )
}

it("takes every topic config of Kafka 3, and shows the same ones as set", async () => {
  await same((site) => site.createTopic("plain"))
  await same((site) => ownConfigsOf(site, "plain"))
  const all = await kafka.configs("plain")
  await same((site) => site.createTopic("configured", 1, all))
  expect(await same((site) => ownConfigsOf(site, "configured"))).toEqual(all)
})

/** These have the defaults of Kafka 4, or our own. docs/how-to/moving-from-kafka.md lists them. */
const otherDefaults = /^((log\.)?(segment\.bytes|message\.timestamp\.after\.max\.ms)|fetch\.max\.bytes|group\.max\.size)$/
/** These describe the node and its listeners. */
const ofNode = /listener|^(broker\.id|node\.id|process\.roles|sasl\..*|effectmq\..*)$/
/** Kafka 3 does not have these. The differential test compares them with Kafka 4. */
const ofKafka4 =
  /^((log\.)?remote\.copy\.lag\.(bytes|ms)|max\.decompressed\.message\.bytes|errors\.deadletterqueue\.group\.enable)$/

it("gives the configs of topics and brokers the values, types, sources and synonyms of Kafka", async () => {
  const compare = async (resourceType: number, resourceName: string) => {
    const describe = async (site: Site): Promise<ReadonlyArray<Fields>> => {
      const resources = [{ resourceType, resourceName, configurationKeys: null }]
      return (await site.call("DescribeConfigs", 4, { resources, includeSynonyms: true })).results[0].configs
    }
    const names = (await describe(ours)).map(({ name }) => name).filter((name) => !ofNode.test(name) && !ofKafka4.test(name))
    const lineOf = ({ configSource, configType, name, synonyms, value }: Fields) => {
      const shown = (text: string) => (otherDefaults.test(name) ? "" : text)
      return `${name}=${shown(value)} type ${configType} from ${configSource} ${synonyms.map((one: Fields) => `${one.source}:${one.name}=${shown(one.value)}`)}`
    }
    const lines = await same(async (site) =>
      (await describe(site))
        .filter(({ name }) => names.includes(name))
        .map(lineOf)
        .sort()
    )
    expect(lines.length).toBeGreaterThan(30)
  }
  const setLimit = async (value: string | null) => {
    const configs = [{ name: "message.max.bytes", configOperation: value === null ? 1 : 0, value }]
    await sameAnswer("IncrementalAlterConfigs", 1, { resources: [{ resourceType: 4, resourceName: "", configs }] })
    for (const site of [kafka, ours])
      await expect
        .poll(() => site.configs("plain"), { timeout: 10_000 })
        .toMatchObject({ "max.message.bytes": value ?? "1048588" })
  }
  for (const limit of ["2000000", null]) {
    await setLimit(limit)
    await compare(2, "plain")
    await compare(2, "configured")
    await compare(4, "1")
  }
})

it("serves the calls that Terraform's provider and Telegraf's consumer make through Sarama", async () => {
  const [cwd, env] = [installed("sarama"), { ...process.env, CGO_ENABLED: "0" }]
  await promisify(execFile)("go", ["build", "-o", "tools", beside("tools.go")], { cwd, env })
  const tool = (name: string) => same((site) => run(join(cwd, "tools"), [name, addressOf(site)]))
  expect(await tool("terraform")).toContain("map[retention.ms:604800000]\n3\n")
  await same((site) => site.createTopic("telegraf"))
  for (const [offset, codec] of (["none", "gzip", "lz4"] as const).entries()) {
    await same((site) => site.produce("telegraf", 0, [], { codec, records: [[codec, 20, timestampMs]] }))
    // Each run continues at the offset that the run before it has committed.
    expect(await tool("telegraf")).toBe(`${offset} ${codec} 20 ${timestampMs}\n`)
  }
}, 300_000)

it("moves from Kafka only with consent to open rights, and back with the groups' offsets", async () => {
  await kafka.createTopic("orders", 1, { "retention.ms": "-1" })
  await kafka.produce("orders", 0, ["a", "b", "c"])
  await kafka.call("CreateAcls", 1, {
    creations: [{ resourceType: 2, resourceName: "orders", principal: "User:reader", host: "*", operation: 3, permissionType: 3 }]
  })
  // The copied ACL closes the topic to this test's own client, which has no name.
  await ours.admin("PUT", "acl/rules/test", { who: { user: "$anonymous" }, filter: "orders", effect: "allow", action: "all" })
  const login = [
    `kafka://:${token}@127.0.0.1:${tokenPort}`,
    "--mechanism",
    "OAUTHBEARER",
    "--sasl-extension",
    "logicalCluster=lkc-1"
  ]
  expect(await ours.process.command("mirror", "create", "old", ...login, "--topic", "orders", "--acls")).toMatchObject({
    code: 0
  })
  await expectEqualLogs(kafka, ours, "orders")
  await same((site) => ownConfigsOf(site, "orders"))
  expect((await ours.process.command("mirror", "promote", "old")).stderr).toContain("acl default deny")
  const { stdout } = await ours.process.command("mirror", "promote", "old", "--accept-open-rights")
  expect(stdout).toMatch(/promoted.*message.timestamp.after.max.ms.*OPEN RIGHTS.*users: .*reader/s)
  await ours.admin("DELETE", "mirrors/old")

  const producer = await ours.insist(() => ours.initProducer("back"))
  for (const key of ["aborted", "d"]) {
    await ours.produceWithin(producer, "orders", 0, { records: [[key, 5, timestampMs]] })
    await ours.endTransaction(producer, key !== "aborted")
  }
  await expect.poll(() => ours.offset("orders", 0, -1, 1), { timeout: 10_000 }).toBe(7)
  const copyBack = () =>
    python("kafka-python", beside("../../../docs/how-to/copy-back-to-kafka.py"), ours.address, addressOf(kafka), "orders")
  await copyBack()
  await ours.produce("orders", 0, ["e", "f"])
  for (const offset of [1, 6, 9]) await ours.commit(`at-${offset}`, "orders", 0, offset)
  await copyBack()
  expect(Array.from((await kafka.read("orders", 0)).records.values(), ({ key }) => key).join("")).toBe("abcdef")
  for (const [here, there] of [
    [1, 1],
    [6, 4],
    [9, 6]
  ])
    expect(await kafka.committed(`at-${here}`, "orders", 0)).toMatchObject({ committedOffset: there, metadata: "note" })
  await kafka.produce("orders", 0, ["stray"])
  await ours.produce("orders", 0, ["g", "h"])
  await expect(copyBack()).rejects.toThrow("Kafka has other records")
})

it("connectors and a mirror log in with the same OAuth options, and each fetches one token", async () => {
  let tokenCount = 0
  const provider = createServer((_, response) => {
    tokenCount++
    response.end(JSON.stringify({ access_token: token, expires_in: 3600 }))
  })
  await once(provider.listen(0, "127.0.0.1"), "listening")
  onTestFinished(() => provider.close().closeAllConnections())
  const url = `kafka://client:secret@127.0.0.1:${tokenPort}`
  const tokenUrl = `http://127.0.0.1:${(provider.address() as AddressInfo).port}/token`
  await kafka.createTopic("remote", 1, { "retention.ms": "-1" })
  await ours.createTopic("outbox")
  for (const words of [
    ["connector", "kafka", "out", url, "remote", "--topic", "outbox"],
    ["connector", "kafka", "in", url, "remote", "--into", "inbox", "--group", "copiers"],
    ["mirror", "create", "copy", url, "--topic", "remote"]
  ])
    expect(await ours.process.command(...words, "--token-url", tokenUrl)).toMatchObject({ code: 0 })
  await ours.produce("outbox", 0, ["a", "b", "c"])
  await expect.poll(() => kafka.committed("copiers", "remote", 0), { timeout: 60_000 }).toMatchObject({ committedOffset: 3 })
  expect(Array.from((await ours.read("inbox", 0)).records.values(), ({ key }) => key)).toEqual(["a", "b", "c"])
  await expectEqualLogs(kafka, ours, "remote")
  // The command that creates a mirror checks its login once more.
  expect(tokenCount).toBeLessThanOrEqual(4)
})
