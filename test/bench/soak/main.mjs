/**
 * `npm run bench -- soak`: objects of every kind come and go beside steady traffic, and the brokers' use of resources must level off.
 * The load is light, so that it can run beside other work.
 */
import { readdirSync, statSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { fileURLToPath } from "node:url"
import { cpuSeconds, sleep } from "../processes.mjs"
import { median } from "../report.mjs"
import { batchOf } from "../size/KafkaClient.mjs"
import { connectKafka, produce, setAndRemoveQuota } from "./kafkaKinds.mjs"
import { kinds, liveOnce } from "./kinds.mjs"
import { plot } from "./plot.mjs"
import { startSite } from "./Site.mjs"
import { steadyClients } from "./steady.mjs"

const mebibyte = 1024 * 1024
const sampleCount = 240
const objectPauseMs = 400
const messagePauseMs = 500
const objectsAtOnceMax = 16
/** A tenant opens shards in every group, and is retired only after a minute, so tenants take part in every tenth round. */
const rareKind = "tenant"

/** A curve is level if the median of the last quarter exceeds that of the third by at most a twentieth, plus this slack. */
const curves = [
  { key: "live", title: "Live memory (MiB)", slack: 1 },
  { key: "resident", title: "Resident memory (MiB)", slack: 5 },
  { key: "files", title: "Open files and sockets", slack: 5 },
  { key: "disk", title: "Data directory (MiB)", slack: 1 },
  { key: "metadata", title: "Metadata files (MiB)", slack: 1 },
  { key: "latency", title: "Median latency (ms)", slack: 5 }
]

const measure = async ({ dataDir, pid, probe }) => {
  const { liveBytes, rss } = await probe("/usage")
  const names = readdirSync(dataDir, { recursive: true })
  const sizeOf = (some) =>
    some.reduce((sum, name) => sum + (statSync(join(dataDir, name), { throwIfNoEntry: false })?.size ?? 0), 0) / mebibyte
  return {
    live: liveBytes / mebibyte,
    resident: rss / mebibyte,
    files: readdirSync(`/proc/${pid}/fd`).length,
    disk: sizeOf(names),
    metadata: sizeOf(names.filter((name) => name.startsWith("raft")))
  }
}

const churn = async (run, site, chosen) => {
  const underWay = new Set()
  for (let round = 0; ; round++) {
    for (const kind of chosen) {
      if (run.isOver) return Promise.all(underWay)
      const serial = kind === rareKind ? round / 10 : round
      if (!Number.isInteger(serial)) continue
      const life = liveOnce(site, kind, serial)
        .then(() => run.objects++, run.fail)
        .finally(() => underWay.delete(life))
      underWay.add(life)
      await sleep(objectPauseMs)
      if (underWay.size >= objectsAtOnceMax) await Promise.race(underWay)
    }
  }
}

/** The churn alone would take more than an hour to fill the metadata's histories. These changes do that in about 20 minutes. */
const fillHistories = async (run, { nodes }) => {
  const kafka = connectKafka({ nodes, node: nodes[0], defer: () => {} })
  for (let count = 0; count < 8000 && !run.isOver; count++)
    await Promise.all([setAndRemoveQuota(kafka, "history".repeat(25)).catch(run.fail), sleep(150)])
  kafka.disconnect()
}

/** The write-ahead log allocates its files of 64 MiB when it first needs them, and then reuses them. These 200 MB make it do so early. */
const fillWriteAheadLog = async (run, { nodes }) => {
  const kafka = connectKafka({ nodes, node: nodes[0], defer: () => {} })
  await kafka.create(["filler"], 1)
  const partitions = await produce(kafka, "filler")
  for (let count = 0; count < 2000 && !run.isOver; count++)
    await Promise.all([kafka.produce(partitions, batchOf(["key"], 100_000)), sleep(300)])
  kafka.disconnect()
  // The broker closes an idle connection after ten minutes, and the client would not log in again.
  await nodes[0].api("DELETE", "/topics/filler")
}

const sendSteadily = async (run, { nodes }, connect, at) => {
  for (; !run.isOver; await sleep(1000)) {
    const closers = []
    try {
      const send = await connect({ nodes, node: nodes[at % nodes.length], defer: (close) => closers.push(close) })
      for (; !run.isOver; await sleep(messagePauseMs)) {
        const startMs = performance.now()
        await send()
        run.latencies.push(performance.now() - startMs)
        run.messages++
      }
    } catch (error) {
      run.fail(error)
    }
    for (const close of closers) close()
  }
}

/** Each sample has the highest value among the nodes. */
const takeSamples = async (run, { nodes }, minutes, say) => {
  const [samples, startMs] = [[], performance.now()]
  for (let minute = 0; minute < minutes;) {
    await sleep(Math.max(2000, (minutes * 60_000) / sampleCount))
    minute = (performance.now() - startMs) / 60_000
    const all = await Promise.all(nodes.map(measure)).catch(run.fail)
    if (all === undefined) continue
    const sample = Object.fromEntries(Object.keys(all[0]).map((key) => [key, Math.max(...all.map((one) => one[key]))]))
    if (run.latencies.length > 0) sample.latency = median(run.latencies.splice(0))
    const figures = Object.entries(sample).map(([key, value]) => `${key} ${value.toFixed(1)}`)
    if (samples.push({ ...sample, minute }) % 8 === 0) say(`minute ${minute.toFixed(1)}: ${figures.join(", ")}`)
  }
  return samples
}

const judge = ({ points, slack, title }, minutes) => {
  const [third, last] = [2, 3].map((quarter) => {
    const within = points.filter(([minute]) => Math.min(3, Math.floor((4 * minute) / minutes)) === quarter)
    return within.length === 0 ? Number.NaN : median(within.map(([, value]) => value))
  })
  const isLevel = last <= 1.05 * third + slack
  return { isLevel, row: `| ${title} | ${third.toFixed(1)} | ${last.toFixed(1)} | ${isLevel ? "yes" : "no"} |` }
}

export const benchSoak = async ({ chosen = kinds, flags, machine, say, write }) => {
  const [minutes, nodeCount] = [Number(flags.minutes ?? 60), Number(flags.nodes ?? 1)]
  if (!(minutes > 0) || !Number.isInteger(nodeCount) || nodeCount < 1 || chosen.some((kind) => !kinds.includes(kind))) {
    say(`usage: npm run bench -- soak [--nodes 1] [--minutes 60] [--write] [--cases ${kinds.join(",")}]`)
    return 2
  }
  const site = await startSite(nodeCount)
  const usedSeconds = () => site.nodes.reduce((sum, { pid }) => sum + cpuSeconds(pid), 0)
  const startSeconds = usedSeconds()
  const run = { isOver: false, objects: 0, messages: 0, failures: 0, latencies: [] }
  run.fail = (error) => void say(`failure ${++run.failures}: ${error.message}`)
  const senders = Object.values(steadyClients).map((connect, at) => sendSteadily(run, site, connect, at))
  const fillers = [fillHistories(run, site), fillWriteAheadLog(run, site).catch(run.fail)]
  const loads = Promise.all([churn(run, site, chosen), ...fillers, ...senders])
  const samples = await takeSamples(run, site, minutes, say)
  run.isOver = true
  await Promise.race([loads, sleep(60_000)])

  const pointsOf = (key) => samples.filter((sample) => key in sample).map((sample) => [sample.minute, sample[key]])
  const drawn = curves.map((curve) => ({ ...curve, points: pointsOf(curve.key) }))
  const counts = `${run.objects} objects, ${run.messages} steady messages, ${run.failures} failures`
  const caption = `${nodeCount === 1 ? "One node" : `The highest of ${nodeCount} nodes`}: ${counts}. Measured ${new Date().toISOString().slice(0, 10)}; ${machine}.`
  const file = join(write ? fileURLToPath(new URL("../../../docs/plots", import.meta.url)) : tmpdir(), `soak-${nodeCount}.svg`)
  writeFileSync(file, plot(drawn, minutes, caption))
  const verdicts = drawn.map((curve) => judge(curve, minutes))
  say(
    [
      "",
      "| curve | third quarter | last quarter | level |",
      "| --- | --- | --- | --- |",
      ...verdicts.map(({ row }) => row),
      ""
    ].join("\n")
  )
  say(`${caption}\nThe plot is ${file}. The brokers used ${((usedSeconds() - startSeconds) / (60 * minutes)).toFixed(2)} cores.`)
  await site.stop()
  return run.failures === 0 && verdicts.every(({ isLevel }) => isLevel) ? 0 : 1
}
