/**
 * The one committer of an Iceberg connector. It runs in the shard group of the topic's first partition, and gathers the proposals of all
 * groups into one snapshot. It stores nothing, so any group can take its place at any time.
 */
import * as Latch from "effect/Latch"
import { ClusterContext } from "@effectmq/cluster/ClusterContext"
import { ownerNodeOf } from "@effectmq/metadata/core/placement/Groups"
import { topicOf } from "@effectmq/metadata/core/image/Image"
import { ownerOf, sharesPartitions } from "@effectmq/metadata/core/placement/Placement"
import * as NodeRpc from "@effectmq/network/nodes/rpc/NodeRpc"
import * as NodeRpcPeers from "@effectmq/network/nodes/rpc/NodeRpcPeers"
import { NodeTransport } from "@effectmq/network/nodes/NodeTransport"
import { CommitFailed, IcebergRpcs, icebergChannelOf, type PartsProposal } from "@effectmq/schemas/rpc/IcebergRpcs"
import * as Clock from "effect/Clock"
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Layer from "effect/Layer"
import type { Scope } from "effect/Scope"
import type { Verdict } from "./core/tablePositions.js"
import { Outage } from "../../Connector.js"
import type { Job } from "../../jobs/Job.js"
import { commitProposals, type TableAccess } from "./commitProposals.js"
import { holdReceived } from "./PendingProposals.js"

/** After a failure the outcome is unknown, and the same proposal may be made again. */
export type Propose = (proposal: PartsProposal) => Effect.Effect<Verdict, Outage>

interface Waiting {
  readonly proposal: PartsProposal
  readonly verdict: Deferred.Deferred<Verdict, Outage>
}

/** A partition without new records proposes nothing. So the committer waits only while proposals keep arriving. */
const gathering = { pollMs: 50, quietMs: 1000, msMax: 3000 }
const filesPerCommitMax = 10_000
const callTimeoutMs = 120_000

const gatherProposals = (access: TableAccess, partitionsOf: (topic: string) => number) =>
  Effect.gen(function* () {
    const waitingByPartition = new Map<number, Waiting>()
    const hasWaiting = yield* Latch.make()
    const round = Effect.gen(function* () {
      yield* hasWaiting.await
      const [{ proposal }] = waitingByPartition.values()
      const startMs = yield* Clock.currentTimeMillis
      for (let [count, grewAtMs] = [0, startMs]; waitingByPartition.size < partitionsOf(proposal.name);) {
        const nowMs = yield* Clock.currentTimeMillis
        if (waitingByPartition.size > count) [count, grewAtMs] = [waitingByPartition.size, nowMs]
        if (nowMs - grewAtMs >= gathering.quietMs || Math.abs(nowMs - startMs) >= gathering.msMax) break
        yield* Effect.sleep(gathering.pollMs)
      }
      let files = 0
      const taken = [...waitingByPartition.values()].filter((one) => (files += one.proposal.files.length) <= filesPerCommitMax)
      for (const one of taken) waitingByPartition.delete(one.proposal.partition)
      if (waitingByPartition.size === 0) hasWaiting.closeUnsafe()
      const verdicts = yield* Effect.exit(
        commitProposals(
          access,
          taken.map((one) => one.proposal)
        )
      )
      for (const [at, { verdict }] of taken.entries())
        yield* Deferred.done(
          verdict,
          Exit.map(verdicts, (all) => all[at])
        )
    })
    yield* Effect.forkScoped(Effect.interruptible(Effect.forever(round)))
    const propose: Propose = (proposal) =>
      Effect.flatMap(Deferred.make<Verdict, Outage>(), (verdict) => {
        const replaced = waitingByPartition.get(proposal.partition)?.verdict
        if (replaced !== undefined) Deferred.doneUnsafe(replaced, Effect.fail(new Outage("the partition has another owner")))
        waitingByPartition.set(proposal.partition, { proposal, verdict })
        return Effect.andThen(hasWaiting.open, Deferred.await(verdict))
      })
    return propose
  })

/** Serves the proposals that other groups send to this one, and returns the way to the committer from here. */
export const joinCommitter = (job: Job, access: TableAccess, groupId: number): Effect.Effect<Propose, never, Scope> =>
  Effect.gen(function* () {
    const image = () => job.host.metadata.image()
    const local = yield* gatherProposals(access, (name) => topicOf(image(), job.tenant, name)?.partitions ?? 0)
    const { transport } = yield* ClusterContext
    if (transport === undefined) return local

    const channel = icebergChannelOf(job.settings.run)
    const Commit = (proposal: PartsProposal) =>
      Effect.mapError(
        Effect.scoped(Effect.andThen(holdReceived(job.host.budget, proposal.files), local(proposal))),
        ({ message, pauseMs }) => new CommitFailed({ message, pauseMs })
      )
    const handlers = yield* Layer.build(IcebergRpcs.toLayer({ Commit, CommitParts: Commit }))
    const peers = yield* Effect.provide(NodeRpc.serve(IcebergRpcs, channel), handlers).pipe(
      Effect.andThen(NodeRpcPeers.peers(IcebergRpcs, channel, { callTimeoutMs })),
      Effect.provideService(NodeTransport, transport)
    )
    const propose: Propose = (proposal) =>
      Effect.suspend(() => {
        const topic = topicOf(image(), job.tenant, proposal.name)
        const home = (topic && sharesPartitions(image()) ? ownerOf(image(), topic, 0) : undefined) ?? groupId
        if (home === groupId) return local(proposal)
        // Within a shard group, the transport's peers are groups.
        const calls = peers.at({ nodeId: home, address: ownerNodeOf(image(), home)?.rpcAddress ?? "" })
        return Effect.mapError(calls.CommitParts(proposal), (error) =>
          error._tag === "CommitFailed"
            ? new Outage(error.message, error.pauseMs)
            : new Outage(`the committer in shard group ${home} cannot be reached: ${error.message}`)
        )
      })
    return propose
  })
