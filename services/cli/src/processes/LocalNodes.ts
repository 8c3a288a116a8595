/**
 * A few nodes as processes of this machine, for a try: each runs `effectmq start` with ports and a data directory of its own. What
 * they print comes out with the node's number in front. One that is killed leaves the others to go on, as in a cluster of machines; one
 * that ends by itself ends all, as where it cannot start.
 *
 * Their secret is made at the first start and kept beside their data. They get it by their environment, which other users cannot read.
 */
import type { ChildProcess } from "node:child_process"
import { randomBytes } from "node:crypto"
import { join } from "node:path"
import process from "node:process"
import { createInterface } from "node:readline"
import * as FileSystem from "effect/FileSystem"
import * as Effect from "effect/Effect"
import type { CliFailure } from "../CliFailure.js"
import { startFlags, startVariables } from "../launcher/heapFlag.js"
import { isWindows, spawnWithLifeline } from "../launcher/lifeline.js"
import type { FurtherPorts } from "./furtherPorts.js"
import { endings, setEnding } from "./runProcess.js"
import { durableNames } from "../files/saveFile.js"
import { stopChildren } from "./stopChildren.js"
import { failed } from "../CliFailure.js"

export interface LocalNode {
  readonly nodeId: number
  readonly mqttPort: number
  readonly webSocketPort: number
  readonly kafkaPort: number
  readonly amqpPort: number
  readonly adminPort: number
  readonly rpcPort: number
  readonly dataDir: string
  /** The ports that only settings turn on, such as those for TLS. */
  readonly furtherPorts?: FurtherPorts
}

export interface LocalNodes {
  readonly nodes: ReadonlyArray<LocalNode>
  readonly secret: string
  /** Arguments that each is started with beside its own. */
  readonly forAll?: ReadonlyArray<string>
}

/** Ports of the first node. */
export interface FirstPorts {
  readonly mqtt: number
  readonly webSocket: number
  readonly kafka: number
  readonly amqp: number
  readonly admin: number
  readonly rpc: number
}

/** Those of a node alone. */
export const firstPorts: FirstPorts = { mqtt: 1883, webSocket: 8083, kafka: 9092, amqp: 5672, admin: 9644, rpc: 9645 }

/** Between the ports of two nodes: far enough for the listeners of one. */
export const portStep = 10

export const localNodes = (count: number, dataDir: string, first = firstPorts): ReadonlyArray<LocalNode> =>
  Array.from({ length: count }, (_, index) => ({
    nodeId: index + 1,
    mqttPort: first.mqtt + index * portStep,
    webSocketPort: first.webSocket + index * portStep,
    kafkaPort: first.kafka + index * portStep,
    amqpPort: first.amqp + index * portStep,
    adminPort: first.admin + index * portStep,
    rpcPort: first.rpc + index * portStep,
    dataDir: join(dataDir, `node-${index + 1}`)
  }))

export const settingsOf = (node: LocalNode, nodes: ReadonlyArray<LocalNode>) => ({
  ...node.furtherPorts?.settings,
  "node.id": node.nodeId,
  "node.name": `node-${node.nodeId}`,
  "mqtt.tcp.port": node.mqttPort,
  "mqtt.ws.port": node.webSocketPort,
  "kafka.tcp.port": node.kafkaPort,
  "amqp.tcp.port": node.amqpPort,
  "admin.http.port": node.adminPort,
  "cluster.rpc.port": node.rpcPort,
  "cluster.nodes": nodes.map(({ nodeId, rpcPort }) => `${nodeId}@127.0.0.1:${rpcPort}`).join(",")
})

/** What each node has of its own: no setting for all of them. */
export const isOwnSetting = (key: string): boolean => {
  const node = localNodes(1, "")[0] as LocalNode
  return key === "data.dir" || Object.hasOwn(settingsOf(node, [node]), key)
}

/** Arguments of `effectmq` that start one of them. */
export const argumentsOf = (
  node: LocalNode,
  nodes: ReadonlyArray<LocalNode>,
  forAll: ReadonlyArray<string> = []
): ReadonlyArray<string> => {
  const flags = Object.entries(settingsOf(node, nodes)).flatMap(([key, value]) => ["--set", `${key}=${value}`])
  // The first node serves RabbitMQ's HTTP API and the schema registry for all.
  const view = node.nodeId === 1 ? [] : ["--set", "amqp.http.enabled=false", "--set", "registry.http.enabled=false"]
  return ["start", "--data-dir", node.dataDir, ...forAll, ...flags, ...view]
}

/** In the directory of the nodes' data directories. */
export const secretFile = (dataDir: string): string => join(dataDir, "cluster-secret")

/** The secret of nodes with data in this directory, made where there is none. */
export const localSecret = (dataDir: string): Effect.Effect<string, CliFailure, FileSystem.FileSystem> =>
  Effect.gen(function* () {
    const files = yield* FileSystem.FileSystem
    const file = secretFile(dataDir)
    if (yield* files.exists(file)) return (yield* files.readFileString(file)).trim()
    const secret = randomBytes(16).toString("hex")
    const { makeFolderDurably, writeDurably } = yield* durableNames
    yield* makeFolderDurably(dataDir)
    yield* writeDurably(file, `${secret}\n`)
    return secret
  }).pipe(Effect.mapError((error) => failed(`cannot store the cluster secret in ${dataDir}: ${error.message}`)))

const printed = (node: LocalNode, child: ChildProcess) => {
  for (const [stream, target] of [
    [child.stdout, process.stdout],
    [child.stderr, process.stderr]
  ] as const) {
    if (stream !== null) createInterface({ input: stream }).on("line", (text) => target.write(`[${node.nodeId}] ${text}\n`))
  }
}

/** How long the nodes may take to stop. It is 15 s more than the default of `cluster.stopTimeoutSeconds`. */
const stopTimeoutMs = 60_000

/** It is no key of the configuration, so it lacks their prefix. */
const localVariable = "LOCAL_NODE_OF_EFFECTMQ"

/** Whether `cluster local` has started this process. */
export const isLocalNode = (): boolean => process.env[localVariable] !== undefined

const started = (entry: string, node: LocalNode, { forAll, nodes, secret }: LocalNodes) =>
  Effect.acquireRelease(
    Effect.sync(() => {
      // A process with a lifeline cannot start again, so it gets its flags and variables from here.
      const flags = startFlags(process.env.NODE_OPTIONS ?? "")
      // A group of its own: Ctrl-C reaches this process alone, which then stops the nodes. On Windows it reaches all of them.
      const child = spawnWithLifeline([...flags, entry, ...argumentsOf(node, nodes, forAll)], {
        stdio: ["ignore", "pipe", "pipe"],
        detached: true,
        env: { ...process.env, ...startVariables(process.env), EFFECTMQ_CLUSTER_SECRET: secret, [localVariable]: "1" }
      })
      printed(node, child)
      return child
    }),
    (child) => stopChildren([[`node ${node.nodeId}`, child]], stopTimeoutMs)
  )

/** Fails when it ends by itself; succeeds, and says so, when it was killed. */
const ended = (node: LocalNode, child: ChildProcess): Effect.Effect<void, CliFailure> =>
  Effect.callback((resume) => {
    // On Windows a killed process has an exit code too. It differs from one that has failed in that it gives no reason.
    let hasComplained = false
    child.stderr?.on("data", (text) => (hasComplained ||= /^effectmq: /m.test(text)))
    const tell = (code: number | null, signal: string | null) => {
      const wasKilled = code === null || (isWindows && code !== 0 && !hasComplained)
      if (!wasKilled) return resume(Effect.fail(failed(`node ${node.nodeId} exited with code ${code}; stopping the others`)))
      process.stderr.write(
        `node ${node.nodeId} was killed (${signal ?? `exit code ${code}`}); the others keep running. To bring it back, restart all of them.\n`
      )
      resume(Effect.void)
    }
    if (child.exitCode !== null || child.signalCode !== null) return tell(child.exitCode, child.signalCode)
    child.once("error", (error) => resume(Effect.fail(failed(`node ${node.nodeId} cannot be started: ${error.message}`))))
    child.once(isWindows ? "close" : "exit", tell)
  })

/** Runs them until it is interrupted, one of them ends by itself, or none is left. `entry`: the file that this process was started with. */
export const runLocalNodes = (entry: string, local: LocalNodes): Effect.Effect<never, CliFailure> =>
  Effect.scoped(
    Effect.gen(function* () {
      yield* setEnding(endings.serving)
      const children = yield* Effect.forEach(
        local.nodes,
        (node) => Effect.map(started(entry, node, local), (child) => [node, child] as const),
        {
          concurrency: "unbounded"
        }
      )
      yield* Effect.forEach(children, ([node, child]) => ended(node, child), { concurrency: "unbounded", discard: true })
      return yield* Effect.fail(failed("all nodes were killed"))
    })
  )
