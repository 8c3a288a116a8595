/**
 * The broker under test: the whole server in this process, on loopback, its data in a temporary directory.
 *
 * `EFFECTMQ_TEST_BROKER` chooses another one:
 * - `mosquitto`: a Mosquitto stands in for it, to check the checks.
 * - `cluster`: a node that has joined another one, and has no vote and no data.
 * - `spread`: three nodes, of which each new client gets the next.
 * - `processes`: one node with `--processes 3`.
 * - `threads`: all sockets are in threads. This also applies to the suites of Kafka and AMQP that start their server here.
 */
import { mkdtempSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { resolve } from "@effectmq/schemas/config/Settings"
import * as Log from "@effectmq/metrics/Log"
import { SocketThreadOptions } from "@effectmq/network/threads/SocketThreads"
import { NodeState } from "@effectmq/admin/NodeState"
import * as Server from "@effectmq/server/Server"
import * as ServerSettings from "@effectmq/admin/ServerSettings"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Result from "effect/Result"
import * as Exit from "effect/Exit"
import * as Layer from "effect/Layer"
import * as Scope from "effect/Scope"
import { BrokerProcess, freePort } from "../support/BrokerProcess.js"

export type Settings = Readonly<Record<string, string | number | boolean>>

export interface Broker {
  readonly port: number
  readonly wsPort: number
  readonly adminPort: number
  /** 0 where it has none. */
  readonly tlsPort: number
  stop(): Promise<void>
}

/** True where Mosquitto stands in: what goes beyond it is not asked of it. */
export const isStandIn = process.env.EFFECTMQ_TEST_BROKER === "mosquitto"

/**
 * @param settings configuration keys beside those of ports and data.
 * @param onLog takes each line of the log; default: standard error. Not of a broker that stands in.
 */
export const startBroker = (settings: Settings = {}, onLog?: (line: string) => void): Promise<Broker> =>
  (startsByShape[process.env.EFFECTMQ_TEST_BROKER ?? ""] ?? startInProcess)(settings, onLog)

/** In a cluster SUBACK waits for the other nodes, and answers to later packets may pass it, as MQTT allows. */
export const isGuest = ["cluster", "spread", "processes"].includes(process.env.EFFECTMQ_TEST_BROKER ?? "")

/** Clients are in different shard groups. */
export const isSpread = isGuest && process.env.EFFECTMQ_TEST_BROKER !== "cluster"

const startGuest = async (settings: Settings, onLog?: (line: string) => void): Promise<Broker> => {
  const port = await freePort()
  const both = { "kafka.tcp.port": 0, "amqp.tcp.port": 0, ...settings, "cluster.nodes": `1@127.0.0.1:${port}` }
  const voter = await startInProcess({ ...both, "cluster.rpc.port": port }, onLog)
  const guest = await startInProcess(
    { ...both, "node.id": 2, "cluster.observer": true, "cluster.rpc.port": await freePort() },
    onLog
  )
  return { ...guest, stop: () => guest.stop().then(voter.stop) }
}

const startSpread = async (settings: Settings, onLog?: (line: string) => void): Promise<Broker> => {
  const ports = [await freePort(), await freePort(), await freePort()]
  const listed = ports.map((port, index) => `${index + 1}@127.0.0.1:${port}`).join()
  const all = { "kafka.tcp.port": 0, "amqp.tcp.port": 0, "cluster.nodeTimeoutSeconds": 20, ...settings, "cluster.nodes": listed }
  const nodes = await Promise.all(
    ports.map((port, index) => startInProcess({ ...all, "node.id": index + 1, "cluster.rpc.port": port }, onLog))
  )
  let turn = 0
  const next = () => nodes[turn++ % nodes.length] as Broker
  return {
    get port() {
      return next().port
    },
    get wsPort() {
      return next().wsPort
    },
    get tlsPort() {
      return next().tlsPort
    },
    adminPort: next().adminPort,
    stop: async () => void (await Promise.all(nodes.map((node) => node.stop())))
  }
}

const startProcess = async (settings: Settings, startArguments: ReadonlyArray<string> = []): Promise<Broker> => {
  const broker = await BrokerProcess.start({ settings, startArguments })
  const { port, wsPort, adminPort, tlsPort } = broker
  return { port, wsPort, adminPort, tlsPort, stop: () => broker.remove() }
}

const startsByShape: Readonly<Record<string, typeof startBroker>> = {
  mosquitto: (settings = {}) => startProcess(settings),
  cluster: (settings = {}, onLog) => startGuest(settings, onLog),
  spread: (settings = {}, onLog) => startSpread(settings, onLog),
  processes: async (settings) =>
    startProcess({ "cluster.rpc.port": await freePort(), "cluster.nodeTimeoutSeconds": 20, ...settings }, ["--processes", "3"])
}

const threads = Layer.succeed(
  SocketThreadOptions,
  process.env.EFFECTMQ_TEST_BROKER === "threads" ? { countMax: 2, isForced: () => true } : { countMax: 0 }
)

export const startInProcess = async (settings: Settings, onLog?: (line: string) => void, replaced?: Server.Replaced) => {
  const folder = mkdtempSync(join(tmpdir(), "effectmq-conformance-"))
  const all: Settings = {
    "data.dir": folder,
    "mqtt.tcp.port": 0,
    "mqtt.ws.port": 0,
    "admin.http.port": 0,
    "log.level": "error",
    ...settings
  }
  const flags = Object.entries(all).map(([key, value]) => `${key}=${value}`)
  const resolved = Result.getOrThrowWith(resolve({ flags, environment: {} }), (error) => new Error(error.message))
  const scope = Effect.runSync(Scope.make())
  const stop = async () => {
    await Effect.runPromise(Scope.close(scope, Exit.void))
    rmSync(folder, { recursive: true, force: true })
  }
  try {
    const serverSettings = ServerSettings.make(resolved)
    const level = serverSettings.live.map((now) => now["log.level"])
    const log = Log.layer({ level, format: "json", ...(onLog === undefined ? {} : { write: onLog }) })
    const build = Layer.buildWithScope(Layer.provide(Server.layer(serverSettings, replaced), threads), scope)
    const context = await Effect.runPromise(Effect.provide(build, log))
    const { listeners } = Context.get(context, NodeState)
    const portOf = (name: string): number => listeners.find((listener) => listener.name === name)?.port ?? 0
    return {
      port: portOf("mqtt.tcp"),
      wsPort: portOf("mqtt.ws"),
      adminPort: portOf("admin.http"),
      tlsPort: portOf("mqtt.tls"),
      kafkaPort: portOf("kafka.tcp"),
      amqpPort: portOf("amqp.tcp"),
      registryPort: portOf("registry.http"),
      context,
      stop
    }
  } catch (error) {
    await stop()
    throw error
  }
}
