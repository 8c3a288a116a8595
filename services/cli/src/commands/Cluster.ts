/**
 * `effectmq cluster`: the nodes of a cluster, who takes part, who leads, and snapshots of its metadata.
 */
import { yes } from "../options/confirmation.js"
import * as Flags from "../options/Flags.js"
import { perform } from "../adminClient/perform.js"
import { balance, drain, groupsOf, groupsText, replicate } from "./ShardGroups.js"
import { pausedJobsText } from "../backup/backupProblems.js"
import { carryOutRemoval, confirmRemoval, remove } from "./RemoveNode.js"
import { compatibility } from "./Compatibility.js"
import { recover } from "./Recover.js"
import process from "node:process"
import { isNodeAddress } from "@effectmq/schemas/config/ClusterNodes"
import { NodeRole } from "@effectmq/schemas/metadata/Node"
import * as Argument from "effect/cli/Argument"
import * as Command from "effect/cli/Command"
import * as Flag from "effect/cli/Flag"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import { type AdminTarget, call, download, nodeOptions } from "../adminClient/AdminClient.js"
import { failed, usage } from "../CliFailure.js"
import {
  firstPorts,
  isOwnSetting,
  type LocalNode,
  localNodes,
  localSecret,
  portStep,
  runLocalNodes,
  secretFile,
  settingsOf
} from "../processes/LocalNodes.js"
import { furtherPortsOf } from "../processes/furtherPorts.js"
import { nodeStateOf } from "@effectmq/schemas/admin/nodeState"
import { notReplaced, remarksOn } from "../output/NodeStates.js"
import { saveFile } from "../files/saveFile.js"
import { done, json, line, record, table } from "../output/Output.js"
import { loadSettings, settingsOptions } from "../options/SettingsOptions.js"

/** Ports of more would meet those of others. */
const localNodesMax = 9

const nodeId = Argument.Int("node").pipe(Argument.withDescription("node id"))
const address = Flags.argument("host:port", "address of the node's RPC listener")
const file = Flags.text("file", "path of the metadata file")

const checkAddress = (text: string) =>
  isNodeAddress(text) ? Effect.void : Effect.fail(usage(`expected host:port of the node's RPC listener, got ${text}`))

const short = (hash: string | undefined): string | undefined => hash?.slice(0, 12) || undefined

const status = Command.make("status", nodeOptions, (options) =>
  Effect.gen(function* () {
    const answer = yield* call(options, "GET /cluster")
    const groups = answer.groups && (yield* groupsOf(options))
    if (options.json) return yield* json({ ...answer, groups })
    yield* record(false, answer, [
      ["cluster", answer.clusterId],
      ["leader", answer.leaderId === 0 ? "none" : `node ${answer.leaderId}`],
      ["term", answer.term]
    ])
    const since =
      answer.staleMs === undefined ? "" : ` It has had no contact with a leader for ${Math.floor(answer.staleMs / 1000)} s.`
    if (answer.stale)
      yield* line(`No quorum: this is the last state that node ${answer.askedNodeId} knew, and it may be stale.${since}`)
    yield* line("")
    yield* line(
      table(
        ["node", "name", "address", "part", "role", "state", "term", "log", "committed", "applied", "lag", "image", "hash"],
        answer.nodes.map((node) => [
          node.nodeId,
          node.name,
          node.address,
          node.part,
          node.report?.role,
          nodeStateOf(node),
          node.report?.term,
          node.report && `${node.report.firstIndex}-${node.report.lastIndex}`,
          node.report?.commitIndex,
          node.report?.appliedIndex,
          node.lag,
          node.report?.imageVersion,
          short(node.report?.imageHash)
        ])
      )
    )
    const withRole = (role: NodeRole) =>
      answer.nodes.flatMap(({ nodeId, roles }) => (roles?.includes(role) === true ? [nodeId] : []))
    if (answer.nodes.some(({ roles }) => roles !== undefined && !(roles.includes("journal") && roles.includes("broker"))))
      yield* line(`\n${NodeRole.literals.map((role) => `${role}: ${withRole(role).join(", ") || "none"}`).join("; ")}`)
    const remarks = remarksOn(answer.nodes)
    if (remarks.length > 0) yield* line(`\n${remarks.join("\n")}`)
    if (groups !== undefined) yield* line(`\n${groupsText(groups)}`)
  })
).pipe(Command.withDescription("show the nodes, the leader, replication lag and the shard groups"))

/** A node is given a minute to catch up, and a leader must be found before; then the broker says what is wrong. */
const addMsMax = 90_000

const addNode = (target: AdminTarget, node: { readonly nodeId: number; readonly address: string; readonly voter: boolean }) =>
  Effect.andThen(checkAddress(node.address), call(target, "POST /cluster/nodes", { body: node, answerMsMax: addMsMax }))

const add = Command.make(
  "add",
  {
    nodeId,
    address,
    learner: Flags.flag("learner", "add the node as a learner, without a vote"),
    ...nodeOptions
  },
  (options) =>
    Effect.andThen(
      addNode(options, { nodeId: options.nodeId, address: options.address, voter: !options.learner }),
      done(
        options.json,
        options.learner
          ? `Added node ${options.nodeId} as a learner. Make it a voter with effectmq cluster promote ${options.nodeId}.`
          : `Node ${options.nodeId} has caught up and is a voter.`
      )
    )
).pipe(Command.withDescription("add a node: as a learner first, then as a voter once it has caught up"))

const promote = Command.make("promote", { nodeId, ...nodeOptions }, (options) =>
  Effect.gen(function* () {
    const known = yield* call(options, "GET /cluster")
    const node = known.nodes.find((one) => one.nodeId === options.nodeId)
    if (node?.address === undefined || node.part === "observer") {
      return yield* Effect.fail(failed(`node ${options.nodeId} is not a learner: see effectmq cluster status`))
    }
    yield* addNode(options, { nodeId: options.nodeId, address: node.address, voter: true })
    yield* done(options.json, `Node ${options.nodeId} has caught up and is a voter.`)
  })
).pipe(Command.withDescription("make a learner a voter"))

const registerMsMax = 40_000

/** The node may refuse itself, for instance if it lacks the master key of an encrypted cluster. It is taken out again then. */
const untilRegistered = (target: AdminTarget, id: number) =>
  Effect.gen(function* () {
    for (const untilMs = performance.now() + registerMsMax; performance.now() < untilMs; yield* Effect.sleep(250)) {
      const { nodes } = yield* call(target, "GET /cluster")
      if (nodes.some(({ nodeId, version }) => nodeId === id && version !== "")) return
    }
    yield* Effect.ignore(call(target, "DELETE /cluster/nodes/:nodeId", { params: { nodeId: id } }))
    return yield* failed(`node ${id} has not joined within ${registerMsMax / 1000} s, so no node was replaced: see its log`)
  })

const replace = Command.make(
  "replace",
  {
    dead: Argument.Int("dead").pipe(Argument.withDescription("id of the node to replace")),
    nodeId,
    address,
    yes,
    ...nodeOptions
  },
  (options) =>
    Effect.gen(function* () {
      yield* checkAddress(options.address)
      const known = yield* call(options, "GET /cluster")
      if (!known.nodes.some((one) => one.nodeId === options.dead)) {
        return yield* Effect.fail(failed(notReplaced(options, known)))
      }
      const removal = yield* confirmRemoval(options, options.dead)
      // Before anybody goes: the one that comes may be refused, for instance because its number is taken.
      yield* addNode(options, { nodeId: options.nodeId, address: options.address, voter: false })
      yield* untilRegistered(options, options.nodeId)
      yield* carryOutRemoval(options, removal)
      yield* addNode(options, { nodeId: options.nodeId, address: options.address, voter: true })
      yield* done(options.json, `Node ${options.nodeId} has caught up and replaces node ${options.dead} as a voter.`)
    })
).pipe(Command.withDescription("replace a dead node with a new one"))

const transfer = Command.make("transfer", { nodeId, ...nodeOptions }, (options) =>
  perform(options, "POST /cluster/leader", { body: { nodeId: options.nodeId } }, `Node ${options.nodeId} leads.`)
).pipe(Command.withDescription("transfer leadership to another node"))

const snapshot = Command.make("snapshot", nodeOptions, (options) =>
  Effect.gen(function* () {
    const taken = yield* call(options, "POST /cluster/snapshot")
    yield* done(
      options.json,
      `Node ${taken.nodeId} has a snapshot of everything up to entry ${taken.index}: ${taken.imageVersion} events in ${taken.bytes} bytes.`,
      taken
    )
  })
).pipe(Command.withDescription("write a metadata snapshot on the node now"))

const exportTo = Command.make("export", { file, ...nodeOptions }, (options) =>
  Effect.gen(function* () {
    const bytes = yield* download({ ...options, tenant: "default" }, "GET /cluster/export")
    yield* saveFile(options.file, bytes)
    yield* done(
      options.json,
      `The metadata is in ${options.file} (${bytes.length} bytes). It holds password hashes: keep it safe.`,
      {
        file: options.file,
        bytes: bytes.length
      }
    )
  })
).pipe(Command.withDescription("export the metadata to a file"))

const restore = Command.make("restore", { file, ...settingsOptions }, (options) =>
  Effect.gen(function* () {
    const settings = yield* loadSettings(options)
    const { restoreMetadata } = yield* Effect.promise(() => import("@effectmq/server/backup/RestoreMetadata"))
    const restored = yield* Effect.mapError(restoreMetadata(settings, options.file), (error) => failed(error.message))
    const { topics, users, version, dataDir, memberIds } = restored
    yield* line(
      `${topics} topics and ${users} users, as of event ${version}, are restored into ${dataDir}, ` +
        (memberIds.length === 1
          ? `for a cluster of node ${memberIds[0]} alone.`
          : `for a cluster of the nodes ${memberIds.join(", ")}: each of them needs the same restore before its first start.`) +
        pausedJobsText(restored.pausedJobs)
    )
  })
).pipe(Command.withDescription("restore exported metadata into an empty data directory"))

const firstPort = (name: string, what: string, port: number) =>
  Flags.integer(name, `the first node's port for ${what}`).pipe(Flag.withDefault(port))

const checkPorts = (nodes: ReadonlyArray<LocalNode>) =>
  Effect.gen(function* () {
    const ports = nodes.flatMap((node) => [
      ...[node.mqttPort, node.webSocketPort, node.kafkaPort, node.amqpPort, node.adminPort, node.rpcPort],
      ...(node.furtherPorts?.listeners.map(({ port }) => port) ?? [])
    ])
    for (const [at, port] of ports.entries()) {
      if (port < 1 || port > 65535) return yield* Effect.fail(usage(`invalid port ${port}: must be between 1 and 65535`))
      if (ports.indexOf(port) < at)
        return yield* Effect.fail(usage(`port ${port} would be needed twice: choose ports that are farther apart`))
    }
  })

const summaryOf = (node: LocalNode): string => {
  const further = node.furtherPorts?.listeners.map(({ name, port }) => `, ${name} ${port}`).join("") ?? ""
  return `Node ${node.nodeId}: MQTT ${node.mqttPort}, Kafka ${node.kafkaPort}, AMQP ${node.amqpPort}, admin ${node.adminPort}${further}, data in ${node.dataDir}`
}

const local = Command.make(
  "local",
  {
    nodes: Flags.integer("nodes", "number of nodes").pipe(Flag.withDefault(3)),
    dataDir: Flags.text("data-dir", "directory with the nodes' data directories").pipe(Flag.withDefault("./data-local")),
    mqtt: firstPort("port", `MQTT; all ports of each further node are ${portStep} higher`, firstPorts.mqtt),
    webSocket: firstPort("ws-port", "MQTT over WebSocket", firstPorts.webSocket),
    kafka: firstPort("kafka-port", "Kafka", firstPorts.kafka),
    amqp: firstPort("amqp-port", "AMQP", firstPorts.amqp),
    admin: firstPort("admin-port", "the admin API", firstPorts.admin),
    rpc: firstPort("rpc-port", "the other nodes", firstPorts.rpc),
    config: settingsOptions.config,
    parts: settingsOptions.parts,
    set: settingsOptions.set
  },
  ({ config, dataDir, nodes: count, parts, set, ...ports }) =>
    Effect.gen(function* () {
      if (count < 1 || count > localNodesMax) {
        return yield* Effect.fail(usage(`--nodes: expected a whole number from 1 to ${localNodesMax}, got ${count}`))
      }
      const own = set.find((each) => isOwnSetting(each.replace(/=.*$/s, "")))
      if (own !== undefined) {
        return yield* Effect.fail(
          usage(`--set ${own}: this setting differs for each node. Use the port options or --data-dir instead`)
        )
      }
      const plainNodes = localNodes(count, dataDir, ports)
      yield* checkPorts(plainNodes)
      const secret = yield* localSecret(dataDir)
      const ofFirst = Object.entries({ ...settingsOf(plainNodes[0], plainNodes), "cluster.secret": secret })
      const { settings } = yield* loadSettings({
        config,
        parts,
        dataDir: Option.none(),
        port: Option.none(),
        set: [...set, ...ofFirst.map(([key, value]) => `${key}=${value}`)]
      })
      const nodes = plainNodes.map((node, index) => ({ ...node, furtherPorts: furtherPortsOf(settings, index * portStep) }))
      yield* checkPorts(nodes)
      const forAll = [...Option.match(config, { onNone: () => [], onSome: (path) => ["--config", path] })]
      if (Option.isSome(parts)) forAll.push("--parts", parts.value)
      for (const each of set) forAll.push("--set", each)
      yield* line(
        [
          ...nodes.map(summaryOf),
          `Cluster secret, for further nodes: ${secretFile(dataDir)}`,
          "See effectmq cluster status; Ctrl-C stops them all."
        ].join("\n")
      )
      yield* runLocalNodes(process.argv[1] ?? "", { nodes, secret, forAll })
    })
).pipe(Command.withDescription("run a trial cluster on this machine"))

export const cluster = Command.make("cluster").pipe(
  Command.withDescription("inspect and change the cluster"),
  Command.withSubcommands([
    status,
    local,
    add,
    promote,
    drain,
    balance,
    replicate,
    remove,
    replace,
    transfer,
    compatibility,
    snapshot,
    exportTo,
    restore,
    recover
  ])
)
