/**
 * A member of a Raft group at work: it drives the pure machine (core/) with ticks, messages and proposals, and does what comes
 * out in the order that must hold: persist, send, apply.
 */
import { awaitCallback } from "@effectmq/runtime/scheduler/awaitCallback"
import type { Member } from "@effectmq/schemas/raft/Membership"
import type { SnapshotMeta } from "@effectmq/schemas/raft/SnapshotMeta"
import { Meters } from "@effectmq/metrics/Meters"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import type * as Result from "effect/Result"
import * as Layer from "effect/Layer"
import type * as Scope from "effect/Scope"
import { bootstrap } from "./core/Bootstrap.js"
import { defaultLimits, type MachineOptions } from "./core/MachineOptions.js"
import type { MembershipChange } from "./core/MembershipChange.js"
import { RaftMachine } from "./core/RaftMachine.js"
import { RaftViolation } from "./core/RaftViolation.js"
import { meters, registerGauges } from "./driver/RaftMeters.js"
import { restore } from "./driver/DurableWork.js"
import { makeHandOver } from "./driver/HandOver.js"
import { RaftDriver } from "./driver/RaftDriver.js"
import type { RaftStatus } from "./driver/RaftStatus.js"
import type { RaftNodeOptions } from "./RaftNodeOptions.js"
import { RaftStore, RaftStoreError } from "./RaftStore.js"
import { RaftTransport } from "./RaftTransport.js"
import type { RaftUnavailable } from "./RaftUnavailable.js"
import type { StateMachine } from "./StateMachine.js"

export interface RaftNodeService {
  readonly storeId: string
  status(): RaftStatus
  /**
   * Appends a command to the leader's log, at once; right is its index. It is committed when `StateMachine.apply` gets an entry of
   * that index and this term; it may be lost when `leadershipEnded` comes first.
   */
  propose(term: number, data: Uint8Array): Result.Result<number, RaftUnavailable>
  /**
   * Succeeds when this member has applied everything that was committed anywhere when it was called, as a majority confirmed
   * meanwhile; answers the applied index. Works on every member (read index, dissertation 6.4).
   */
  readonly readBarrier: Effect.Effect<number, RaftUnavailable>
  /** On the leader; succeeds when the last entry it takes (joint and final) is committed. */
  changeMembership(change: MembershipChange): Effect.Effect<void, RaftUnavailable>
  /** On the leader; succeeds when the other leads. */
  transferLeadership(toNodeId: number): Effect.Effect<void, RaftUnavailable>
  /**
   * Where this member leads: lets another lead, for this one is about to stop. Takes a second at the most, and is part of closing the
   * scope; whoever has more to close calls it first.
   */
  readonly handOver: Effect.Effect<void>
  /** Now, besides those that are taken when they are due. */
  readonly takeSnapshot: Effect.Effect<SnapshotMeta, RaftUnavailable>
  /** Leaves nothing in the store's files that is older than the latest snapshot. It blocks the thread while the store is rewritten. */
  readonly purgeStore: Effect.Effect<void, RaftUnavailable>
  /** Called after every change of role, term, leader, membership or of whether it can go on. Returns how to stop that. */
  onStatus(listener: (status: RaftStatus) => void): () => void
  /** Whom a member speaks to while no log tells it who is in the group; in place of `contacts`. */
  setContacts(contacts: ReadonlyArray<Member>): void
  /** Takes part no more, loudly: something was found that must not be. */
  fence(reason: string): void
}

export class RaftNode extends Context.Service<RaftNode, RaftNodeService>()("@effectmq/raft/RaftNode") {}

const machineOptions = (options: RaftNodeOptions): MachineOptions => {
  const ticks = (ms: number) => Math.max(1, Math.round(ms / options.tickMs))
  const electionTicks = ticks(options.electionMsMin)
  const spread = Math.max(1, ticks(options.electionMsMax) - electionTicks + 1)
  return {
    ...defaultLimits,
    nodeId: options.nodeId,
    heartbeatTicks: ticks(options.heartbeatMs),
    electionTicks,
    drawElectionTicks: () => electionTicks + Math.floor(Math.random() * spread),
    preVote: true,
    checkQuorum: true,
    leaseReads: options.leaseReads,
    leaseMarginTicks: ticks(options.leaseMarginMs),
    appendBytesMax: options.appendBytesMax,
    inflightMessagesMax: options.inflightMessagesMax,
    inflightBytesMax: options.inflightBytesMax,
    commandBytesMax: options.commandBytesMax,
    uncommittedBytesMax: options.uncommittedBytesMax,
    promoteLagEntriesMax: options.promoteLagEntriesMax
  }
}

/**
 * Starts a member on the store and the transport that are provided, until the scope closes. The state machine has the state of the
 * newest snapshot when this succeeds; entries behind it are applied as they are known to be committed. A member that votes alone
 * leads at once.
 */
export const make = (
  options: RaftNodeOptions,
  stateMachine: StateMachine
): Effect.Effect<RaftNodeService, RaftStoreError, RaftStore | RaftTransport | Meters | Scope.Scope> =>
  Effect.gen(function* () {
    const store = yield* RaftStore
    const transport = yield* RaftTransport
    const metersService = yield* Meters
    const scope = yield* Effect.scope
    const { stored } = store
    let { hardState, entries } = stored
    const isEmpty = stored.snapshot === undefined && entries.length === 0 && hardState.term === 0
    if (isEmpty && options.initialMembers.length > 0) {
      if (!options.initialMembers.some((member) => member.nodeId === options.nodeId)) {
        return yield* Effect.die(new Error(`node ${options.nodeId} is not among the first members of its raft group`))
      }
      const first = bootstrap(options.initialMembers)
      yield* store.persist(first)
      hardState = first.hardState
      entries = first.entries
    }
    const start = { hardState, snapshot: stored.snapshot, entries }
    const machine = yield* Effect.try({
      try: () => new RaftMachine(machineOptions(options), start),
      catch: (cause) => cause
    }).pipe(
      Effect.catch((cause) => {
        if (!(cause instanceof RaftViolation)) return Effect.die(cause)
        const message = `${cause.message}; this node's data was lost or altered: remove it from the group and add it again with an empty data directory`
        return Effect.fail(new RaftStoreError({ reason: "damaged", message, cause }))
      })
    )
    const driver = new RaftDriver({
      options,
      machine,
      store,
      transport,
      stateMachine,
      meters: meters(metersService),
      scope,
      firstReadId: Math.floor(Math.random() * 2 ** 31) * 2 ** 20 + 1
    })
    registerGauges(metersService, () => driver.board.status())
    if (machine.snapshot !== undefined) {
      const restored = restore(store, stateMachine, machine.snapshot)
      yield* Effect.catch(restored, (failure) =>
        typeof failure === "string" ? Effect.sync(() => driver.fence(failure)) : Effect.fail(failure)
      )
    }
    if (machine.membership.voters.length === 1) machine.campaign()
    yield* Effect.acquireRelease(
      Effect.sync(() => transport.onMessage((message) => driver.receive(message))),
      (stop) => Effect.sync(stop)
    )
    yield* Effect.addFinalizer(() => Effect.sync(() => driver.close()))
    yield* driver.ticks
    yield* Effect.forkScoped(driver.run)

    const wish = (begin: (answer: (error: RaftUnavailable | undefined) => void) => void) =>
      awaitCallback<void, RaftUnavailable>((resume) => {
        const unavailable = driver.standsStill()
        if (unavailable !== undefined) return resume(unavailable)
        begin((error) => resume(error ?? Effect.void))
        driver.wake()
      })

    const transferLeadership = (toNodeId: number) => wish((answer) => driver.requests.transfer(toNodeId, answer))
    const handOver = makeHandOver(machine, transferLeadership)
    yield* Effect.addFinalizer(() => handOver)

    return {
      storeId: stored.storeId,
      status: () => driver.board.status(),
      propose: (term, data) => driver.propose(term, data),
      readBarrier: awaitCallback<number, RaftUnavailable>((resume) => {
        const unavailable = driver.standsStill()
        if (unavailable !== undefined) return resume(unavailable)
        const giveUp = driver.reads.add(
          (appliedIndex) => resume(Effect.succeed(appliedIndex)),
          (error) => resume(error)
        )
        driver.wake()
        return Effect.sync(giveUp)
      }),
      changeMembership: (change) => wish((answer) => driver.requests.change(change, answer)),
      transferLeadership,
      handOver,
      takeSnapshot: awaitCallback<SnapshotMeta, RaftUnavailable>((resume) => {
        const unavailable = driver.standsStill()
        if (unavailable !== undefined) return resume(unavailable)
        driver.snapshots.wish((outcome) => resume("index" in outcome ? Effect.succeed(outcome) : outcome))
      }),
      purgeStore: awaitCallback<void, RaftUnavailable>((resume) => {
        const unavailable = driver.standsStill()
        if (unavailable !== undefined) return resume(unavailable)
        driver.snapshots.requestPurge((error) => resume(error ?? Effect.void))
      }),
      onStatus: (listener) => driver.board.onStatus(listener),
      setContacts: (contacts) => driver.setContacts(contacts),
      fence: (reason) => driver.fence(reason)
    }
  })

export const layer = (
  options: RaftNodeOptions,
  stateMachine: StateMachine
): Layer.Layer<RaftNode, RaftStoreError, RaftStore | RaftTransport | Meters> =>
  Layer.effect(RaftNode, make(options, stateMachine))
