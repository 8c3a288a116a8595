/**
 * The brokers that are measured: how each is started on a free loopback port, and which version it is.
 *
 * Mosquitto gets its own configuration: persistence off, logging off, no limit on queues and messages in flight, so that it
 * is not slowed down or made to drop by its defaults. It is measured twice: `mosquitto` keeps its default of Nagle's algorithm,
 * which trades delay for throughput; `mosquitto-nodelay` sends at once (TCP_NODELAY), as EffectMQ, aedes and FlashMQ do.
 *
 * FlashMQ is no package of Debian's: it takes part where `flashmq` is on the PATH. It has one thread, and no limit on queues.
 *
 * `start({ isTls: true })` gives a TLS port.
 */
import { spawnSync } from "node:child_process"
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs"
import { request } from "node:http"
import { createRequire } from "node:module"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { fileURLToPath } from "node:url"
import { freePort, start, stop, untilAccepts, untilReady } from "./processes.mjs"

const brokerCore = 0
const here = (path) => fileURLToPath(new URL(path, import.meta.url))
const bin = here("../../services/cli/bin/effectmq.js")

const temporaryFolder = () => mkdtempSync(join(tmpdir(), "effectmq-bench-"))
const remove = (folder) => rmSync(folder, { recursive: true, force: true })

export const fixtureFile = (name) => here(`../../packages/network/test/fixtures/${name}`)
export const certFile = fixtureFile("server.pem")
export const keyFile = fixtureFile("server.key.pem")

const mosquittoConf = (port, noDelay, isTls) => `listener ${port} 127.0.0.1
${isTls ? `certfile ${certFile}\nkeyfile ${keyFile}` : ""}
allow_anonymous true
persistence false
log_dest none
set_tcp_nodelay ${noDelay}
max_connections -1
max_inflight_messages 0
max_inflight_bytes 0
max_queued_messages 0
max_queued_bytes 0
`

const mosquitto = (noDelay) => ({
  version: () => {
    const said = spawnSync("mosquitto", ["-h"], { env: { ...process.env, PATH: `${process.env.PATH}:/usr/sbin` } })
    return /mosquitto version (\S+)/.exec(String(said.stdout))?.[1]
  },
  start: async ({ isTls = false } = {}) => {
    const port = await freePort()
    const folder = temporaryFolder()
    writeFileSync(join(folder, "mosquitto.conf"), mosquittoConf(port, noDelay, isTls), { mode: 0o644 })
    const env = { PATH: `${process.env.PATH}:/usr/sbin` }
    const child = start(brokerCore, "mosquitto", ["-c", join(folder, "mosquitto.conf")], { env })
    await untilAccepts(child, port)
    return { port, pid: child.pid, stop: () => stop(child).then(() => remove(folder)) }
  }
})

const flashmqConf = (port, folder, isTls) => `allow_anonymous true
thread_count 1
log_level error
log_file ${join(folder, "log")}
max_qos_msg_pending_per_client 65535
max_qos_bytes_pending_per_client 1000000000
client_max_write_buffer_size 1000000000
listen {
  protocol mqtt
  inet_protocol ip4
  inet4_bind_address 127.0.0.1
  port ${port}
  tcp_nodelay true
${isTls ? `  fullchain ${certFile}\n  privkey ${keyFile}` : ""}
}
`

const flashmq = {
  version: () => /version (\d\S*)/i.exec(String(spawnSync("flashmq", ["--version"]).stdout))?.[1],
  start: async ({ isTls = false } = {}) => {
    const port = await freePort()
    const folder = temporaryFolder()
    writeFileSync(join(folder, "flashmq.conf"), flashmqConf(port, folder, isTls))
    const child = start(brokerCore, "flashmq", ["--config-file", join(folder, "flashmq.conf")])
    await untilAccepts(child, port)
    return { port, pid: child.pid, stop: () => stop(child).then(() => remove(folder)) }
  }
}

const aedes = {
  version: () => {
    try {
      return JSON.parse(readFileSync(join(createRequire(import.meta.url).resolve("aedes"), "../package.json"), "utf8")).version
    } catch {
      return undefined
    }
  },
  start: async () => {
    const port = await freePort()
    const child = start(brokerCore, process.execPath, [here("aedes.mjs"), String(port)])
    await untilAccepts(child, port)
    return { port, pid: child.pid, stop: () => stop(child) }
  }
}

const isHealthy = (port) =>
  new Promise((resolve) => {
    const asked = request({ port, host: "127.0.0.1", path: "/health/ready", agent: false }, (answer) => {
      answer.resume()
      resolve(answer.statusCode === 200)
    })
    asked.on("error", () => resolve(false))
    asked.end()
  })

/** Starts EffectMQ on a data directory of its own, or on the given one; `settings` are configuration keys. */
export const startEffectmq = async ({
  settings = {},
  dataDir,
  isTls = false,
  processes = 1,
  program = bin,
  isPinned = true,
  nodeFlags = [],
  env = {}
} = {}) => {
  const folder = dataDir ?? temporaryFolder()
  const port = await freePort()
  const adminPort = await freePort()
  const keys = {
    ...(isTls
      ? { "mqtt.tls.port": port, "mqtt.tls.certFile": certFile, "mqtt.tls.keyFile": keyFile, "mqtt.tcp.enabled": false }
      : { "mqtt.tcp.port": port }),
    "mqtt.ws.enabled": false,
    // A certificate would open this listener on its default port, which two brokers cannot share.
    "mqtt.wss.enabled": false,
    "admin.http.port": adminPort,
    "log.level": "warn",
    ...settings
  }
  const flags = Object.entries(keys).flatMap(([key, value]) => ["--set", `${key}=${value}`])
  const profiles = process.env.BENCH_PROFILES
  const profiling = profiles === undefined ? [] : ["--cpu-prof", `--cpu-prof-dir=${profiles}`]
  const args = [
    ...nodeFlags,
    ...profiling,
    program,
    "start",
    ...(processes === 1 ? [] : ["--processes", String(processes)]),
    "--data-dir",
    folder
  ]
  let child
  const begin = async () => {
    child = start(isPinned ? brokerCore : undefined, process.execPath, [...args, ...flags], { env })
    await untilReady(child, () => isHealthy(adminPort))
    return child.pid
  }
  const hasEnded = () => child.signalCode !== null
  await begin()
  const end = async (signal) => {
    await stop(child, signal)
    if (dataDir === undefined) remove(folder)
  }
  return { port, adminPort, pid: child.pid, stop: end, hasEnded, restart: begin, log: () => child.errors }
}

const effectmq = {
  version: () => JSON.parse(readFileSync(here("../../services/cli/package.json"), "utf8")).version,
  start: startEffectmq
}

/** Behind the same port; on one core here, so that what counts is processor time per message. */
const twoProcesses = {
  ...effectmq,
  start: async () => startEffectmq({ processes: 2, settings: { "cluster.rpc.port": await freePort() } })
}

/** The command of another clone that is set up. */
export const programIn = (clone) => join(clone, "services/cli/bin/effectmq.js")
export const versionIn = (clone) => JSON.parse(readFileSync(join(clone, "services/cli/package.json"), "utf8")).version

/** The clone that `--before` names. */
const before = {
  version: () => versionIn(process.env.BENCH_BEFORE),
  start: (options) => startEffectmq({ ...options, program: programIn(process.env.BENCH_BEFORE) })
}

export const peers = {
  effectmq,
  before,
  "effectmq-2": twoProcesses,
  mosquitto: mosquitto(false),
  "mosquitto-nodelay": mosquitto(true),
  aedes,
  flashmq
}
export { mosquittoConf, remove, temporaryFolder }
