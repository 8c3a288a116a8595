/**
 * Apache Kafka as one KRaft node or three on loopback, and EffectMQ with the same settings.
 */
import { execFile } from "node:child_process"
import { mkdtempSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { promisify } from "node:util"
import { BrokerProcess, freePort, type Settings } from "../../support/BrokerProcess.js"
import { LinkProxy } from "../../support/LinkProxy.js"
import { until } from "../../support/Until.js"
import { installed } from "../installs.mjs"
import { isListening, type PeerProcess, startPeer } from "../PeerProcess.js"

const javaArguments = (release = "kafka") => [
  "-Xmx768m",
  "-XX:TieredStopAtLevel=1",
  "-XX:+UseSerialGC",
  "-cp",
  join(installed(release), "jars", "*")
]

/** Runs one of Kafka's tools; its output. */
export const runTool = async (mainClass: string, args: ReadonlyArray<string>, input = "", release?: string): Promise<string> => {
  const running = promisify(execFile)("java", [...javaArguments(release), mainClass, ...args], {
    timeout: 120_000,
    maxBuffer: 2 ** 26
  })
  running.child.stdin?.end(input)
  return (await running).stdout
}

/** `ownPort` is the port of the listeners that `more` sets. `release` names the installation. */
export const startKafka = async (more: ReadonlyArray<string> = [], ownPort?: number, release?: string) => {
  const [port, controllerPort] = [ownPort ?? (await freePort()), await freePort()]
  // It outlives the folder of a process, so that a restart finds the data.
  const folder = mkdtempSync(join(tmpdir(), "effectmq-kafka-data-"))
  const file = join(folder, "server.properties")
  const properties = [
    "process.roles=broker,controller",
    "node.id=1",
    `listeners=PLAINTEXT://127.0.0.1:${port},CONTROLLER://127.0.0.1:${controllerPort}`,
    "controller.listener.names=CONTROLLER",
    `controller.quorum.voters=1@127.0.0.1:${controllerPort}`,
    "controller.quorum.append.linger.ms=0",
    `log.dirs=${join(folder, "data")}`,
    "log.cleaner.backoff.ms=100",
    "log.cleaner.dedupe.buffer.size=4194304",
    "offsets.topic.replication.factor=1",
    "offsets.topic.num.partitions=1",
    "transaction.state.log.replication.factor=1",
    "transaction.state.log.min.isr=1",
    "transaction.state.log.num.partitions=1",
    "share.coordinator.state.topic.replication.factor=1",
    "share.coordinator.state.topic.min.isr=1",
    "share.coordinator.state.topic.num.partitions=1",
    "group.consumer.assignment.interval.ms=0",
    "group.consumer.assignor.offload.enable=false",
    "group.initial.rebalance.delay.ms=0"
  ]
  writeFileSync(file, [...properties, ...more].join("\n"))
  await runTool("kafka.tools.StorageTool", ["format", "-t", "ZWZmZWN0bXEtcGVlci0wMQ", "-c", file], "", release)
  const start = () =>
    startPeer("kafka", () => ({
      command: "java",
      args: [...javaArguments(release), "kafka.Kafka", file],
      isReady: () => isListening(port)
    }))
  let peer = await start()
  return {
    port,
    /** Kills the process and starts it again. */
    restart: async () => {
      await peer.stop()
      await until(async () => !(await isListening(port)), "Kafka has ended")
      peer = await start()
    },
    stop: async () => {
      await peer.stop()
      rmSync(folder, { recursive: true, force: true, maxRetries: 5 })
    }
  }
}

/** The client id in the header of a request from another node has that node's id as its first number, as in `broker-2-fetcher-0`. */
const callingNodeOf = (request: Buffer): number => {
  const clientId = request.length < 14 ? "" : request.toString("utf8", 14, 14 + request.readInt16BE(12))
  return Number(/\d+/.exec(clientId)?.[0] ?? 0)
}

/** Three KRaft nodes. Brokers and controllers reach each other through `links`, and clients reach them directly. */
export const startKafkaCluster = async (release?: string) => {
  const nodeIds = [1, 2, 3]
  const links = new LinkProxy(nodeIds, callingNodeOf)
  const folder = mkdtempSync(join(tmpdir(), "effectmq-kafka-data-"))
  const nodes: Array<Record<"nodeId" | "client" | "broker" | "controller" | "brokerDoor" | "controllerDoor", number>> = []
  for (const nodeId of nodeIds) {
    const [client, broker, controller] = [await freePort(), await freePort(), await freePort()]
    const [brokerDoor, controllerDoor] = [await links.open(nodeId, broker), await links.open(nodeId, controller)]
    nodes.push({ nodeId, client, broker, controller, brokerDoor, controllerDoor })
  }
  const fileOf = (nodeId: number) => join(folder, `${nodeId}.properties`)
  for (const { broker, brokerDoor, client, controller, controllerDoor, nodeId } of nodes) {
    const properties = [
      "process.roles=broker,controller",
      `node.id=${nodeId}`,
      `listeners=CLIENT://127.0.0.1:${client},BROKER://127.0.0.1:${broker},CONTROLLER://127.0.0.1:${controller}`,
      `advertised.listeners=CLIENT://127.0.0.1:${client},BROKER://127.0.0.1:${brokerDoor},CONTROLLER://127.0.0.1:${controllerDoor}`,
      "listener.security.protocol.map=CLIENT:PLAINTEXT,BROKER:PLAINTEXT,CONTROLLER:PLAINTEXT",
      "inter.broker.listener.name=BROKER",
      "controller.listener.names=CONTROLLER",
      `controller.quorum.voters=${nodes.map((one) => `${one.nodeId}@127.0.0.1:${one.controllerDoor}`)}`,
      `log.dirs=${join(folder, String(nodeId))}`,
      "log.cleaner.dedupe.buffer.size=4194304",
      "num.partitions=6",
      "default.replication.factor=3",
      "min.insync.replicas=2"
    ]
    writeFileSync(fileOf(nodeId), properties.join("\n"))
  }
  await Promise.all(
    nodeIds.map((nodeId) =>
      runTool("kafka.tools.StorageTool", ["format", "-t", "ZWZmZWN0bXEtcGVlci0wMQ", "-c", fileOf(nodeId)], "", release)
    )
  )
  const peersByNode = new Map<number, PeerProcess>()
  const clientPortOf = (nodeId: number) => nodes[nodeId - 1]?.client ?? 0
  const start = async (nodeId: number) => {
    const args = [...javaArguments(release), "kafka.Kafka", fileOf(nodeId)]
    peersByNode.set(
      nodeId,
      await startPeer("kafka", () => ({ command: "java", args, isReady: () => isListening(clientPortOf(nodeId)) }))
    )
  }
  const kill = async (nodeId: number) => {
    await peersByNode.get(nodeId)?.stop()
    await until(async () => !(await isListening(clientPortOf(nodeId))), "Kafka has ended")
  }
  await Promise.all(nodeIds.map(start))
  const remove = async () => {
    links.close()
    await Promise.all(nodeIds.map(kill))
    rmSync(folder, { recursive: true, force: true, maxRetries: 5 })
  }
  return { ports: nodeIds.map(clientPortOf), links, start, kill, remove }
}

export const startEffectMq = async (settings: Settings = {}) => {
  const port = await freePort()
  const broker = await BrokerProcess.start({
    settings: { "kafka.tcp.port": port, "kafka.groups.initialDelayMs": 0, ...settings }
  })
  const restart = async () => {
    await broker.kill9()
    await broker.start()
  }
  return { port, broker, restart, stop: () => broker.remove() }
}
