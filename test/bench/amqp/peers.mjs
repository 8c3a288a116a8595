/**
 * The brokers: each a process on loopback with its data in a temporary folder. RabbitMQ is Debian's, with its defaults, one scheduler for
 * its one core, no plugins, and a name server of its own that ends with it. The bare program shows what Node can do at all.
 */
import { spawnSync } from "node:child_process"
import { chmodSync, mkdirSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { fileURLToPath } from "node:url"
import { peers as mqttPeers, remove, startEffectmq, temporaryFolder } from "../peers.mjs"
import { freePort, start, stop, untilReady } from "../processes.mjs"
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

const rabbitmq = {
  name: "RabbitMQ",
  version: () => {
    const said = spawnSync("dpkg-query", ["-W", "-f", "${Version}", "rabbitmq-server"])
    return said.status === 0 ? String(said.stdout) : undefined
  },
  start: async () => {
    const folder = temporaryFolder()
    const [port, distributionPort, epmdPort] = [await freePort(), await freePort(), await freePort()]
    for (const name of ["mnesia", "log", "home"]) mkdirSync(join(folder, name))
    writeFileSync(join(folder, "plugins"), "[].")
    writeFileSync(join(folder, "rabbitmq.conf"), `listeners.tcp.1 = 127.0.0.1:${port}\nlog.file.level = error\n`)
    // Its script becomes the user rabbitmq where it is started by root.
    chmodSync(folder, 0o755)
    const isRoot = process.getuid?.() === 0
    if (isRoot) spawnSync("chown", ["-R", "rabbitmq", folder])
    const env = {
      HOME: join(folder, "home"),
      RABBITMQ_NODENAME: `bench${port}@localhost`,
      RABBITMQ_MNESIA_BASE: join(folder, "mnesia"),
      RABBITMQ_LOG_BASE: join(folder, "log"),
      RABBITMQ_ENABLED_PLUGINS_FILE: join(folder, "plugins"),
      RABBITMQ_CONFIG_FILE: join(folder, "rabbitmq.conf"),
      // Its script then is the broker's own process, not the parent of it.
      RUNNING_UNDER_SYSTEMD: "true",
      RABBITMQ_PID_FILE: join(folder, "pid"),
      RABBITMQ_DIST_PORT: String(distributionPort),
      RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS: "+S 1:1 -kernel inet_dist_use_interface {127,0,0,1}",
      ERL_EPMD_PORT: String(epmdPort),
      ERL_EPMD_ADDRESS: "127.0.0.1"
    }
    const command = "/usr/lib/rabbitmq/bin/rabbitmq-server"
    const [program, args] = isRoot
      ? ["setpriv", ["--reuid=rabbitmq", "--regid=rabbitmq", "--init-groups", command]]
      : [command, []]
    const names = start(undefined, "epmd", ["-port", String(epmdPort), "-address", "127.0.0.1"])
    const child = start(brokerCore, program, args, { env })
    await untilReady(child, () => isOpen(port))
    const end = async () => {
      // Its data is thrown away: no need to wait for it.
      await stop(child, "SIGKILL")
      await stop(names)
      remove(folder)
    }
    return { port, pid: child.pid, stop: end }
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
