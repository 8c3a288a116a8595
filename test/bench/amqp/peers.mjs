/**
 * The brokers: each a process on loopback with its data in a temporary folder. RabbitMQ is that of `test:peers`, with its defaults, one scheduler for
 * its one core, no plugins, and a name server of its own that ends with it. The bare program shows what Node can do at all.
 */
import { readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { fileURLToPath } from "node:url"
import { install, installed } from "../../peers/installs.mjs"
import { peers as mqttPeers, remove, startEffectmq, temporaryFolder } from "../peers.mjs"
import { freePort, start, stop, untilAccepts, untilReady } from "../processes.mjs"
import { Connection } from "./Connection.mjs"

const brokerCore = 0

const isOpen = async (port) => {
  try {
    const connection = await Connection.open(port)
    connection.socket.destroy()
    return true
  } catch {
    return false
  }
}

/** With `httpPort` it has the management plugin. */
export const startRabbit = async (port, httpPort) => {
  const [root, folder, mapperPort] = [installed("rabbitmq"), temporaryFolder(), await freePort()]
  writeFileSync(join(folder, "plugins"), httpPort === undefined ? "[]." : "[rabbitmq_management].")
  const http = httpPort === undefined ? [] : ["management.tcp.ip = 127.0.0.1", `management.tcp.port = ${httpPort}`]
  const settings = [`listeners.tcp.1 = 127.0.0.1:${port}`, ...http]
  writeFileSync(join(folder, "rabbitmq.conf"), `${[...settings, "log.file.level = error"].join("\n")}\n`)
  const env = {
    PATH: `${join(root, "bin")}:${process.env.PATH}`,
    HOME: folder,
    ERL_EPMD_PORT: String(mapperPort),
    ERL_EPMD_ADDRESS: "127.0.0.1",
    RABBITMQ_NODENAME: `bench${port}@localhost`,
    RABBITMQ_DIST_PORT: String(await freePort()),
    RABBITMQ_MNESIA_BASE: join(folder, "data"),
    RABBITMQ_LOG_BASE: join(folder, "log"),
    RABBITMQ_CONFIG_FILE: join(folder, "rabbitmq.conf"),
    RABBITMQ_ENABLED_PLUGINS_FILE: join(folder, "plugins"),
    RABBITMQ_PID_FILE: join(folder, "pid"),
    // Its script then is the broker's own process.
    RUNNING_UNDER_SYSTEMD: "true",
    RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS: "+S 1:1 +sbwt none -kernel inet_dist_use_interface {127,0,0,1}"
  }
  const mapper = start(undefined, join(root, "bin", "epmd"), [], { env })
  const child = start(brokerCore, join(root, "lib", "rabbitmq", "sbin", "rabbitmq-server"), [], { env })
  await untilReady(child, () => isOpen(port))
  if (httpPort !== undefined) await untilAccepts(child, httpPort)
  const end = async () => {
    await stop(child, "SIGKILL")
    await stop(mapper)
    remove(folder)
  }
  return { port, pid: child.pid, stop: end }
}

const rabbitmq = {
  name: "RabbitMQ",
  version: () =>
    /rabbitmq-server=([\d.]+)/.exec(readFileSync(new URL("../../peers/amqp/peers.json", import.meta.url), "utf8"))[1],
  start: async () => {
    install("amqp")
    return startRabbit(await freePort())
  }
}

const effectmq = {
  name: "EffectMQ",
  version: mqttPeers.effectmq.version,
  start: async ({ durability, dataDir, program }) => {
    const port = await freePort()
    const settings = { "amqp.tcp.port": port, "amqp.queues.durability": durability, "kafka.tcp.enabled": false }
    const broker = await startEffectmq({ settings, dataDir, program })
    await untilReady({ ended: new Promise(() => {}) }, () => isOpen(port))
    return { ...broker, port }
  }
}

const bare = {
  name: "a bare Node program",
  version: () => process.versions.node,
  start: async () => {
    const port = await freePort()
    const child = start(brokerCore, process.execPath, [fileURLToPath(new URL("bare.mjs", import.meta.url)), String(port)])
    await untilReady(child, () => isOpen(port))
    return { port, pid: child.pid, stop: () => stop(child) }
  }
}

export const peers = { effectmq, rabbitmq, bare }
