/**
 * RabbitMQ as one node on loopback, with a port mapper of its own.
 */
import { writeFileSync } from "node:fs"
import { join } from "node:path"
import { freePort } from "../../support/BrokerProcess.js"
import { installed } from "../installs.mjs"
import { startPeer } from "../PeerProcess.js"

const managementPlugins = ["management", "shovel", "shovel_management", "event_exchange", "prometheus"]

interface RabbitOptions {
  /** With it, the plugins for operators run, and their figures are at most this old. */
  readonly statisticsMs?: number
  readonly morePlugins?: ReadonlyArray<string>
  /** Lines of rabbitmq.conf. */
  readonly moreSettings?: ReadonlyArray<string>
}

export const startRabbit = async ({ morePlugins = [], moreSettings = [], statisticsMs }: RabbitOptions = {}) => {
  const [httpPort, metricsPort] = [await freePort(), await freePort()]
  const [port, distributionPort, mapperPort] = [await freePort(), await freePort(), await freePort()]
  const root = installed("rabbitmq")
  const { stop } = await startPeer("rabbitmq", (folder) => {
    const isManaged = statisticsMs !== undefined
    const plugins = ["consistent_hash_exchange", ...(isManaged ? managementPlugins : []), ...morePlugins]
    writeFileSync(join(folder, "plugins"), `[${plugins.map((name) => `rabbitmq_${name}`)}].`)
    const settings = [
      "management.tcp.ip = 127.0.0.1",
      `management.tcp.port = ${httpPort}`,
      "prometheus.tcp.ip = 127.0.0.1",
      `prometheus.tcp.port = ${metricsPort}`,
      `collect_statistics_interval = ${statisticsMs}`
    ]
    const lines = [...(isManaged ? settings : []), ...moreSettings]
    if (lines.length > 0) writeFileSync(join(folder, "peer.conf"), `${lines.join("\n")}\n`)
    const env = {
      PATH: `${join(root, "bin")}:${process.env.PATH}`,
      ERL_EPMD_PORT: String(mapperPort),
      ERL_EPMD_ADDRESS: "127.0.0.1",
      RABBITMQ_NODENAME: `peer${port}@localhost`,
      RABBITMQ_NODE_IP_ADDRESS: "127.0.0.1",
      RABBITMQ_NODE_PORT: String(port),
      RABBITMQ_DIST_PORT: String(distributionPort),
      RABBITMQ_MNESIA_BASE: join(folder, "data"),
      RABBITMQ_LOG_BASE: join(folder, "log"),
      RABBITMQ_CONFIG_FILE: join(folder, lines.length > 0 ? "peer.conf" : "none"),
      RABBITMQ_ENABLED_PLUGINS_FILE: join(folder, "plugins"),
      RABBITMQ_PID_FILE: join(folder, "pid"),
      RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS: "+S 1 +sbwt none -kernel inet_dist_use_interface {127,0,0,1}"
    }
    // The port mapper is started here, so that it ends with the group: the server would leave one behind.
    const args = ["-c", 'epmd & exec "$0"', join(root, "lib", "rabbitmq", "sbin", "rabbitmq-server")]
    return { command: "sh", args, env, isReady: (output) => /completed with \d+ plugins/.test(output) }
  })
  return { port, httpPort, metricsPort, stop }
}
