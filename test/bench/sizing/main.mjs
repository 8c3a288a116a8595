/**
 * `npm run bench -- sizing [--cases SMALL,LARGE] [--write]`: what idle MQTT connections cost a broker of several processes, as it grows from
 * one number of them to another. By default that is a tenth of what the limits of this machine allow, and all of it.
 */
import { execSync } from "node:child_process"
import { readFileSync } from "node:fs"
import { freemem } from "node:os"
import { fileURLToPath } from "node:url"
import { startEffectmq } from "../peers.mjs"
import { cpuSeconds, freePort, residentBytes, sleep, start, stop } from "../processes.mjs"
import { number, writeSection } from "../report.mjs"
import { sizingPage } from "../scale/sizingPage.mjs"

const processes = 4
const kibGoal = 8
/** Of broker, generator and kernel together, generously. */
const bytesPerPair = 40 * 1024
/** The broker keeps some for its storage. */
const filesReserved = 5000
/** Handshakes are slow: TLS gets this share of the connections, in one process. */
const tlsShare = 1 / 20

const treeBytes = (pid) =>
  readFileSync(`/proc/${pid}/task/${pid}/children`, "utf8")
    .split(" ")
    .filter(Boolean)
    .reduce((sum, child) => sum + treeBytes(child), residentBytes(pid))

const startClients = (port, index, transport) => {
  let onDone
  const program = fileURLToPath(new URL("clients.mjs", import.meta.url))
  const child = start(1, process.execPath, [program, String(port), String(index), transport], {
    onLine: (line) => line === "done" && onDone()
  })
  const ask = (line) =>
    new Promise((resolve, reject) => {
      onDone = resolve
      void child.ended.then(() => reject(new Error(child.errors)))
      child.stdin.write(`${line}\n`)
    })
  return { child, ask }
}

/** Grows one broker to each of `sizes`, which are connections for each process. Subscriptions come last. */
const grow = async ({ transport, processes, sizes, idleMs, subscribers = 0 }, say) => {
  const settings = {
    "cluster.rpc.port": await freePort(),
    "cluster.nodeTimeoutSeconds": 30,
    "limits.connectionsMax": processes * sizes.at(-1)
  }
  const broker = await startEffectmq({ processes, isTls: transport === "tls", settings })
  const generators = Array.from({ length: processes }, (_, index) => startClients(broker.port, index, transport))
  const timed = async (what, count, work) => {
    const [atMs, cpuBefore] = [performance.now(), cpuSeconds(broker.pid)]
    await work()
    const [seconds, cpu, bytes] = [(performance.now() - atMs) / 1000, cpuSeconds(broker.pid) - cpuBefore, treeBytes(broker.pid)]
    say(
      `${transport}, ${count} ${what}: ${number(seconds)} s, ${number(cpu)} s of processor time, ${number(bytes / 2 ** 20)} MiB`
    )
    return { count, seconds, cpu, bytes }
  }
  const all = (action, from, to) =>
    timed(action, (to - from) * processes, () => Promise.all(generators.map(({ ask }) => ask(`${action} ${from} ${to}`))))
  const idle = (size) => sleep(idleMs).then(() => timed("idle", size * processes, () => sleep(idleMs)))
  try {
    const empty = await idle(0)
    const steps = []
    for (const [at, size] of sizes.entries())
      steps.push({
        connect: await all("connect", sizes[at - 1] ?? 0, size),
        held: await idle(size),
        ping: await all("ping", 0, size)
      })
    const [small, large] = steps
    return {
      empty,
      steps,
      subscribe: subscribers > 0 ? await all("subscribe", 0, subscribers) : undefined,
      processes,
      connections: large.held.count,
      baseBytes: empty.bytes / processes,
      bytes: (large.held.bytes - small.held.bytes) / large.connect.count,
      connectSeconds: large.connect.cpu / large.connect.count,
      pingSeconds: large.ping.cpu / large.ping.count
    }
  } finally {
    await Promise.all([broker.stop(), ...generators.map(({ child }) => stop(child, "SIGKILL"))])
  }
}

const tableOf = ({ bytes, empty, steps, subscribe }) => {
  const row = (name, cell, ofEmpty) => `| ${[name, number(ofEmpty), ...steps.map(cell).map(number)].join(" | ")} |`
  const percent = ({ cpu, seconds }) => (100 * cpu) / seconds
  const ofLarge = (value) => (_, at) => (at === 1 ? value : undefined)
  return [
    `| connections | 0 | ${steps.map(({ held }) => number(held.count)).join(" | ")} |`,
    "| --- | --- | --- | --- |",
    row("memory, MiB", ({ held }) => held.bytes / 2 ** 20, empty.bytes / 2 ** 20),
    row(`KiB for each connection (goal: below ${kibGoal})`, ({ held }) => (held.bytes - empty.bytes) / held.count / 1024),
    row("KiB for each connection beyond the smaller size", ofLarge(bytes / 1024)),
    row("connects a second", ({ connect }) => connect.count / connect.seconds),
    row("processor time of a connect, µs", ({ connect }) => (connect.cpu * 1e6) / connect.count),
    row("processor time of a keep-alive, µs", ({ ping }) => (ping.cpu * 1e6) / ping.count),
    row("processor time of a subscription, µs", ofLarge((subscribe.cpu * 1e6) / subscribe.count)),
    row("idle, % of a core for all processes", ({ held }) => percent(held), percent(empty))
  ]
}

const summaryOf = (tcp, tls) => {
  const row = (name, cell) => `| ${name} | ${cell(tcp)} | ${cell(tls)} |`
  return [
    "| what | TCP | TLS |",
    "| --- | --- | --- |",
    row("connections measured, and processes", ({ connections, processes }) => `${number(connections)} in ${processes}`),
    row("resident memory of one more connection", ({ bytes }) => `${number(bytes / 1024)} KiB`),
    row("processor time of a connect", ({ connectSeconds }) => `${number(connectSeconds * 1000)} ms`),
    row("processor time of a keep-alive", ({ pingSeconds }) => `${number(pingSeconds * 1e6)} µs`)
  ]
}

export const benchSizing = async ({ chosen, write, say, machine }) => {
  const filesMax = Number(execSync("ulimit -Hn", { encoding: "utf8" })) || Number.POSITIVE_INFINITY
  const most = processes * Math.floor(Math.min(filesMax - filesReserved, freemem() / bytesPerPair / processes, 250_000) / 10) * 10
  const counts = chosen === undefined || String(chosen) === "max" ? [most / 10, most] : chosen
  const [few, many] = counts.map((count) => Math.floor(Number(count) / processes))
  if (counts.length !== 2 || !(few >= 1 && many > few && many * processes <= most)) {
    say(`--cases is two rising numbers of connections. Open files and free memory allow ${Math.max(most, 0)} here.`)
    return 2
  }
  const tcp = await grow({ transport: "tcp", processes, sizes: [few, many], idleMs: 4000, subscribers: few }, say)
  const tlsMany = Math.max(3, Math.round(many * processes * tlsShare))
  const tls = await grow({ transport: "tls", processes: 1, sizes: [Math.round(tlsMany / 3), tlsMany], idleMs: 200 }, say)
  const summary = summaryOf(tcp, tls)
  say([...tableOf(tcp), "", ...summary].join("\n"))
  if (write) writeSection("connections", summary, machine, sizingPage)
  return 0
}
