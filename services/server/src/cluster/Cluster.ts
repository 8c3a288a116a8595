/**
 * The metadata of this node as the settings say: of a node alone, of a member of a cluster, or of one that only follows.
 */
import { DiskReserve } from "@effectmq/storage/disk/DiskReserve"
import { join } from "node:path"
import { FenceGuard } from "@effectmq/cluster/links/FenceGuard"
import { RollbackGuard } from "@effectmq/cluster/rollback/RollbackGuard"
import type { Meters } from "@effectmq/metrics/Meters"
import { awaitMajority } from "@effectmq/metadata/recovery/awaitMajority"
import { Belonging } from "@effectmq/metadata/membership/Belonging"
import type { ClusterControl } from "@effectmq/metadata/ClusterControl"
import type { Controller } from "@effectmq/metadata/Controller"
import * as EventStoreImport from "@effectmq/metadata/recovery/EventStoreImport"
import { KnownNodes } from "@effectmq/metadata/membership/KnownNodes"
import * as LocalPeer from "@effectmq/metadata/peers/LocalPeer"
import { Metadata } from "@effectmq/metadata/Metadata"
import * as MetadataMember from "@effectmq/metadata/MetadataMember"
import * as MetadataRpcServer from "@effectmq/metadata/peers/MetadataRpcServer"
import * as MetadataStore from "@effectmq/metadata/MetadataStore"
import * as ObserverMetadata from "@effectmq/metadata/ObserverMetadata"
import * as RpcClusterPeers from "@effectmq/metadata/peers/RpcClusterPeers"
import { Waits } from "@effectmq/metadata/membership/Waits"
import * as ConnectionLimits from "@effectmq/network/ConnectionLimits"
import * as DetourTransport from "@effectmq/network/nodes/detour/DetourTransport"
import * as KnownAddresses from "@effectmq/network/nodes/KnownAddresses"
import { NodeTransport } from "@effectmq/network/nodes/NodeTransport"
import * as Relay from "@effectmq/network/nodes/relay/Relay"
import type { TlsOptions } from "@effectmq/network/listeners/tls/TlsOptions"
import { setAside } from "@effectmq/raft/stores/sqlite/DamagedStore"
import { RaftStore, RaftStoreError } from "@effectmq/raft/RaftStore"
import * as RpcRaftTransport from "@effectmq/raft/transports/RpcRaftTransport"
import { isObserver, membersOf, rolesOf } from "@effectmq/schemas/config/ClusterNodes"
import type { Settings } from "@effectmq/schemas/config/Settings"
import type { Member } from "@effectmq/schemas/raft/Membership"
import { Disk } from "@effectmq/storage/disk/Disk"
import * as Context from "effect/Context"
import * as Data from "effect/Data"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { times, timesAmongOthers } from "./ClusterTimes.js"
import * as Encryption from "../storage/Encryption.js"
import { afterTurn } from "../lifecycle/afterTurn.js"
import { shareTicketSeed } from "./shareTicketSeed.js"
import * as Machine from "../Machine.js"
import { damagedRaftFolder, witnessPath } from "../storage/Storage.js"
import { NodeState } from "@effectmq/admin/NodeState"
import { version } from "@effectmq/schemas/Version"

/** The data directory is that of a member of a cluster, and the settings do not say where to hear the others. */
export class ClusterNotConfigured extends Data.TaggedError("ClusterNotConfigured")<{ readonly message: string }> {}

/** Of `raft.sqlite` in the data directory. */
export const storeFile = (settings: Settings): string => join(settings["data.dir"], "raft.sqlite")

export const raftStore = (settings: Settings): Layer.Layer<RaftStore, RaftStoreError> =>
  Encryption.raftStore(
    settings,
    Layer.unwrap(
      Effect.zipWith(Machine.Machine, DiskReserve, (machine, reserve) =>
        machine.raftStore({
          filename: storeFile(settings),
          ballast: reserve?.ballast,
          outerWitness: { path: witnessPath(settings, "metadata"), allowsNewStore: settings["cluster.join"] }
        })
      )
    )
  )

/** The nodes in `cluster.nodes` besides this one. */
export const otherNodesOf = (settings: Settings): ReadonlyArray<Member> =>
  membersOf(settings["cluster.nodes"]).filter(({ nodeId }) => nodeId !== settings["node.id"])

/** Where the others reach this node. */
export const addressOf = (settings: Settings): string => {
  const listed = membersOf(settings["cluster.nodes"]).find(({ nodeId }) => nodeId === settings["node.id"])
  return (
    settings["cluster.rpc.advertised"] ?? listed?.address ?? `${settings["cluster.rpc.host"]}:${settings["cluster.rpc.port"]}`
  )
}

/** The Raft store takes over the events that a release before 0.2 stored in `metadata.sqlite`. */
const store = (settings: Settings, member: Member) => {
  const isAlone = !settings["cluster.join"] && settings["cluster.nodes"].length <= 1
  const filename = join(settings["data.dir"], "metadata.sqlite")
  return EventStoreImport.layer({ filename, member, isAlone }, raftStore(settings)).pipe(
    Layer.tap((context) => Effect.map(NodeState, (state) => void (state.metadataScrub = Context.get(context, RaftStore).scrub))),
    Layer.provide(Machine.disk)
  )
}

const nodeOf = (settings: Settings) => ({
  nodeId: settings["node.id"],
  name: settings["node.name"],
  version,
  addresses: [],
  roles: rolesOf(settings),
  ...(settings["node.roles"].includes("journal") ? {} : { isStoreless: true as const })
})

const raftOptions = (settings: Settings) => ({
  heartbeatMs: settings["cluster.heartbeatMs"],
  tickMs: Math.max(5, Math.floor(settings["cluster.heartbeatMs"] / 2)),
  electionMsMin: settings["cluster.electionTimeoutMs"],
  electionMsMax: 2 * settings["cluster.electionTimeoutMs"]
})

/** Nobody else takes part in what the store holds. */
const aloneOnly = (settings: Settings) =>
  Layer.effectDiscard(
    Effect.gen(function* () {
      const { entries, snapshot } = (yield* RaftStore).stored
      const newest = entries.findLast((entry) => entry.kind === "membership")
      const members = newest?.kind === "membership" ? newest.membership.members : (snapshot?.membership.members ?? [])
      const others = members.filter(({ nodeId }) => nodeId !== settings["node.id"])
      if (others.length === 0) return
      const names = members.map(({ nodeId, address }) => `${nodeId}@${address}`).join(",")
      const message = `this data directory belongs to a cluster node (${names}): set cluster.nodes, and cluster.secret if it was set`
      return yield* Effect.fail(new ClusterNotConfigured({ message }))
    })
  )

const alone = (settings: Settings) =>
  MetadataStore.layer({ node: nodeOf(settings), ...times(settings) }).pipe(
    Layer.provide(aloneOnly(settings)),
    Layer.provide(store(settings, { nodeId: settings["node.id"], address: "" }))
  )

const tlsOf = (settings: Settings): TlsOptions | undefined => {
  const certificate = settings["cluster.tls.certFile"]
  const key = settings["cluster.tls.keyFile"]
  const authorities = settings["cluster.tls.caFile"]
  return certificate === undefined || key === undefined || authorities === undefined
    ? undefined
    : { certificate: { file: certificate }, key: { file: key }, clientAuthorities: { file: authorities } }
}

const rollbackGuard = (settings: Settings, waits: Waits, storeId?: string): RollbackGuard =>
  new RollbackGuard({
    directory: settings["data.dir"],
    storeId,
    path: isObserver(settings) && !settings["node.roles"].includes("journal") ? undefined : witnessPath(settings, "generations"),
    waitsFor: (what) => waits.set("rollback", what)
  })

const transport = (settings: Settings, belonging: Belonging, known: KnownNodes, guard: RollbackGuard, fences: FenceGuard) =>
  Machine.adapter(({ isSimulated }) => (isSimulated === true ? Relay.layerSimulated : Relay.layer)).pipe(
    Layer.provideMerge(fences.layerTransport),
    Layer.provide(Layer.provide(guard.layerTransport, Machine.disk)),
    Layer.provide(DetourTransport.layer(known)),
    Layer.provide(KnownAddresses.layer(membersOf(settings["cluster.nodes"]))),
    Layer.provide(nodeSockets(settings, belonging))
  )

/** The nodes do not share the limits of clients: a flood of those must not cut a node off. */
const nodeSockets = (settings: Settings, belonging: Belonging) =>
  Machine.adapter((machine) =>
    machine.nodeTransport({
      nodeId: settings["node.id"],
      belonging: belonging.now,
      listen: { host: settings["cluster.rpc.host"], port: settings["cluster.rpc.port"], portSetting: "cluster.rpc.port" },
      secret: settings["cluster.secret"] ?? "",
      tls: tlsOf(settings)
    })
  ).pipe(Layer.provide(ConnectionLimits.layer()))

const told = Layer.effectDiscard(
  Effect.gen(function* () {
    const { host, port } = yield* NodeTransport
    ;(yield* NodeState).listeners.push({ name: "cluster.rpc", host, port })
  })
)

const waitsTold = (waits: Waits) =>
  Layer.effectDiscard(
    Effect.map(NodeState, (state) => {
      state.waitsFor = () => waits.now()
    })
  )

/** Sets a damaged Raft store aside once the other voters have a leader without it. Until then the node only asks, and its files stay as they are. */
const giveUpStore = (settings: Settings, damage: RaftStoreError) =>
  Effect.gen(function* () {
    yield* Effect.logError(`the Raft store of this node is damaged: ${damage.message}`)
    const waits = new Waits()
    const known = new KnownNodes(membersOf(settings["cluster.nodes"]))
    const links = Layer.provide(
      RpcClusterPeers.layer,
      transport(settings, new Belonging(), known, rollbackGuard(settings, waits), new FenceGuard(settings["node.id"]))
    )
    const asking = awaitMajority(settings["node.id"], otherNodesOf(settings), (what) => waits.set("introduction", what))
    if (!(yield* Effect.provide(Effect.interruptible(asking), Layer.merge(links, waitsTold(waits)), { local: true })))
      return yield* damage
    const disk = yield* Disk
    const folder = damagedRaftFolder(settings)
    const files = { filename: storeFile(settings), outerWitnessPath: witnessPath(settings, "metadata"), folder }
    yield* Effect.uninterruptible(
      Effect.tryPromise({
        try: () => setAside(disk, { ...files, reason: damage.message }),
        catch: (cause) => new RaftStoreError({ reason: "io", message: `${damage.message} Moving them failed: ${cause}`, cause })
      })
    )
    yield* Effect.logWarning(`this node rebuilds its Raft store from the other nodes; the damaged files are now in ${folder}`)
  }).pipe(Layer.effectDiscard, Layer.provide(Machine.disk))

export interface ClusterOptions {
  /** The node's engines hold shards, so its data directory has not been lost as a whole. */
  readonly keepsShards?: boolean
}

const member = (settings: Settings, options: ClusterOptions) => {
  const open = () => store(settings, { nodeId: settings["node.id"], address: addressOf(settings) })
  const rebuilt = (damage: RaftStoreError) =>
    Layer.provide(memberOn(settings, [], options), Layer.provide(open(), giveUpStore(settings, damage)))
  const initialMembers = settings["cluster.join"] ? [] : membersOf(settings["cluster.nodes"])
  // Only damage that is found while the store opens leads to a rebuild.
  return Layer.fromBuildMemo((memoMap, scope) => {
    const build = Layer.buildWithMemoMap(memoMap, scope)
    return Effect.matchEffect(build(open()), {
      onSuccess: (opened) => Effect.provide(build(memberOn(settings, initialMembers, options)), opened),
      onFailure: (error) =>
        error._tag === "RaftStoreError" && error.reason === "damaged" && otherNodesOf(settings).length > 0
          ? build(rebuilt(error))
          : Effect.fail(error)
    })
  })
}

const memberOn = (settings: Settings, initialMembers: ReadonlyArray<Member>, options: ClusterOptions) =>
  Layer.unwrap(Effect.map(RaftStore, ({ stored }) => memberParts(settings, initialMembers, stored.storeId, options)))

const memberParts = (
  settings: Settings,
  initialMembers: ReadonlyArray<Member>,
  storeId: string,
  { keepsShards }: ClusterOptions
) => {
  const waits = new Waits()
  const address = addressOf(settings)
  const contacts = membersOf(settings["cluster.nodes"])
  const links = Layer.mergeAll(RpcClusterPeers.layer, RpcRaftTransport.layer({ address }), MetadataRpcServer.layer, told)
  const belonging = new Belonging()
  const known = new KnownNodes(contacts)
  const guard = rollbackGuard(settings, waits, storeId)
  const fences = new FenceGuard(settings["node.id"])
  return Layer.mergeAll(
    MetadataMember.ready,
    belonging.layerCluster,
    known.layer,
    guard.layerMetadata,
    fences.layerMetadata,
    shareTicketSeed(settings)
  ).pipe(
    Layer.provideMerge(
      afterTurn(
        MetadataMember.layer({
          node: { ...nodeOf(settings), rpcAddress: address },
          initialMembers,
          contacts,
          keepsShards,
          raft: raftOptions(settings),
          waits,
          ...timesAmongOthers(settings)
        })
      )
    ),
    Layer.provideMerge(links),
    Layer.provide(waitsTold(waits)),
    Layer.provide(LocalPeer.layer({ nodeId: settings["node.id"] })),
    Layer.provideMerge(afterTurn(transport(settings, belonging, known, guard, fences))),
    // Before anybody is heard.
    Layer.provide(belonging.layerFirst(initialMembers))
  )
}

/** It keeps nothing on its disk: it follows anew after every start. */
const observer = (settings: Settings) => {
  const waits = new Waits()
  const belonging = new Belonging()
  const known = new KnownNodes(membersOf(settings["cluster.nodes"]))
  const guard = rollbackGuard(settings, waits)
  const fences = new FenceGuard(settings["node.id"])
  return Layer.mergeAll(
    MetadataMember.ready,
    belonging.layerCluster,
    known.layer,
    guard.layerMetadata,
    fences.layerMetadata,
    shareTicketSeed(settings)
  ).pipe(
    Layer.provideMerge(
      ObserverMetadata.layer({
        node: { ...nodeOf(settings), rpcAddress: addressOf(settings) },
        contacts: membersOf(settings["cluster.nodes"]),
        waits,
        ...timesAmongOthers(settings)
      })
    ),
    Layer.provide(waitsTold(waits)),
    Layer.provideMerge(Layer.mergeAll(RpcClusterPeers.layer, MetadataRpcServer.layer, told)),
    Layer.provide(LocalPeer.layerObserver({ nodeId: settings["node.id"] })),
    Layer.provideMerge(transport(settings, belonging, known, guard, fences))
  )
}

/** A node that takes no changes of the metadata, for good or for want of space, is not ready. */
const faultTold = Layer.effectDiscard(
  Effect.gen(function* () {
    const metadata = yield* Metadata
    ;(yield* NodeState).faults.push(() => {
      const fault = metadata.fault()
      return fault === undefined ? undefined : `the node ${fault}`
    })
  })
)

type Parts = Metadata | Controller | ClusterControl

type Failure = Layer.Error<ReturnType<typeof alone> | ReturnType<typeof member> | ReturnType<typeof observer>>

/** A node among others gives the layers above its `NodeTransport` and `Relay` too: they find them in `ClusterContext`. */
export const layer = (settings: Settings, options: ClusterOptions = {}): Layer.Layer<Parts, Failure, Meters | NodeState> => {
  if (isObserver(settings)) return Layer.provideMerge(faultTold, observer(settings))
  return settings["cluster.nodes"].length === 0
    ? Layer.provideMerge(faultTold, alone(settings))
    : Layer.provideMerge(faultTold, member(settings, options))
}
