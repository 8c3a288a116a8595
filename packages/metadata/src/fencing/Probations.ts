/**
 * The leader's part in probations. A node that fails gets no shard groups back until it has worked without a fault for some time, and that
 * time doubles with each relapse. A single silence or crash is an ordinary outage, and is only remembered.
 *
 * The records are in the metadata, so they outlast the leader. The times are on the leader's clock, and begin again with each leader.
 */
import { defaultTenant } from "@effectmq/schemas/Ids"
import type { MetadataError } from "@effectmq/schemas/metadata/MetadataError"
import { failedNodes, type NodeFailure } from "@effectmq/schemas/metadata/NodeAdmission"
import * as Effect from "effect/Effect"
import { isFinalized } from "../core/cluster/compatibility.js"
import { failureRecordOf } from "../core/cluster/probation.js"
import type { Image } from "../core/image/Image.js"
import { groupsOf, isAlive } from "../core/placement/Groups.js"
import * as Definitions from "../Definitions.js"

/** Each return and loss of a shard group interrupts its clients, so a node must first show that it works. */
const firstProbationMs = 15_000
/** The doubling ends at eight minutes, so that a repaired node gets its shard groups back without an operator. */
const probationMsMax = 32 * firstProbationMs
/** A node that has worked for so long after its probation starts afresh. */
const memoryMs = probationMsMax

const probationMsOf = (count: number): number => Math.min(probationMsMax, firstProbationMs * 2 ** (count - 1))

export class Probations {
  private readonly fitSinceMsByNode = new Map<number, number>()
  /** While this node follows: since when each node has been alive and on probation. */
  private aliveSinceMsByNode = new Map<number, number>()

  constructor(private readonly write: (step: Definitions.Step) => Effect.Effect<unknown, MetadataError>) {}

  /**
   * This node does not lead. A leader of release 0.10.0 never ends a probation, so until the upgrade is finished, a follower ends those
   * that have lasted for the longest time.
   */
  follow(image: Image, nowMs: number): Effect.Effect<void, MetadataError> {
    this.fitSinceMsByNode.clear()
    const running = Definitions.list(image, failedNodes, defaultTenant).filter(
      ({ name, value }) => value.isOnProbation && isAlive(image, Number(name)) && !isFinalized(image)
    )
    const sinceMsOf = (name: string) => this.aliveSinceMsByNode.get(Number(name)) ?? nowMs
    const overdue = running.find(({ name }) => nowMs - sinceMsOf(name) >= probationMsMax)
    this.aliveSinceMsByNode = new Map(running.map(({ name }) => [Number(name), sinceMsOf(name)]))
    if (overdue === undefined) return Effect.void
    const { name, revision, value } = overdue
    return Effect.asVoid(this.write(Definitions.put(failedNodes, name, { ...value, isOnProbation: false }, revision)))
  }

  failed(image: Image, nodeId: number, { cause, reason }: NodeFailure): Effect.Effect<void, MetadataError> {
    const { revision = 0, value: known } = failureRecordOf(image, nodeId) ?? {}
    const put = (isOnProbation: boolean, probationCount: number) =>
      Effect.asVoid(
        this.write(Definitions.put(failedNodes, String(nodeId), { cause, reason, isOnProbation, probationCount }, revision))
      )
    this.fitSinceMsByNode.delete(nodeId)
    // Silence says less than the other causes, and often follows from them.
    if (known?.isOnProbation === true)
      return cause === known.cause || cause === "silence" ? Effect.void : put(true, known.probationCount)
    if (known === undefined && cause === "silence")
      return groupsOf(image).some(({ replicas }) => replicas.length > 1) ? put(false, 0) : Effect.void
    const count = (known?.probationCount ?? 0) + 1
    const line = `node ${nodeId} is on probation, and gets no shard groups until it has worked for ${probationMsOf(count) / 1000} s`
    return Effect.andThen(put(true, count), Effect.logWarning(`${line}: ${reason}`))
  }

  /** The node has been silent for long, so the cause of its probation no longer explains its absence. */
  staysSilent(image: Image, nodeId: number): Effect.Effect<void, MetadataError> {
    const record = failureRecordOf(image, nodeId)
    if (record?.value.isOnProbation !== true || record.value.cause === "silence") return Effect.void
    const silent = { ...record.value, cause: "silence", reason: "it has failed, and then fallen silent" } as const
    return Effect.asVoid(this.write(Definitions.put(failedNodes, record.name, silent, record.revision)))
  }

  /** Ends the probations that are over, and forgets old failures. */
  review(image: Image, nowMs: number, isFit: (nodeId: number) => boolean): Effect.Effect<void, MetadataError> {
    this.aliveSinceMsByNode.clear()
    return Effect.forEach(
      Definitions.list(image, failedNodes, defaultTenant),
      ({ name, revision, value }) => {
        const nodeId = Number(name)
        const isRemoved = !image.nodesById.has(name)
        if (!isFit(nodeId)) this.fitSinceMsByNode.set(nodeId, nowMs)
        const fitMs = nowMs - this.fitSinceMsByNode.getOrInsert(nodeId, nowMs)
        if (!isRemoved && fitMs < (value.isOnProbation ? probationMsOf(value.probationCount) : memoryMs)) return Effect.void
        this.fitSinceMsByNode.delete(nodeId)
        if (isRemoved || !value.isOnProbation) return this.write(Definitions.remove(failedNodes, name, revision))
        const ended = this.write(Definitions.put(failedNodes, name, { ...value, isOnProbation: false }, revision))
        return Effect.andThen(ended, Effect.logInfo(`the probation of node ${nodeId} is over`))
      },
      { discard: true }
    )
  }
}
