/**
 * The brokers, each on the same one core. Apache Kafka is the one of test/peers, but with its defaults and the JVM options of its start
 * script: the suites run it with the optimizing compiler off.
 */
import { readdirSync, writeFileSync } from "node:fs"
import { dirname, join } from "node:path"
import { peers, programIn, remove, startEffectmq, temporaryFolder } from "../peers.mjs"
import { freePort, start, stop, untilAccepts } from "../processes.mjs"
import { classPath } from "./driver.mjs"

const brokerCore = 0
const jvmOptions = ["-Xms1G", "-Xmx1G", "-XX:+UseG1GC", "-XX:MaxGCPauseMillis=20", "-XX:InitiatingHeapOccupancyPercent=35"]

/** Gigabytes must not stay behind when a run is interrupted. */
export const folderUntilExit = () => {
  const folder = temporaryFolder()
  process.on("exit", () => remove(folder))
  return folder
}

const propertiesOf = (node, nodes) => `process.roles=broker,controller
node.id=${node.id}
listeners=PLAINTEXT://127.0.0.1:${node.kafka},CONTROLLER://127.0.0.1:${node.controller}
controller.listener.names=CONTROLLER
controller.quorum.voters=${nodes.map(({ controller, id }) => `${id}@127.0.0.1:${controller}`).join(",")}
log.dirs=${join(node.folder, "data")}
offsets.topic.replication.factor=1
transaction.state.log.replication.factor=1
transaction.state.log.min.isr=1
share.coordinator.state.topic.replication.factor=1
share.coordinator.state.topic.min.isr=1
group.initial.rebalance.delay.ms=0
group.share.min.heartbeat.interval.ms=500
group.share.heartbeat.interval.ms=500
log.segment.delete.delay.ms=0
log.initial.task.delay.ms=0
`

/** So many nodes of Apache Kafka, each broker and controller. `envFor` gets the ports of all nodes, and returns their environment. */
export const startKafkaNodes = async (count, envFor = () => ({})) => {
  const nodes = []
  for (let id = 1; id <= count; id++) {
    nodes.push({ id, kafka: await freePort(), controller: await freePort(), folder: folderUntilExit() })
  }
  const env = await envFor(nodes.flatMap(({ controller, kafka }) => [controller, kafka]))
  const startNode = async (node) => {
    const file = join(node.folder, "server.properties")
    writeFileSync(file, propertiesOf(node, nodes))
    const format = ["kafka.tools.StorageTool", "format", "-t", "ZWZmZWN0bXEtcGVlci0wMQ", "-c", file]
    const formatting = start(undefined, "java", ["-XX:TieredStopAtLevel=1", "-cp", classPath(), ...format])
    if ((await formatting.ended) !== 0) throw new Error(`Kafka's folder could not be formatted: ${formatting.errors}`)
    const child = start(brokerCore, "java", [...jvmOptions, "-XX:MaxInlineLevel=15", "-cp", classPath(), "kafka.Kafka", file], {
      env
    })
    await untilAccepts(child, node.kafka)
    return { ...node, pid: child.pid, stop: () => stop(child, "SIGKILL").then(() => remove(node.folder)) }
  }
  return Promise.all(nodes.map(startNode))
}

const kafka = {
  name: "Apache Kafka",
  version: () => /kafka_[\d.]+-([\d.]+)\.jar/.exec(readdirSync(dirname(classPath())).join())[1],
  start: async () => {
    const [node] = await startKafkaNodes(1)
    return { ...node, port: node.kafka }
  }
}

const effectmq = {
  name: "EffectMQ",
  version: peers.effectmq.version,
  start: async (program) => {
    const port = await freePort()
    const settings = {
      "kafka.tcp.port": port,
      "kafka.groups.initialDelayMs": 0,
      "mqtt.tcp.enabled": false,
      "amqp.tcp.enabled": false
    }
    return { ...(await startEffectmq({ program, settings, dataDir: folderUntilExit() })), port }
  }
}

export const brokers = { effectmq, kafka }

/** EffectMQ from the clone that `--before` names. */
export const earlierBuildIn = (clone) => ({ name: "earlier build", start: () => effectmq.start(programIn(clone)) })
