/**
 * Decides when the metadata leader balances by itself. It is given one sample of the cluster's load at a time.
 *
 * Moves interrupt clients, so it has hysteresis: it begins only after a large imbalance has lasted for several samples, and continues until
 * the imbalance is small. It moves one group per sample, and leaves a moved group alone for a long time.
 */
import type { Image } from "@effectmq/metadata/core/image/Image"
import type { ShardGroup } from "@effectmq/schemas/metadata/ShardGroup"
import { moveOneOwner, ownerLoads } from "./balance.js"
import { type Connections, planSpread } from "./ConnectionSpread.js"
import { GroupWeights, type Traffic } from "./GroupWeights.js"

/** The difference between the busiest and the least busy broker, relative to the average, at which moves begin and end. */
const [beginGap, endGap] = [0.5, 0.25]
/** Connections are spread if a broker has less than this part of the average. */
const connectionsShareMin = 0.5
/** A move interrupts clients, so an imbalance must last for this many samples in a row. A short burst moves nothing. */
export const samplesToBegin = 5
/** A moved group stays for this many samples, so that its clients are not interrupted again and again. */
export const samplesPinned = 30

const gapOf = (loads: ReadonlyArray<number>): number => {
  const total = loads.reduce((sum, load) => sum + load, 0)
  return total === 0 ? 0 : ((Math.max(...loads) - Math.min(...loads)) * loads.length) / total
}

export class AutomaticBalance {
  private samples = 0
  private unevenTraffic = 0
  private unevenConnections = 0
  private readonly movedAtByGroup = new Map<number, number>()
  /** The brokers among which connections were last spread, while they are still uneven. */
  private spreadAmong: string | undefined

  /** No sample could be taken, or the cluster is changing. An imbalance must then be seen anew. */
  interrupt(): void {
    this.unevenTraffic = 0
    this.unevenConnections = 0
  }

  /** The changes of groups that follow from this sample. */
  groupMoves(image: Image, traffic: Traffic): ReadonlyArray<ShardGroup> {
    this.samples++
    for (const [groupId, movedAt] of this.movedAtByGroup)
      if (this.samples - movedAt >= samplesPinned) this.movedAtByGroup.delete(groupId)
    const weights = new GroupWeights(image, traffic)
    // Balancing a quiet cluster by its partitions would undo, every night, the moves of the day.
    const gap = weights.basis === "traffic" ? gapOf(ownerLoads(image, weights)) : 0
    this.unevenTraffic = gap > (this.unevenTraffic >= samplesToBegin ? endGap : beginGap) ? this.unevenTraffic + 1 : 0
    if (this.unevenTraffic < samplesToBegin) return []
    const moves = moveOneOwner(image, weights, new Set(this.movedAtByGroup.keys()))
    if (moves.length === 0) this.unevenTraffic = 0
    for (const { groupId } of moves) this.movedAtByGroup.set(groupId, this.samples)
    return moves
  }

  /** Whether to spread connections now. Clients that stay where they are despite one attempt are left alone until the brokers change. */
  spreadsConnections(connections: Connections): boolean {
    const isUneven = planSpread(connections).some((node) => node.connections < node.share * connectionsShareMin)
    this.unevenConnections = isUneven ? this.unevenConnections + 1 : 0
    if (!isUneven) this.spreadAmong = undefined
    const brokers = String([...connections.keys()].sort())
    if (this.unevenConnections < samplesToBegin || brokers === this.spreadAmong) return false
    this.spreadAmong = brokers
    return true
  }
}
