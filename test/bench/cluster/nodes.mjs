/**
 * Three nodes of EffectMQ, Apache Kafka or RabbitMQ on one core, for as long as `use` runs. Each node has its `pid` and a port for each
 * protocol: `kafka`, `amqp`, and `port` for MQTT.
 */
import { writeFileSync } from "node:fs"
import { join } from "node:path"
import { install, installed } from "../../peers/installs.mjs"
import { delayLinks } from "../delays/delays.mjs"
import { folderUntilExit, startKafkaNodes } from "../kafka/brokers.mjs"
import { startEffectmq } from "../peers.mjs"
import { freePort, start, stop, untilReady } from "../processes.mjs"

const brokerCore = 0

export const withNodes = async (count, more, use, isPinned = true) => {
  const all = []
  for (let id = 1; id <= count; id++) all.push({ id, rpc: await freePort(), kafka: await freePort(), amqp: await freePort() })
  const cluster = count === 1 ? {} : { "cluster.nodes": all.map(({ id, rpc }) => `${id}@127.0.0.1:${rpc}`).join(","), ...more }
  const links = await delayLinks(all.map(({ rpc }) => rpc))
  const nodes = await Promise.all(
    all.map(async (one) => {
      const settings = {
        ...cluster,
        "node.id": one.id,
        "cluster.rpc.port": one.rpc,
        "kafka.tcp.port": one.kafka,
        "amqp.tcp.port": one.amqp
      }
      return { ...one, ...(await startEffectmq({ settings, isPinned, env: links.env })) }
    })
  )
  try {
    return await use(nodes)
  } finally {
    await Promise.all(nodes.map((node) => node.stop(process.env.BENCH_PROFILES === undefined ? "SIGKILL" : "SIGTERM")))
    await links.stop()
  }
}

export const withKafka = async (use) => {
  let links
  const nodes = await startKafkaNodes(3, async (ports) => (links = await delayLinks(ports)).env)
  try {
    return await use(nodes)
  } finally {
    await Promise.all(nodes.map((node) => node.stop()))
    await links.stop()
  }
}

/** With its defaults, one scheduler for each node, and a port mapper of its own. */
export const withRabbit = async (use) => {
  install("amqp")
  const [root, folder, mapperPort, children, nodes] = [installed("rabbitmq"), folderUntilExit(), await freePort(), [], []]
  for (let id = 1; id <= 3; id++) nodes.push({ name: `bench${id}@localhost`, amqp: await freePort(), link: await freePort() })
  writeFileSync(join(folder, "plugins"), "[].")
  const links = await delayLinks(nodes.map(({ link }) => link))
  const shared = {
    ...links.env,
    PATH: `${join(root, "bin")}:${process.env.PATH}`,
    HOME: folder,
    LANG: "C.UTF-8",
    ERL_EPMD_PORT: String(mapperPort),
    ERL_EPMD_ADDRESS: "127.0.0.1",
    // Its script then is the broker's own process, not the parent of it.
    RUNNING_UNDER_SYSTEMD: "true",
    RABBITMQ_NODE_IP_ADDRESS: "127.0.0.1",
    RABBITMQ_MNESIA_BASE: join(folder, "data"),
    RABBITMQ_LOG_BASE: join(folder, "log"),
    RABBITMQ_CONFIG_FILE: join(folder, "rabbitmq.conf"),
    RABBITMQ_ENABLED_PLUGINS_FILE: join(folder, "plugins"),
    RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS: "+S 1 +sbwt none -kernel inet_dist_use_interface {127,0,0,1}"
  }
  try {
    children.push(start(undefined, "epmd", [], { env: shared }))
    // One after another. Each is told only of those that are up, or it would wait for the others.
    let config = "cluster_formation.peer_discovery_backend = classic_config\n"
    for (const [index, node] of nodes.entries()) {
      config += `cluster_formation.classic_config.nodes.${index + 1} = ${node.name}\n`
      writeFileSync(join(folder, "rabbitmq.conf"), config)
      const own = { RABBITMQ_NODENAME: node.name, RABBITMQ_NODE_PORT: String(node.amqp), RABBITMQ_DIST_PORT: String(node.link) }
      const child = start(brokerCore, join(root, "lib", "rabbitmq", "sbin", "rabbitmq-server"), [], {
        env: { ...shared, ...own }
      })
      children.push(child)
      node.pid = child.pid
      await untilReady(child, () => /completed with \d+ plugins/.test(child.output))
    }
    return await use(nodes)
  } finally {
    await Promise.all(children.map((child) => stop(child, "SIGKILL")))
    await links.stop()
  }
}
