/**
 * Injects the faults of a scenario. A node has one trouble at a time; any number of nodes may have one. One disk with replicas is lost in a run.
 */
import * as GroupControl from "@effectmq/cluster/GroupControl"
import * as Effect from "effect/Effect"
import type { Fault, FaultKind } from "../../Scenario.js"
import { ClusterNode } from "./ClusterNode.js"
import { addNode, command, reassignFor, removeNode } from "./operator.js"
import type { Run } from "./Run.js"

const momentMsMax = 4_000
/** So that the next faults meet it. */
const reassignMs = 6_000

export class Nemesis {
  private readonly troubled = new Map<ClusterNode, FaultKind>()
  private readonly cuts = new Set<readonly [ClusterNode, ClusterNode]>()
  private readonly drained: Array<number> = []
  private mayLoseDisk: boolean
  /** An operator removes a node while the others are well, or it could give records up. */
  private isRemoving = false

  constructor(private readonly run: Run) {
    this.mayLoseDisk = run.nodes.length >= 3
  }

  troubles(): ReadonlyArray<string> {
    return Array.from(this.troubled, ([{ nodeId }, kind]) => `${kind} of node ${nodeId}`)
  }

  /** Resolves when the fault has begun. */
  async inject({ afterMs, at, durationMs, kind, node }: Fault): Promise<void> {
    const { run } = this
    const { nodes, random, world } = run
    // A moment often follows from the fault before.
    if (at === undefined) await world.sleep(afterMs)
    const pair = await new Promise<ReadonlyArray<number>>((resolve) => {
      if (at === undefined) return resolve([])
      world.root.post(() => resolve([]), momentMsMax)
      run.onMoment = (moment, nodeIds) => moment === at && world.root.post(() => resolve(nodeIds))
    })
    run.onMoment = () => {}
    const between = nodes.filter(({ nodeId }) => pair.includes(nodeId))
    const victim = between.length > 0 ? random.pick(between) : (nodes[node % nodes.length] as ClusterNode)
    const others = (between.length > 1 ? between : nodes).filter((one) => one !== victim)
    for (const one of kind === "blackout" ? nodes : [victim]) {
      if (this.troubled.has(one) || this.isRemoving) continue
      world.note(`* ${kind} of node ${one.nodeId} for ${durationMs} ms${pair.length > 0 ? `, at the moment "${at}"` : ""}`)
      run.count(kind)
      if (pair.length > 0) run.count(`at ${at}`)
      this.troubled.set(one, kind)
      void this.trouble(kind, one, others.length > 0 ? random.pick(others) : one, () => world.sleep(durationMs)).then(() => {
        world.note(`* ${kind} of node ${one.nodeId} is over`)
        this.troubled.delete(one)
      })
    }
  }

  private async trouble(kind: FaultKind, node: ClusterNode, other: ClusterNode, lasts: () => Promise<void>): Promise<void> {
    const { run } = this
    const down = async (begin: () => unknown) => {
      await begin()
      await lasts()
      node.start()
    }
    switch (kind) {
      case "kill":
        return down(() => node.kill("kept"))
      case "powerLoss":
      case "blackout":
        return down(() => node.kill("lost"))
      case "tornWrite":
        return down(() => this.tear(node))
      case "restart":
        return down(() => node.stop())
      case "pause":
        node.process.pause()
        await lasts()
        return node.process.resume()
      case "isolate":
        return this.cut(
          run.nodes.flatMap((one) => (one === node ? [] : [[node, one] as const, [one, node] as const])),
          lasts
        )
      case "cutOneWay":
        return this.cut([[node, other]], lasts)
      case "breakLinks":
        return run.links.breakLinks(node.process, other.process)
      case "fullDisk":
        node.isFull = true
        await lasts()
        node.isFull = false
        return
      case "loseShards":
        return down(() => (this.takeDiskLoss(node) ? node.loseShards() : node.kill("lost")))
      case "replace":
        if (!node.roles.includes("journal")) return down(() => node.loseShards())
        return this.takeDiskLoss(node) ? this.replace(node, lasts) : down(() => node.kill("lost"))
      case "drain":
        this.drained.push(node.nodeId)
        return void command(run, GroupControl.drain(node.nodeId))
      case "reassign":
        return void reassignFor(run, reassignMs)
      case "balance": {
        const back = Effect.forEach(this.drained.splice(0), (nodeId) => Effect.ignore(GroupControl.drain(nodeId, false)))
        return void command(run, Effect.zipRight(back, GroupControl.balance(false)))
      }
    }
  }

  private takeDiskLoss({ roles }: ClusterNode): boolean {
    if (!roles.includes("journal")) return true
    const { mayLoseDisk } = this
    this.mayLoseDisk = false
    return mayLoseDisk
  }

  /** The power fails within one of the next calls of the disk. */
  private tear(node: ClusterNode): Promise<void> {
    const { random, world } = this.run
    const { disk } = node
    return new Promise((resolve) => {
      const fail = () => {
        if (node.disk === disk) node.kill("lost")
        world.root.post(resolve)
      }
      disk.whenStopped = fail
      disk.failAt(disk.calls + random.int(1, 20), { kind: "torn" })
      world.root.post(fail, 1000)
    })
  }

  private async cut(ways: ReadonlyArray<readonly [ClusterNode, ClusterNode]>, lasts: () => Promise<void>): Promise<void> {
    const { network } = this.run
    const apply = () => {
      network.heal()
      for (const [from, to] of this.cuts) network.cut(from.process, to.process)
    }
    for (const way of ways) this.cuts.add(way)
    apply()
    await lasts()
    for (const way of ways) this.cuts.delete(way)
    apply()
  }

  /** The machine is gone for good. An empty one joins under a new number. */
  private async replace(node: ClusterNode, lasts: () => Promise<void>): Promise<void> {
    const { run } = this
    const nodeId = run.nodes.length + 1
    node.kill("lost")
    run.nodes.splice(run.nodes.indexOf(node), 1)
    await lasts()
    this.isRemoving = true
    await run.until("the other faults end", () => (this.troubled.size > 1 ? this.troubles() : []))
    await removeNode(run, node.nodeId)
    this.isRemoving = false
    run.nodes.push(new ClusterNode(nodeId, node.roles, run))
    if (node.roles.includes("meta")) await addNode(run, nodeId)
  }
}
