/**
 * `Metadata`, `Controller` and `ClusterControl` of a node that has no part in the Raft group: it keeps the image in memory, follows the
 * log of a member (replication/Following), and passes changes and linearizable reads on.
 */
import { NodeTransport } from "@effectmq/network/nodes/NodeTransport"
import type { NodeReport } from "@effectmq/schemas/admin/Cluster"
import { type MetadataError, MetadataUnavailable } from "@effectmq/schemas/metadata/MetadataError"
import type { Node } from "@effectmq/schemas/metadata/Node"
import type { Member } from "@effectmq/schemas/raft/Membership"
import { FollowRefused } from "@effectmq/schemas/rpc/MetadataRpcs"
import { nodeClock } from "@effectmq/runtime/clock/NodeClock"
import { version } from "@effectmq/schemas/Version"
import { MemoryBudget } from "@effectmq/runtime/memory/MemoryBudget"
import * as Context from "effect/Context"
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Option from "effect/Option"
import type * as Scope from "effect/Scope"
import * as Stream from "effect/Stream"
import { ClusterControl, type ClusterControlService } from "./ClusterControl.js"
import { ClusterPeers, type MetadataPeer } from "./ClusterPeers.js"
import { Controller, type ControllerService } from "./Controller.js"
import { hashToHex } from "./core/log/EntryChain.js"
import { Replica } from "./core/log/Replica.js"
import { budgetedEntriesLimits } from "./replication/budgetedEntriesLimits.js"
import * as Control from "./membership/Control.js"
import { Deadlines } from "./time/Deadlines.js"
import { Following } from "./replication/Following.js"
import { Forwarder } from "./commands/Forwarder.js"
import { ImageView } from "./views/ImageView.js"
import { makeImageHash } from "./replication/imageHash.js"
import * as Leaders from "./membership/Leaders.js"
import { HeartbeatLease } from "./liveness/HeartbeatLease.js"
import * as Liveness from "./liveness/Liveness.js"
import { NodeHealth } from "./liveness/NodeHealth.js"
import { notLeader } from "./replication/Outcomes.js"
import { register, usable } from "./membership/Registration.js"
import { sharedRuns } from "./time/sharedRuns.js"
import { staleClock } from "./time/staleClock.js"
import * as Submitter from "./commands/Submitter.js"
import { keepTime } from "./time/TimeKeeper.js"
import { watchOwnFencing } from "./liveness/watchOwnFencing.js"
import { LocalPeer } from "./peers/LocalPeer.js"
import { Metadata, type MetadataService } from "./Metadata.js"
import type { Waits } from "./membership/Waits.js"
import { Registered } from "./MetadataMember.js"

export interface ObserverMetadataOptions {
  readonly node: Omit<Node, "registeredAtMs" | "storeId">
  /** Members of the cluster, some of them at least; the image tells the others. */
  readonly contacts: ReadonlyArray<Member>
  readonly liveness?: Partial<Liveness.LivenessOptions> | undefined
  /** A command is answered within this time. */
  readonly submitMsMax?: number | undefined
  /** A linearizable read is answered within this time. */
  readonly syncMsMax?: number | undefined
  /** Is told what this node waits for before it can serve. */
  readonly waits?: Waits | undefined
}

const submitMsMax = 5_000
const syncMsMax = 3_000
const commandsWaitingMax = 20_000
const askMsMax = 1_000
/** A member waits two seconds for its metadata, and two more for a node that hangs. */
const statusMsMax = 5_000

export interface ObserverServices {
  readonly metadata: MetadataService
  readonly controller: ControllerService
  readonly control: ClusterControlService
  readonly usable: Effect.Effect<void, MetadataError>
}

const noMajority = new MetadataUnavailable({
  reason: "no-leader",
  message: "no majority of the cluster's nodes could be reached in time"
})
const closed = new MetadataUnavailable({ reason: "closed", message: "the node is stopping" })
const noMember = new MetadataUnavailable({
  reason: "no-leader",
  message: "this node is an observer: it keeps no log, ask a member"
})

export const make = (
  options: ObserverMetadataOptions
): Effect.Effect<ObserverServices, never, ClusterPeers | LocalPeer | Scope.Scope> =>
  Effect.gen(function* () {
    const peers = yield* ClusterPeers
    const localPeer = yield* LocalPeer
    const scope = yield* Effect.scope
    const runFork = Effect.runForkWith(yield* Effect.context<never>())
    const fork = (effect: Effect.Effect<void>): void => void runFork(Effect.forkIn(effect, scope, { startImmediately: true }))
    const { nodeId } = options.node
    const replica = new Replica(budgetedEntriesLimits(yield* MemoryBudget))
    const view = new ImageView()
    let problemFound: string | undefined
    let fault: MetadataUnavailable | undefined

    const isMember = (id: number) => view.image().nodesById.get(String(id))?.roles.includes("meta") === true
    /** Those that the image names; what was configured counts where it names none of these. */
    const members = (): ReadonlyArray<Member> => {
      const byId = new Map(options.contacts.map((member) => [member.nodeId, member]))
      for (const node of view.image().nodesById.values()) {
        if (!node.roles.includes("meta") || node.rpcAddress === undefined) byId.delete(node.nodeId)
        else byId.set(node.nodeId, { nodeId: node.nodeId, address: node.rpcAddress })
      }
      // The image may still have the address from before a move or a restore. The one that answers is right.
      const { source } = following
      if (source !== undefined && byId.has(source.nodeId)) byId.set(source.nodeId, source)
      byId.delete(nodeId)
      return byId.size > 0 ? [...byId.values()] : options.contacts
    }
    const leaders = Leaders.ofObserver(members)
    const complain = (message: string, ...details: ReadonlyArray<unknown>) => {
      runFork(Effect.logError(message, ...details))
    }
    const following: Following = new Following({
      nodeId,
      replica,
      view,
      leaders,
      peers,
      sources: members,
      complain,
      fail: (problem) => {
        complain(`this node has stopped following the cluster metadata: ${problem}`)
        problemFound = `has stopped following the metadata: ${problem}`
        fault = new MetadataUnavailable({
          reason: "fenced",
          message: `this node has stopped participating; fix the cause and restart it: ${problem}`
        })
        view.stop(fault)
      }
    })
    yield* Effect.forkScoped(following.run)
    yield* Effect.addFinalizer(() => Effect.sync(() => view.stop(closed)))

    const forwarder = new Forwarder(peers, leaders)
    yield* Effect.forkScoped(forwarder.run(scope), { startImmediately: true })
    const submitter = Submitter.make({
      nodeId,
      view,
      machine: undefined,
      fault: () => fault,
      leaders,
      forwarder,
      deadlines: new Deadlines(fork),
      options: { submitMsMax: options.submitMsMax ?? submitMsMax, commandsWaitingMax }
    })
    const controller: ControllerService = { ...submitter, leadership: () => undefined }

    /** The first member that answers, asked one after another. */
    const askAny = <A, E>(
      ask: (peer: MetadataPeer) => Effect.Effect<A, E>,
      msMax = askMsMax
    ): Effect.Effect<A, MetadataUnavailable> =>
      Effect.suspend(() => {
        const first = leaders.now()?.member
        const rest = members().filter((member) => member.nodeId !== first?.nodeId)
        const tries = [...(first === undefined ? [] : [first]), ...rest].map((member) =>
          Effect.mapError(Effect.timeout(ask(peers.at(member)), msMax), () => noMajority)
        )
        return tries.reduceRight(
          (later, one) => Effect.catch(one, () => later),
          Effect.fail(noMajority) as (typeof tries)[number]
        )
      })

    const waitMsMax = options.syncMsMax ?? syncMsMax
    const barrier = Effect.flatMap(
      askAny((peer) => peer.readBarrier),
      (reached) => view.whenShown(reached.version)
    ).pipe(Effect.timeoutOrElse({ duration: waitMsMax, orElse: () => Effect.fail(noMajority) }))
    const liveness = { ...Liveness.defaultOptions, ...options.liveness }
    const lease = new HeartbeatLease(liveness.silentMsMax)
    const transport = Option.getOrUndefined(yield* Effect.serviceOption(NodeTransport))
    const health = new NodeHealth({ nodeId, image: () => view.image(), transport, silentMsMax: liveness.silentMsMax, fork })
    const metadata: MetadataService = {
      image: () => view.image(),
      sync: Effect.map(
        sharedRuns(
          Effect.suspend(() => (fault === undefined ? barrier : Effect.fail(fault))),
          { fork, deadlines: new Deadlines(fork), waitMsMax, late: noMajority, over: closed }
        ),
        () => view.image()
      ),
      isStale: () => following.isStale,
      staleMs: yield* staleClock(() => following.isStale),
      mayBeFenced: lease.hasEnded,
      health,
      fault: () => problemFound,
      isRemoved: () => false,
      changes: view.changes,
      onChange: (listener) => view.onChange(listener)
    }

    const imageHash = makeImageHash()
    const report = Effect.suspend(() => {
      const { image, point, recent } = replica
      const { appliedIndex } = following
      return Effect.map(imageHash(image), (hash): NodeReport => {
        const { leaderId, term, index } = following.leader
        return {
          nodeId,
          release: version,
          role: "observer",
          term,
          leaderId,
          firstIndex: recent.floor.index + 1,
          lastIndex: point.index,
          commitIndex: Math.max(index, appliedIndex),
          appliedIndex,
          snapshotIndex: recent.floor.index,
          imageVersion: image.version,
          chainHash: hashToHex(point.hash),
          imageHash: hash,
          ...(fault === undefined ? { standing: "alive" } : { standing: "fault", fault: fault.message })
        }
      })
    })
    // A member that hangs itself is passed over as soon as for any other call.
    const statusAt = (peer: MetadataPeer) => Effect.andThen(Effect.timeout(peer.report, askMsMax), peer.status)
    const status = askAny(statusAt, askMsMax + statusMsMax).pipe(
      Effect.map((status) => ({ ...status, askedNodeId: nodeId })),
      Effect.catch(() =>
        Effect.sync(() => ({
          clusterId: view.image().cluster?.clusterId ?? "",
          askedNodeId: nodeId,
          leaderId: 0,
          term: 0,
          stale: true,
          nodes: []
        }))
      )
    )
    const local: MetadataPeer<never> = {
      submit: ({ commands }) =>
        Effect.sync(() => commands.map(() => notLeader(following.leader.leaderId, following.leader.term))),
      readBarrier: Effect.fail(noMember),
      follow: () => Stream.fail(new FollowRefused({ reason: "behind", message: noMember.message })),
      heartbeat: () => Effect.sync(() => ({ leaderId: following.leader.leaderId, registered: true, fenced: false })),
      identify: () => Effect.succeed({ nodeId, storeId: "", memberIds: [], holdsLog: false, isConfirmed: false }),
      report,
      status,
      changeMembership: () => Effect.fail(noMember),
      transferLeadership: () => Effect.fail(noMember),
      takeSnapshot: Effect.fail(noMember)
    }
    yield* localPeer.install(local)

    const time = yield* keepTime(yield* nodeClock, nodeId)
    const diverged = (problem: string) => following.stop(problem)
    yield* Effect.forkScoped(
      Liveness.heartbeats({ nodeId, storeId: undefined, replica, leaders, peers, time, lease, health, diverged }, liveness)
    )
    yield* watchOwnFencing(nodeId, view)

    const registered = yield* Deferred.make<void, MetadataError>()
    const waitsFor = (what: string | undefined) => options.waits?.set("registration", what)
    yield* Effect.forkScoped(
      register({ metadata, controller, peers, node: options.node, makesCluster: false, waitsFor }, registered)
    )

    const control = Control.make({
      nodeId,
      local,
      peers,
      leaders,
      fault: () => fault,
      status,
      isMember,
      members,
      metadata,
      controller,
      content: () => replica.content
    })
    // First of all that is closed: nothing new is begun that nobody would answer any more.
    yield* Effect.addFinalizer(() =>
      Effect.sync(() => {
        fault ??= closed
      })
    )
    return { metadata, controller, control, usable: Effect.andThen(usable(nodeId, metadata, registered), time.awaitTime) }
  })

export const layer = (
  options: ObserverMetadataOptions
): Layer.Layer<Metadata | Controller | ClusterControl | Registered, never, ClusterPeers | LocalPeer> =>
  Layer.effectContext(
    Effect.map(make(options), (services) =>
      Context.make(Metadata, services.metadata).pipe(
        Context.add(Controller, services.controller),
        Context.add(ClusterControl, services.control),
        Context.add(Registered, { usable: services.usable })
      )
    )
  )
