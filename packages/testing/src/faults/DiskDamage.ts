/**
 * Damages the files of the file engine while their node is down: a file is truncated, deleted, zeroed, changed in one bit, or replaced by an
 * older copy of itself. Once in a run, a voter may also lose its Raft store.
 */
import { dirname } from "node:path"
import { soleReplicasOf } from "@effectmq/metadata/core/placement/Groups"
import { Metadata } from "@effectmq/metadata/Metadata"
import * as Context from "effect/Context"
import { SeededRandom } from "../world/SeededRandom.js"
import type { ClusterNode } from "../cluster/ClusterNode.js"
import type { Run } from "../cluster/Run.js"

const kinds = ["truncated", "deleted", "zeroed", "flipped", "outdated", "outdated with its whole directory"] as const

const isEngineFile = (path: string): boolean => /\/(catalog|wal\/\d+\.wal|segments\/[\d-]+\.(log|index))$/.test(path)

const enginePaths = ({ disk }: ClusterNode): ReadonlyArray<string> => disk.paths().filter(isEngineFile)

/** Files of the write-ahead log end in zeros, and damage there would change nothing. */
const usedBytesOf = (bytes: Buffer): number => bytes.findLastIndex((byte) => byte !== 0) + 1

export class DiskDamage {
  /** The files as they were when the faults began, by node and path. */
  private readonly older: ReadonlyMap<ClusterNode, ReadonlyMap<string, Buffer>>
  private mayLoseRaftStore: boolean

  constructor(private readonly run: Run) {
    this.mayLoseRaftStore = new SeededRandom(run.world.seed, 499).chance(0.5)
    const filesOf = (node: ClusterNode) => new Map(enginePaths(node).map((path) => [path, node.disk.content(path)]))
    this.older = new Map(run.nodes.map((node) => [node, filesOf(node)]))
  }

  private canRebuildRaftStore({ nodeId, roles, services }: ClusterNode): boolean {
    const voters = this.run.nodes.filter((node) => node.roles.includes("meta"))
    if (services === undefined || !roles.includes("meta") || voters.length < 3) return false
    const image = Context.get(services, Metadata).image()
    return soleReplicasOf(image, nodeId).length === 0
  }

  /** Kills the node's process and damages a file. */
  strike(node: ClusterNode): void {
    const { random, world } = this.run
    const losesRaftStore = this.mayLoseRaftStore && this.canRebuildRaftStore(node)
    node.kill("kept")
    if (losesRaftStore) {
      this.mayLoseRaftStore = false
      world.note(`* node ${node.nodeId} loses its Raft store`)
      this.run.count("Raft stores lost")
      node.loseRaftStore()
    }
    const { disk } = node
    const paths = enginePaths(node).filter((path) => usedBytesOf(disk.content(path)) > 64)
    if (paths.length === 0) return
    // Each folder is as likely as the others, although segments outnumber the other files.
    const folder = random.pick([...new Set(paths.map((path) => dirname(path)))])
    const path = random.pick(paths.filter((one) => dirname(one) === folder))
    const bytes = disk.content(path)
    const at = random.int(0, usedBytesOf(bytes) - 1)
    const older = this.older.get(node)
    const kind = random.pick(kinds)
    world.note(`* ${path} of node ${node.nodeId} is ${kind}, position ${at}`)
    this.run.count(`files ${kind}`)
    node.isDamaged = true
    switch (kind) {
      case "truncated":
        return disk.replace(path, bytes.subarray(0, at))
      case "deleted":
        return disk.replace(path, undefined)
      case "zeroed":
        return disk.replace(path, bytes.fill(0, at))
      case "flipped":
        return disk.flipBit(path, at * 8)
      case "outdated":
        return disk.replace(path, older?.get(path))
      case "outdated with its whole directory":
        for (const one of new Set([...enginePaths(node), ...(older?.keys() ?? [])])) disk.replace(one, older?.get(one))
    }
  }
}
