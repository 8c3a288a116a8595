/**
 * `Metadata`, `Controller` and `ClusterControl` of a node that is a member of the Raft group.
 *
 * The services are there as soon as the member is at work, whether or not a majority is: `ready` waits until the node can serve.
 * A node whose store is empty first asks the others whether they know it (membership/Introduction). If they know it with a store that
 * it has lost, the leader rebuilds that store (recovery/StoreRebuild).
 */
import { MemoryBudget } from "@effectmq/runtime/memory/MemoryBudget"
import { leadershipOf } from "./commands/leadershipOf.js"
import * as RaftNode from "@effectmq/raft/RaftNode"
import { defaultOptions as raftDefaults, type RaftNodeOptions } from "@effectmq/raft/RaftNodeOptions"
import { RaftStore, type RaftStoreError } from "@effectmq/raft/RaftStore"
import type { RaftTransport } from "@effectmq/raft/RaftTransport"
import type { Meters } from "@effectmq/metrics/Meters"
import { NodeTransport, type NodeTransportService } from "@effectmq/network/nodes/NodeTransport"
import { type MetadataError, MetadataUnavailable } from "@effectmq/schemas/metadata/MetadataError"
import type { Node } from "@effectmq/schemas/metadata/Node"
import type { Member } from "@effectmq/schemas/raft/Membership"
import { metadataChannel } from "@effectmq/schemas/rpc/MetadataRpcs"
import { nodeClock } from "@effectmq/runtime/clock/NodeClock"
import * as Context from "effect/Context"
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Option from "effect/Option"
import type * as Scope from "effect/Scope"
import { ClusterControl, type ClusterControlService } from "./ClusterControl.js"
import { ClusterPeers } from "./ClusterPeers.js"
import { Controller, type ControllerService } from "./Controller.js"
import { clusterStatus } from "./membership/clusterStatus.js"
import * as Control from "./membership/Control.js"
import { Deadlines } from "./time/Deadlines.js"
import { Forwarder } from "./commands/Forwarder.js"
import { type IntroductionError, type IntroductionParts, introduce, isEmpty } from "./membership/Introduction.js"
import * as Leaders from "./membership/Leaders.js"
import { FailureDetector } from "./liveness/FailureDetector.js"
import { fencing } from "./fencing/fencing.js"
import { HeartbeatLease } from "./liveness/HeartbeatLease.js"
import * as Liveness from "./liveness/Liveness.js"
import * as MemberPeer from "./peers/MemberPeer.js"
import { MembershipState, type Problem } from "./membership/MembershipState.js"
import { eraseDeletedTenants } from "./replication/eraseDeletedTenants.js"
import { noSpaceHere, readUnavailableOf } from "./replication/raftErrors.js"
import { register, usable } from "./membership/Registration.js"
import { NodeHealth } from "./liveness/NodeHealth.js"
import { NodeLiveness } from "./liveness/NodeLiveness.js"
import { watchMembership } from "./membership/MembershipWatch.js"
import { staleClock } from "./time/staleClock.js"
import { isBeingRebuilt, StoreRebuild } from "./recovery/StoreRebuild.js"
import * as Submitter from "./commands/Submitter.js"
import { keepTime } from "./time/TimeKeeper.js"
import { watchOwnFencing } from "./liveness/watchOwnFencing.js"
import { LocalPeer } from "./peers/LocalPeer.js"
import { Metadata, type MetadataService } from "./Metadata.js"
import { defaultOptions as machineDefaults, MetadataMachine, type MetadataMachineOptions } from "./replication/MetadataMachine.js"
import { Waits } from "./membership/Waits.js"

export interface MetadataMemberOptions {
  readonly node: Omit<Node, "registeredAtMs" | "storeId">
  /** The first members of a new group, this node among them; empty: this node waits until it is added. */
  readonly initialMembers: ReadonlyArray<Member>
  /** Whom to ask while the log does not say who the members are. */
  readonly contacts?: ReadonlyArray<Member> | undefined
  /** Of a cluster that is made now; random where it is absent. A cluster that exists keeps its id. */
  readonly clusterId?: string | undefined
  readonly raft?: Partial<RaftNodeOptions> | undefined
  readonly machine?: Partial<MetadataMachineOptions> | undefined
  readonly liveness?: Partial<Liveness.LivenessOptions> | undefined
  /** A command is answered within this time. */
  readonly submitMsMax?: number | undefined
  /** A linearizable read is answered within this time. */
  readonly syncMsMax?: number | undefined
  /** Is told what this node waits for before it can serve. */
  readonly waits?: Waits | undefined
  /** If the Raft store is new, the node still has the shards that it stored. It may then rejoin although it has the only replica of some. */
  readonly keepsShards?: boolean | undefined
}

const submitMsMax = 5_000
const syncMsMax = 3_000

export type MetadataStartError = RaftStoreError | IntroductionError

/** Whether this node is registered with its cluster. */
export class Registered extends Context.Service<
  Registered,
  {
    /** Succeeds when the node can serve: registered, or it knows its cluster of old and no majority was reached for a while. */
    readonly usable: Effect.Effect<void, MetadataError>
  }
>()("@effectmq/metadata/MetadataMember/Registered") {}

export interface MetadataMemberServices {
  readonly metadata: MetadataService
  readonly controller: ControllerService
  readonly control: ClusterControlService
  readonly raft: RaftNode.RaftNodeService
  readonly machine: MetadataMachine
  readonly usable: Effect.Effect<void, MetadataError>
}

/** It is no matter of majorities where this node takes no part. */
const toldOutside =
  (problemNow: () => Problem | undefined) =>
  <E extends MetadataError>(error: E): E | MetadataUnavailable => {
    if (error._tag !== "MetadataUnavailable" || error.reason !== "no-leader") return error
    const problem = problemNow()
    return problem?.kind === "joining"
      ? new MetadataUnavailable({ reason: "no-leader", message: `this node ${problem.why}` })
      : error
  }

/** As the rest of a sentence about the node. */
const faultOf = ({ kind, why }: Problem): string => {
  if (kind === "joining") return why
  return kind === "noSpace" ? `cannot accept metadata changes: ${why}` : `has stopped participating in the metadata: ${why}`
}

/** Raft itself bounds the time of a read. */
const metadataOf = (
  machine: MetadataMachine,
  raft: RaftNode.RaftNodeService,
  membershipState: MembershipState,
  problemNow: () => Problem | undefined
): Omit<MetadataService, "staleMs" | "mayBeFenced"> => ({
  image: () => machine.view.image(),
  sync: Effect.suspend(() => {
    const out = membershipState.error
    if (out !== undefined) return Effect.fail(out)
    return Effect.mapBoth(raft.readBarrier, {
      onFailure: (error) => toldOutside(problemNow)(readUnavailableOf(error)),
      onSuccess: () => machine.view.image()
    })
  }),
  isStale: () => MemberPeer.isStale(raft.status()),
  fault: () => {
    const problem = problemNow()
    return problem === undefined ? undefined : faultOf(problem)
  },
  isRemoved: () => membershipState.reason !== undefined,
  changes: machine.view.changes,
  onChange: (listener) => machine.view.onChange(listener)
})

const noSpaceOf = (raft: RaftNode.RaftNodeService): Submitter.NoSpace => {
  const now = () => {
    const { noSpace } = raft.status()
    return noSpace === undefined ? undefined : noSpaceHere(noSpace)
  }
  const onBegin = (listener: () => void) =>
    void raft.onStatus(() => {
      if (now() !== undefined) listener()
    })
  return { now, onBegin }
}

/** The others call this node where it says now, and not where it was when it joined. */
const keepAddress = (
  { nodeId, rpcAddress }: MetadataMemberOptions["node"],
  raft: RaftNode.RaftNodeService,
  control: Control.Control
): Effect.Effect<void> =>
  Effect.suspend(() => {
    const member = raft.status().membership.members.find((one) => one.nodeId === nodeId)
    if (member === undefined || rpcAddress === undefined || member.address === rpcAddress) return Effect.void
    return Effect.catch(control.setAddress({ nodeId, address: rpcAddress }), (error) =>
      Effect.logWarning(`other nodes still use the address ${member.address} for this node, not ${rpcAddress}: ${error.message}`)
    )
  })

export const make = (
  options: MetadataMemberOptions
): Effect.Effect<
  MetadataMemberServices,
  MetadataStartError,
  RaftStore | RaftTransport | ClusterPeers | LocalPeer | Meters | Scope.Scope
> =>
  Effect.gen(function* () {
    const store = yield* RaftStore
    const peers = yield* ClusterPeers
    const localPeer = yield* LocalPeer
    const scope = yield* Effect.scope
    const { nodeId } = options.node
    const { storeId } = store.stored
    const contacts = options.contacts ?? options.initialMembers

    const others = contacts.filter((member) => member.nodeId !== nodeId)
    const waits = options.waits ?? new Waits()
    const waitsFor = (what: string | undefined) => waits.set("introduction", what)
    const rebuild = new StoreRebuild({ nodeId, store, keepsShards: options.keepsShards === true })
    const introduction: IntroductionParts = {
      nodeId,
      storeId,
      others,
      initialMembers: options.initialMembers,
      peers,
      waitsFor,
      isBeingRebuilt: isBeingRebuilt(store.stored, nodeId),
      rebuildFrom: (leader) => rebuild.from(leader)
    }
    const introduced = isEmpty(store.stored) || introduction.isBeingRebuilt === true ? yield* introduce(introduction) : "joins"
    const { stored } = rebuild
    const initialMembers = introduced === "begins" ? options.initialMembers : []

    const runFork = Effect.runForkWith(yield* Effect.context<never>())
    const fork = (effect: Effect.Effect<void>): void => void runFork(Effect.forkIn(effect, scope, { startImmediately: true }))
    const nodeLiveness = new NodeLiveness()
    const complain = (message: string, ...details: ReadonlyArray<unknown>) => void runFork(Effect.logError(message, ...details))
    const clock = yield* nodeClock
    const passedMs = (nodeIds: ReadonlyArray<number>, uptimeMs: number) => {
      const byNodesMs = nodeLiveness.passedMs(nodeIds, uptimeMs)
      return byNodesMs === undefined ? undefined : Math.min(byNodesMs, clock.nowMs() - clock.postponedMs())
    }
    const machine = new MetadataMachine({ ...machineDefaults, ...options.machine }, complain, { passedMs }, yield* MemoryBudget)
    const readTimeoutMs = options.syncMsMax ?? syncMsMax
    const raft = yield* RaftNode.make(
      { ...raftDefaults, readTimeoutMs, ...options.raft, nodeId, initialMembers, contacts },
      machine
    ).pipe(Effect.provideService(RaftStore, stored === store.stored ? store : { ...store, stored }))
    yield* machine.serve(raft)
    const time = yield* keepTime(clock, nodeId, {
      voters: () => raft.status().membership.voters,
      isLeader: () => raft.status().role === "leader"
    })

    const membershipState = new MembershipState(nodeId, stored, machine.view)
    const problemNow = () => membershipState.look(raft.status())
    const stopLooking = raft.onStatus((status) => membershipState.look(status))
    yield* Effect.addFinalizer(() => Effect.sync(stopLooking))
    const fault = () => machine.fault ?? membershipState.error
    const leaders = Leaders.ofMember(raft)
    const forwarder = new Forwarder(peers, leaders)
    yield* Effect.forkScoped(forwarder.run(scope), { startImmediately: true })
    const submitter = Submitter.make({
      nodeId,
      view: machine.view,
      machine,
      fault,
      noSpace: noSpaceOf(raft),
      leaders,
      forwarder,
      deadlines: new Deadlines(fork),
      options: {
        submitMsMax: options.submitMsMax ?? submitMsMax,
        commandsWaitingMax: options.machine?.commandsWaitingMax ?? machineDefaults.commandsWaitingMax
      }
    })
    const leadership = () => leadershipOf(machine, raft.status().membership.members)
    const controller: ControllerService = {
      leadership,
      submit: (command) => Effect.mapError(submitter.submit(command), toldOutside(problemNow))
    }
    const readable = metadataOf(machine, raft, membershipState, problemNow)
    const liveness = { ...Liveness.defaultOptions, ...options.liveness }
    const lease = new HeartbeatLease(liveness.silentMsMax)
    const transport = Option.getOrUndefined(yield* Effect.serviceOption(NodeTransport))
    const health = new NodeHealth({ nodeId, image: readable.image, transport, silentMsMax: liveness.silentMsMax, fork })
    const detector = new FailureDetector()
    const staleMs = yield* staleClock(readable.isStale)
    const metadata: MetadataService = { ...readable, staleMs, mayBeFenced: lease.hasEnded, health }
    const membership = () => raft.status().membership
    const local = { report: MemberPeer.report(raft, machine, membershipState) }
    const status = clusterStatus({ nodeId, local, peers, membership, metadata })
    const peer = MemberPeer.make({ raft, machine, nodeLiveness, detector, peers, time, report: local.report, status })
    yield* localPeer.install(peer)

    const { replica } = machine
    const diverged = (problem: string) => machine.fail(problem)
    yield* Effect.forkScoped(
      Liveness.heartbeats({ nodeId, storeId, replica, leaders, peers, time, lease, health, detector, diverged }, liveness)
    )

    const isRefused = transport === undefined ? undefined : refusalOf(transport)
    yield* Effect.forkScoped(fencing({ nodeId, controller, raft, replica, nodeLiveness, detector, isRefused }, liveness))
    yield* watchOwnFencing(nodeId, machine.view)
    yield* eraseDeletedTenants(metadata, raft)
    const clusterId = () => metadata.image().cluster?.clusterId
    const registered = yield* Deferred.make<void, MetadataError>()
    const node = { ...options.node, storeId }
    const registration = {
      metadata,
      controller,
      peers,
      node,
      clusterId: options.clusterId,
      makesCluster: true,
      mayReturn: () => membershipState.reason !== undefined,
      waitsFor: (what: string | undefined) => waits.set("registration", what)
    }
    const control = Control.make({
      nodeId,
      local: peer,
      peers,
      leaders,
      fault,
      status,
      isMember: (nodeId) => raft.status().membership.members.some((member) => member.nodeId === nodeId),
      members: () => raft.status().membership.members,
      metadata,
      controller,
      content: () => replica.content
    })
    const watchParts = {
      nodeId,
      raft,
      peers,
      contacts: others,
      clusterId,
      address: options.node.rpcAddress,
      membershipState,
      // Who took it out took it off the list of nodes as well.
      returned: Effect.flatMap(Deferred.make<void, MetadataError>(), (again) => register(registration, again)),
      waitsFor: (what: string | undefined) => waits.set("membership", what)
    }
    yield* Effect.forkScoped(watchMembership(watchParts, liveness.heartbeatMs))
    yield* register(registration, registered).pipe(Effect.andThen(keepAddress(options.node, raft, control)), Effect.forkScoped)
    // First of all that is closed: what was asked for here is still answered, and the others need not wait to find a leader.
    yield* Effect.addFinalizer(() => raft.handOver)
    const isReplaying = () => {
      const { appliedIndex, commitIndex, fenced, noSpace } = raft.status()
      // A member without space applies nothing, and must still serve the clients that free some.
      return appliedIndex < commitIndex && fenced === undefined && noSpace === undefined
    }
    const canServe = Effect.andThen(usable(nodeId, metadata, registered, membershipState, isReplaying), time.awaitTime)
    return { metadata, controller, control, raft, machine, usable: canServe }
  })

/** Whether the port of a node refuses connections. */
const refusalOf =
  (transport: NodeTransportService) =>
  (nodeId: number, address: string): Effect.Effect<boolean> =>
    transport
      .connect({ nodeId, address }, metadataChannel, (link) => {
        link.close("it is there")
        return { onFrame: () => {}, onClose: () => {} }
      })
      .pipe(
        Effect.as(false),
        Effect.catch(({ isRefused }) => Effect.succeed(isRefused === true))
      )

/** Needs the RPC server of this node to be at work where there are others, so that they find each other. */
export const layer = (
  options: MetadataMemberOptions
): Layer.Layer<
  Metadata | Controller | ClusterControl | RaftNode.RaftNode | Registered,
  MetadataStartError,
  RaftStore | RaftTransport | ClusterPeers | LocalPeer | Meters
> =>
  Layer.effectContext(
    Effect.map(make(options), (services) =>
      Context.make(Metadata, services.metadata).pipe(
        Context.add(Controller, services.controller),
        Context.add(ClusterControl, services.control),
        Context.add(RaftNode.RaftNode, services.raft),
        Context.add(Registered, { usable: services.usable })
      )
    )
  )

/** Waits until the node can serve: for what must not start before there is metadata. */
export const ready: Layer.Layer<never, MetadataError, Registered> = Layer.effectDiscard(
  Effect.flatMap(Registered, (registered) => registered.usable)
)
