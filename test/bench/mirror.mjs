/**
 * A mirror of Apache Kafka: the delay of a group's offsets, the time to promote 1,000 partitions, and the processor time of copying beside
 * that of MirrorMaker 2. It needs `npm run test:peers -- --install kafka`.
 */
import { readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import kafkajs from "kafkajs"
import { installed } from "../peers/installs.mjs"
import { brokers, folderUntilExit } from "./kafka/brokers.mjs"
import { classPath } from "./kafka/driver.mjs"
import { cpuSeconds, sleep, start, stop } from "./processes.mjs"
import { median, number } from "./report.mjs"

const recordBytes = 1000
const recordCount = 500_000
const waitMsMax = 300_000

const until = async (what, condition, pauseMs) => {
  const deadlineMs = performance.now() + waitMsMax
  while (!(await condition().catch(() => false))) {
    if (performance.now() > deadlineMs) throw new Error(`not in time: ${what}`)
    await sleep(pauseMs)
  }
}

const siteOf = async (broker) => {
  const running = await broker.start()
  const address = `127.0.0.1:${running.port}`
  const client = new kafkajs.Kafka({ brokers: [address], logLevel: kafkajs.logLevel.NOTHING, requestTimeout: 120_000 })
  const admin = client.admin()
  await admin.connect()
  const mirrors = async (method, path, body) => {
    const request = { method, headers: { "content-type": "application/json" }, body: body && JSON.stringify(body) }
    const response = await fetch(`http://127.0.0.1:${running.adminPort}/api/v1/mirrors/${path}`, request)
    if (!response.ok) throw new Error(await response.text())
    return response.status === 204 ? undefined : response.json()
  }
  const create = async (topic, numPartitions) => {
    await admin.createTopics({ topics: [{ topic, numPartitions }], waitForLeaders: false, timeout: 120_000 })
    await until(`${topic} has leaders`, async () => (await admin.fetchTopicOffsets(topic)).length === numPartitions, 200)
  }
  const sizeOf = async (topic) => {
    // Asking for a topic's offsets could create it.
    if (!(await admin.listTopics()).includes(topic)) return -1
    return (await admin.fetchTopicOffsets(topic)).reduce((sum, { high }) => sum + Number(high), 0)
  }
  return { ...running, address, client, admin, mirrors, create, sizeOf, stop: () => admin.disconnect().then(running.stop) }
}

const fill = async (source, topic, count) => {
  const load = ["--topic", topic, "--num-records", String(count), "--record-size", String(recordBytes), "--throughput", "-1"]
  const words = ["-cp", classPath(), "org.apache.kafka.tools.ProducerPerformance", ...load, "--bootstrap-server", source.address]
  const producer = start(1, "java", words)
  if ((await producer.ended) !== 0) throw new Error(`the producer failed: ${producer.errors}`)
}

const follow = (target, source, topic) => target.mirrors("PUT", topic, { brokers: [source.address], topics: [topic] })

const offsets = async (source, target, runs) => {
  await source.create("offsets", 1)
  await fill(source, "offsets", 1000)
  await follow(target, source, "offsets")
  const consumer = source.client.consumer({ groupId: "billing", maxWaitTimeInMs: 100 })
  await consumer.connect()
  await consumer.subscribe({ topic: "offsets" })
  await consumer.run({ autoCommit: false, eachMessage: async () => {} })
  const delays = []
  // The first commit also waits for the topic.
  for (let offset = 0; offset <= 4 * runs; offset++) {
    await sleep(Math.random() * 500)
    await consumer.commitOffsets([{ topic: "offsets", partition: 0, offset: String(offset + 1) }])
    const fromMs = performance.now()
    const copied = async () =>
      (await target.admin.fetchOffsets({ groupId: "billing" }))[0].partitions[0].offset === String(offset + 1)
    await until("the offset is copied", copied, 10)
    if (offset > 0) delays.push(performance.now() - fromMs)
  }
  await consumer.disconnect()
  await target.mirrors("DELETE", "offsets")
  const longestMs = Math.max(...delays)
  return {
    text: `a group's offset arrives after ${number(median(delays))} ms, at most ${number(longestMs)} ms; goal: 1 s`,
    isMet: longestMs <= 1000
  }
}

const promote = async (source, target) => {
  await source.create("wide", 1000)
  await fill(source, "wide", 50_000)
  await follow(target, source, "wide")
  const isCopied = ({ lag, unknownPartitions }) => lag + unknownPartitions === 0
  await until("all is copied", async () => (await target.mirrors("GET", "wide")).topics.some(isCopied), 200)
  const fromMs = performance.now()
  const { state } = await target.mirrors("POST", "wide/promote")
  const tookMs = performance.now() - fromMs
  await target.mirrors("DELETE", "wide")
  return {
    text: `1,000 partitions are ${state} after ${number(tookMs)} ms; goal: 2 s`,
    isMet: state === "promoted" && tookMs <= 2000
  }
}

/** MirrorMaker's time is counted from its first copied record, so that the start of its JVM is left out. */
const copy = async (source, target) => {
  await source.create("bulk", 6)
  await fill(source, "bulk", recordCount)
  const before = cpuSeconds(target.pid)
  await follow(target, source, "bulk")
  await until("the mirror has copied all", async () => (await target.sizeOf("bulk")) >= recordCount, 250)
  const ownSeconds = cpuSeconds(target.pid) - before
  await target.mirrors("DELETE", "bulk")
  await target.admin.deleteTopics({ topics: ["bulk"] })

  const file = join(folderUntilExit(), "mirror-maker.properties")
  const manual = readFileSync(new URL("../../docs/how-to/mirror-maker.properties", import.meta.url), "utf8")
  writeFileSync(
    file,
    `${manual.replace("old-kafka:9092", source.address).replace("new-broker:9092", target.address)}old->new.topics = bulk\n`
  )
  const jars = join(installed("kafka-apps"), "jars", "*")
  const quiet = "-Dorg.slf4j.simpleLogger.defaultLogLevel=error"
  const maker = start(1, "java", ["-Xmx1G", quiet, "-cp", jars, "org.apache.kafka.connect.mirror.MirrorMaker", file])
  try {
    let copiedBefore = 0
    await until("MirrorMaker copies", async () => (copiedBefore = await target.sizeOf("bulk")) > 0, 250)
    const started = [maker.pid, target.pid].map(cpuSeconds)
    await until("MirrorMaker has copied all", async () => (await target.sizeOf("bulk")) >= recordCount, 250)
    const scale = recordCount / (recordCount - copiedBefore)
    const [makerSeconds, brokerSeconds] = [maker.pid, target.pid].map((pid, index) => (cpuSeconds(pid) - started[index]) * scale)
    const share = ownSeconds / (makerSeconds + brokerSeconds)
    const theirs = `MirrorMaker 2 takes ${number(makerSeconds)} s and its target ${number(brokerSeconds)} s`
    const text = `copying ${number((recordCount * recordBytes) / 1e6)} MB takes ${number(ownSeconds)} s of processor time; ${theirs}`
    return { text: `${text}: ${Math.round(100 * share)}%; goal: 50%`, isMet: share <= 0.5 }
  } finally {
    await stop(maker, "SIGKILL")
  }
}

const cases = { offsets, copy, promote }

export const benchMirror = async ({ chosen = Object.keys(cases), machine, runs, say }) => {
  const unknown = chosen.find((name) => !Object.hasOwn(cases, name))
  if (unknown !== undefined) {
    say(`there is no case ${unknown}; choose from ${Object.keys(cases).join(", ")}`)
    return 2
  }
  say(machine)
  const [source, target] = await Promise.all([siteOf(brokers.kafka), siteOf(brokers.effectmq)])
  try {
    let missedCount = 0
    for (const name of chosen) {
      const { isMet, text } = await cases[name](source, target, runs)
      say(`${name}: ${text}${isMet ? "" : " (missed)"}`)
      if (!isMet) missedCount++
    }
    return missedCount === 0 ? 0 : 1
  } finally {
    await Promise.all([source.stop(), target.stop()])
  }
}
