/**
 * Turns the Raft store of a stopped survivor into that of a new cluster, after a majority of the voters was lost.
 *
 * Invariants
 * - The new cluster begins with the most recent log of any survivor, in Raft's order, including the entries that are not known to be committed:
 *   the lost leader may have acknowledged them.
 * - Survivors that are given the same states and the same list compute the same snapshot.
 * - The store changes in one atomic step, which replaces its log by that snapshot. An interrupted recovery can be run again.
 */
import { createHash } from "node:crypto"
import { firstMembership, votersMax } from "@effectmq/raft/core/MembershipChange"
import { RaftStore, type RaftStoreError } from "@effectmq/raft/RaftStore"
import type { Member, Membership } from "@effectmq/schemas/raft/Membership"
import * as Data from "effect/Data"
import * as Effect from "effect/Effect"
import * as Result from "effect/Result"
import { hashToHex } from "../core/log/EntryChain.js"
import { groupsOf, quorumOf } from "../core/placement/Groups.js"
import { type Holdings, holdingsOfGroups } from "../core/placement/Holdings.js"
import type { Image } from "../core/image/Image.js"
import { diskOf, originalClusterId, recoveredImage } from "../core/cluster/recoveredImage.js"
import { Replica } from "../core/log/Replica.js"
import type { LogOrigin, SnapshotContent } from "../core/log/SnapshotFormat.js"
import { install } from "./seed.js"
import { readContent, writeContent } from "../replication/snapshots.js"

export class RecoveryRefused extends Data.TaggedError("RecoveryRefused")<{ readonly message: string }> {}

export interface RecoveryOptions {
  /** This node. */
  readonly member: Member
  /** The nodes whose data directories still exist. undefined: only this one. */
  readonly survivors: ReadonlyArray<number> | undefined
  /** The states that `saveState` has made on the survivors, or exports of the metadata. */
  readonly states: ReadonlyArray<{ readonly name: string; readonly bytes: Uint8Array }>
  /** The engines whose data is not on the nodes. */
  readonly sharedEngines: ReadonlyArray<string>
}

export interface RecoveryReport extends Holdings {
  readonly clusterId: string
  readonly voters: ReadonlyArray<number>
  readonly survivors: ReadonlyArray<number>
  readonly lostNodes: ReadonlyArray<number>
  /** The last entry of the metadata log that is kept. */
  readonly lastIndex: number
  /** Groups that keep all that they have acknowledged. */
  readonly wholeGroups: ReadonlyArray<number>
  /** Groups that may lack their newest writes. */
  readonly reducedGroups: ReadonlyArray<number>
  /** Those of them whose surviving replicas were already behind. */
  readonly laggingGroups: ReadonlyArray<number>
  /** Groups without a surviving replica. The partitions and virtual hosts are theirs. */
  readonly lostGroups: ReadonlyArray<number>
}

export interface RecoveryPlan {
  readonly report: RecoveryReport
  readonly carryOut: Effect.Effect<void, RaftStoreError>
}

type State = SnapshotContent & { readonly origin: LogOrigin }

const chunkBytesMax = 512 * 1024

const refused = (message: string) => new RecoveryRefused({ message })

const read = (name: string, chunks: ReadonlyArray<Uint8Array>) =>
  Effect.flatMap(readContent(chunks), (read) =>
    Effect.fromResult(Result.mapError(read, (problem) => refused(`${name} cannot be used: ${problem}`)))
  )

/** The metadata after all entries of the store; undefined if it has none of a cluster. */
const stateOf = (nodeId: number) =>
  Effect.gen(function* () {
    const store = yield* RaftStore
    const { entries, hardState, snapshot } = store.stored
    const replica = new Replica()
    if (snapshot !== undefined) {
      const indexes = Array.from({ length: snapshot.chunks }, (_, chunk) => chunk)
      const chunks = yield* Effect.forEach(indexes, (chunk) => store.readSnapshotChunk(snapshot.index, chunk))
      replica.replace(yield* read("the snapshot in the data directory", chunks))
    }
    const tail = entries.filter(({ index }) => index > (snapshot?.index ?? 0))
    for (const entry of tail) {
      if (entry.kind !== "command") continue
      yield* Effect.mapError(Effect.fromResult(replica.apply(entry.index, entry.data)), (problem) =>
        refused(`entry ${entry.index} of the metadata log cannot be applied: ${problem}`)
      )
    }
    const last = tail.at(-1) ?? snapshot
    if (last === undefined || replica.image.cluster === undefined) return undefined
    const origin = { nodeId, term: hardState.term, lastTerm: last.term, lastIndex: last.index }
    const membership = tail.findLast((entry) => entry.kind === "membership")?.membership ?? snapshot?.membership
    return { ...replica.content, origin, membership }
  })

const noCluster = refused("this data directory contains no cluster metadata")

/** What the other survivors need of this one. */
export const saveState = (nodeId: number): Effect.Effect<Uint8Array, RecoveryRefused | RaftStoreError, RaftStore> =>
  Effect.gen(function* () {
    const state = yield* stateOf(nodeId)
    return state === undefined ? yield* noCluster : Buffer.concat(yield* writeContent(state, chunkBytesMax))
  })

const lastIndexOf = ({ origin, point }: SnapshotContent): number => origin?.lastIndex ?? point.index

/** An export has no term. All that it holds is committed, so it is preferred to any shorter log. */
const newestOf = (sources: ReadonlyArray<SnapshotContent>): SnapshotContent => {
  const [log] = sources
    .filter((source): source is State => source.origin !== undefined)
    .sort((left, right) => right.origin.lastTerm - left.origin.lastTerm || right.origin.lastIndex - left.origin.lastIndex)
  const exports = sources.filter(({ origin }) => origin === undefined)
  return [...(log === undefined ? [] : [log]), ...exports].reduce((best, one) =>
    lastIndexOf(one) > lastIndexOf(best) ? one : best
  )
}

const hasMajority = ({ outgoingVoters, voters }: Membership, survives: (nodeId: number) => boolean): boolean =>
  [voters, outgoingVoters].every((ids) => ids.length === 0 || ids.filter(survives).length >= quorumOf(ids))

const groupsReport = (image: Image, survives: (nodeId: number) => boolean, sharedEngines: ReadonlyArray<string>) => {
  const groups = groupsOf(image).map((group) => ({ ...group, left: group.replicas.filter(survives).length }))
  // Every acknowledged write is on a quorum, so one of the survivors has it if fewer than a quorum are lost.
  const isWhole = ({ left, replicas }: (typeof groups)[number]) => replicas.length - left < quorumOf(replicas)
  const reduced = groups.filter((group) => group.left > 0 && !isWhole(group))
  const lostGroups = groups.filter(({ left }) => left === 0).map(({ groupId }) => groupId)
  return {
    wholeGroups: groups.filter(isWhole).map(({ groupId }) => groupId),
    reducedGroups: reduced.map(({ groupId }) => groupId),
    laggingGroups: reduced.filter(({ inSync }) => !inSync.some(survives)).map(({ groupId }) => groupId),
    lostGroups,
    ...holdingsOfGroups(image, lostGroups, ({ engine }) => !sharedEngines.includes(engine))
  }
}

/** Why the list of survivors does not fit the cluster. */
const checkSurvivors = (image: Image, { member, survivors }: RecoveryOptions, hasStore: boolean): string | undefined => {
  const { nodeId: own } = member
  const nodes = [...image.nodesById.values()]
  const journals = nodes.filter(
    ({ isStoreless, nodeId, roles }) => !roles.includes("meta") && !isStoreless && diskOf(image, nodeId) === nodeId
  )
  if (survivors === undefined && journals.length > 0)
    return `the nodes ${journals.map(({ nodeId }) => nodeId).join(", ")} store data too: name all nodes that have survived with --survivors`
  if (survivors?.includes(own) === false) return `--survivors must include this node, ${own}`
  const unknown = survivors?.find((nodeId) => nodeId !== own && !image.nodesById.has(String(nodeId)))
  if (unknown !== undefined)
    return `node ${unknown} is not in the cluster, whose nodes are ${nodes.map(({ nodeId }) => nodeId).join(", ")}`
  if (!hasStore && image.nodesById.has(String(own)))
    return `node ${own} has lost its metadata: recover on a node with a new node.id`
  return undefined
}

/** undefined if there is nothing to do: this node is recovered already, or no node is lost. */
export const plan = (
  options: RecoveryOptions
): Effect.Effect<RecoveryPlan | undefined, RecoveryRefused | RaftStoreError, RaftStore> =>
  Effect.gen(function* () {
    const store = yield* RaftStore
    const { member, sharedEngines } = options
    const own = yield* stateOf(member.nodeId)
    const given = yield* Effect.forEach(options.states, ({ bytes, name }) => read(name, [bytes]))
    const saved = given.find(({ origin }) => origin?.nodeId === member.nodeId)
    const sources = own === undefined || saved !== undefined ? given : [own, ...given]
    if (sources.length === 0) return yield* noCluster
    const clusterIds = new Set([...(own === undefined ? [] : [own]), ...given].map(({ image }) => image.cluster?.clusterId ?? ""))
    if (new Set([...clusterIds].map(originalClusterId)).size > 1)
      return yield* refused(`the metadata belong to different clusters: ${[...clusterIds].join(", ")}`)
    if (new Set(sources.map(({ image }) => image.cluster?.clusterId)).size > 1) {
      const isListed = (nodeId: number) => (options.survivors ?? [member.nodeId]).includes(nodeId)
      if (saved === undefined && own?.membership?.voters.every(isListed) === true) return undefined
      return yield* refused("some of the metadata are from before a recovery, and others from after it")
    }

    const source = newestOf(sources)
    const { image } = source
    const wrong = checkSurvivors(image, options, own !== undefined)
    if (wrong !== undefined) return yield* refused(wrong)
    const survivors = [...new Set(options.survivors ?? [member.nodeId])].sort((left, right) => left - right)
    const survives = (nodeId: number) => survivors.includes(diskOf(image, nodeId))
    const others = survivors.flatMap((nodeId) => {
      const node = image.nodesById.get(String(nodeId))
      return nodeId !== member.nodeId && node?.roles.includes("meta") === true ? [nodeId] : []
    })
    const voters = survivors.filter((nodeId) => nodeId === member.nodeId || others.includes(nodeId))
    const lostNodes = [...image.nodesById.values()]
      .flatMap(({ nodeId, roles }) => (survives(nodeId) || String(roles) === "broker" ? [] : [nodeId]))
      .sort((left, right) => left - right)

    const membership = own?.image.cluster?.clusterId === image.cluster?.clusterId ? own?.membership : undefined
    if (membership !== undefined && hasMajority(membership, survives)) {
      if (lostNodes.length === 0) return undefined
      return yield* refused(
        `a majority of the voters has survived: start the survivors, and remove the nodes ${lostNodes.join(", ")} with effectmq cluster remove`
      )
    }
    if (voters.length > votersMax) return yield* refused(`a cluster can have at most ${votersMax} voters, not ${voters.length}`)
    const missing = others.length === 0 ? [] : voters.filter((id) => !given.some(({ origin }) => origin?.nodeId === id))
    if (missing.length > 0)
      return yield* refused(
        `the state of node ${missing.join(", ")} is missing: save it there with --save, and give it here with --from`
      )

    const index = Math.max(...sources.map(lastIndexOf)) + 1
    const term = Math.max(1, ...sources.map(({ origin }) => origin?.term ?? 0)) + 1
    const hash = createHash("sha256")
      .update(`${hashToHex(source.point.hash)} ${index} ${term} ${survivors}`)
      .digest()
    const recovered = recoveredImage(image, { mark: hash.toString("hex", 0, 4), survives })
    const clusterId = recovered.cluster?.clusterId ?? ""
    if (own?.image.cluster?.clusterId === clusterId) return undefined
    // A recovery with another list of survivors can be replaced until its cluster has written an entry.
    const isUnused = own?.origin.lastIndex === index && membership === undefined
    if (own !== undefined && saved?.origin !== undefined && !isUnused) {
      if (saved.origin.lastIndex !== own.origin.lastIndex || saved.origin.lastTerm !== own.origin.lastTerm)
        return yield* refused(
          "this node's log has changed since its state was saved: stop all survivors, and save their states again"
        )
    }

    const addressOf = (nodeId: number) => (others.length === 0 ? undefined : image.nodesById.get(String(nodeId))?.rpcAddress)
    const members = voters.map((nodeId) => ({ nodeId, address: addressOf(nodeId) ?? member.address }))
    const { hardState } = store.stored
    const carryOut = Effect.gen(function* () {
      if (hardState.term < term) yield* store.persist({ hardState: { ...hardState, term, votedFor: 0 } })
      yield* install(store, { image: recovered, point: { index, hash } }, term, firstMembership(members))
    })
    const about = { clusterId, voters, survivors, lostNodes, lastIndex: lastIndexOf(source) }
    return { report: { ...about, ...groupsReport(image, survives, sharedEngines) }, carryOut }
  })
