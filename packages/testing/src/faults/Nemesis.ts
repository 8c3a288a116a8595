/**
 * Injects the faults of a scenario. A node has one trouble at a time; any number of nodes may have one. One disk with replicas is lost or
 * damaged in a run.
 */
import * as GroupControl from "@effectmq/cluster/placement/GroupControl"
import * as Effect from "effect/Effect"
import type { Fault, FaultKind } from "../Scenario.js"
import { ClusterNode } from "../cluster/ClusterNode.js"
import { DiskDamage } from "./DiskDamage.js"
import { expectStepDown } from "./expectStepDown.js"
import { fillDisks } from "./fillDisks.js"
import { addNode, command, reassignFor, removeNode } from "../cluster/operator.js"
import { Recreation } from "../workloads/Recreation.js"
import type { Run } from "../cluster/Run.js"

const momentMsMax = 4_000
/** So that the next faults meet it. */
const reassignMs = 6_000
/** The run waits a minute for the last faults to end, so the next fault waits until a long one has only this much left. */
const remainingMsMax = 40_000
/** With one of these faults and no other, every client is served again within this time, which includes its own time-outs. */
const serviceMs = 30_000
const judgedKinds: ReadonlyArray<FaultKind> = ["cutLink", "loseLargeFrames", "flap"]
/** A flapping node is cut off for longer than a fence takes, and returns for long enough to get its groups back. */
const flapMs = { down: 3_000, up: 4_000 }

const both = (one: ClusterNode, other: ClusterNode) => [[one, other] as const, [other, one] as const]

export class Nemesis {
  private readonly troubled = new Map<ClusterNode, FaultKind>()
  private readonly cuts = new Set<readonly [ClusterNode, ClusterNode]>()
  private readonly drained: Array<number> = []
  private mayLoseDisk: boolean
  private damage: DiskDamage | undefined
  private recreation: Recreation | undefined
  /** An operator removes a node while the others are well, or it could give records up. */
  private isRemoving = false

  constructor(private readonly run: Run) {
    this.mayLoseDisk = run.nodes.length >= 3
  }

  troubles(): ReadonlyArray<string> {
    return Array.from(this.troubled, ([{ nodeId }, kind]) => `${kind} of node ${nodeId}`)
  }

  /** A fault may last longer than the time that the cluster gets for any other step. */
  get longestFaultMs(): number {
    return Math.max(0, ...this.run.scenario.faults.map(({ durationMs }) => durationMs))
  }

  /** Resolves when the fault has begun. */
  async inject({ afterMs, at, durationMs, kind, node }: Fault): Promise<void> {
    const { run } = this
    const { nodes, random, world } = run
    const isPlanned = (wanted: FaultKind) => run.scenario.faults.some((fault) => fault.kind === wanted)
    if (isPlanned("damageFile")) this.damage ??= new DiskDamage(run)
    if (isPlanned("recreate")) this.recreation ??= new Recreation(run)
    run.faultsSteadySinceMs = undefined
    if (kind === "fillDisks") {
      await run.until("the other faults end", () => this.troubles(), this.longestFaultMs)
      await world.sleep(afterMs)
      run.hasHadFault = true
      return fillDisks(run)
    }
    // A moment often follows from the fault before.
    if (at === undefined) await world.sleep(afterMs)
    const pair = await new Promise<ReadonlyArray<number>>((resolve) => {
      if (at === undefined) return resolve([])
      world.root.post(() => resolve([]), momentMsMax)
      run.onMoment = (moment, nodeIds) => moment === at && world.root.post(() => resolve(nodeIds))
    })
    run.onMoment = () => {}
    run.hasHadFault = true
    const between = nodes.filter(({ nodeId }) => pair.includes(nodeId))
    const victim = between.length > 0 ? random.pick(between) : (nodes[node % nodes.length] as ClusterNode)
    const others = (between.length > 1 ? between : nodes).filter((one) => one !== victim)
    for (const one of this.victimsOf(kind, victim)) {
      if (this.troubled.has(one) || this.isRemoving) continue
      world.note(`* ${kind} of node ${one.nodeId} for ${durationMs} ms${pair.length > 0 ? `, at the moment "${at}"` : ""}`)
      run.count(kind)
      if (pair.length > 0) run.count(`at ${at}`)
      const other = others.length > 0 ? random.pick(others) : one
      void this.during(kind, one, () => this.trouble(kind, one, other, () => world.sleep(durationMs)))
    }
    this.faultsChanged()
    if (judgedKinds.includes(kind) && durationMs > serviceMs) await this.expectService(kind, victim)
    else if (durationMs > remainingMsMax) await world.sleep(durationMs - remainingMsMax)
  }

  private victimsOf(kind: FaultKind, victim: ClusterNode): ReadonlyArray<ClusterNode> {
    const { nodes } = this.run
    if (kind === "blackout" || kind === "starve") return nodes
    if (kind === "bucketOutage") return [[victim, ...nodes].find((one) => !this.troubled.has(one)) ?? victim]
    if (kind !== "loseQuorum") return [victim]
    const storing = nodes.filter(({ roles }) => roles.includes("journal"))
    const from = Math.max(0, storing.indexOf(victim))
    return [...storing.slice(from), ...storing.slice(0, from)].slice(0, Math.ceil(storing.length / 2))
  }

  private async during(kind: FaultKind, node: ClusterNode, trouble: () => Promise<void>): Promise<void> {
    this.troubled.set(node, kind)
    await trouble()
    this.run.world.note(`* ${kind} of node ${node.nodeId} is over`)
    this.troubled.delete(node)
    this.faultsChanged()
  }

  private faultsChanged(): void {
    this.run.faultsSteadySinceMs = this.troubled.size > 0 ? this.run.world.nowMs : undefined
  }

  /** A majority is still connected, so clients must be served. The topic `audit` is exempt, because it may have only one or two replicas. */
  private async expectService(kind: FaultKind, victim: ClusterNode): Promise<void> {
    const { run } = this
    const isOnlyFault = this.troubled.size === 1 && [...this.troubled.values()].includes(kind)
    const hasMajority = kind === "cutLink" || !victim.roles.includes("meta") || run.founders.length >= 3
    await run.world.sleep(serviceMs / 3)
    const before = new Map(run.clients.map((client) => [client, client.successes]))
    await run.world.sleep((2 * serviceMs) / 3)
    const stalled = [...before].filter(([{ name, successes }, count]) => successes === count && !name.includes("audit"))
    if (!isOnlyFault || !hasMajority) return
    run.count(kind === "cutLink" ? "cut links judged" : "sick networks judged")
    if (stalled.length > 0) run.violation(`one fault of the kind ${kind} stalls ${stalled.map(([{ name }]) => name).join(", ")}`)
  }

  private async trouble(kind: FaultKind, node: ClusterNode, other: ClusterNode, lasts: () => Promise<void>): Promise<void> {
    const { run } = this
    const down = async (begin: () => unknown) => {
      await begin()
      await lasts()
      node.start()
    }
    const ways = run.nodes.flatMap((one) => (one === node ? [] : both(node, one)))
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
        return this.cut(ways, () => expectStepDown(run, node, lasts()))
      case "loseLargeFrames": {
        // The smaller limit also stops most changes of the metadata.
        const bytesMax = run.random.pick([700, 1450])
        for (const [from, to] of ways) run.network.limitPackets(from.process, to.process, bytesMax)
        await lasts()
        for (const [from, to] of ways) run.network.limitPackets(from.process, to.process, Number.POSITIVE_INFINITY)
        return
      }
      case "flap": {
        const ended = lasts().then(() => true)
        const endsWithin = (ms: number) => Promise.race([ended, run.world.sleep(ms).then(() => false)])
        do await this.cut(ways, async () => void (await endsWithin(flapMs.down)))
        while (!(await endsWithin(flapMs.up)))
        return
      }
      case "lateFrames": {
        const releases = ways.map(([from, to]) => run.network.hold(from.process, to.process))
        await lasts()
        // The links return one by one, so old frames can overtake the news of the fence.
        while (releases.length > 0) {
          releases.splice(run.random.int(0, releases.length - 1), 1)[0]?.()
          await run.world.sleep(run.random.pick([0, 50, 200]))
        }
        return
      }
      case "loseQuorum":
        return this.trouble(run.random.pick<FaultKind>(["kill", "pause", "isolate"]), node, other, lasts)
      case "cutLink":
        return this.cut(both(node, other), lasts)
      case "starve":
        node.process.taskMs = run.random.pick([2, 10, 50])
        await lasts()
        node.process.taskMs = 0
        return
      case "hangDisk":
        node.isDiskHanging = true
        await lasts()
        node.isDiskHanging = false
        return
      case "damageFile":
        return this.takeDiskLoss(node) ? this.damageFile(node, other, lasts) : down(() => node.kill("lost"))
      case "recreate":
        this.recreation?.request()
        return this.trouble(run.random.pick<FaultKind>(["pause", "pause", "kill"]), node, other, lasts)
      case "cutOneWay":
        return this.cut([[node, other]], lasts)
      case "breakLinks":
        return run.links.breakLinks(node.process, other.process)
      case "fullDisk":
        node.isFull = true
        await lasts()
        node.isFull = false
        return
      case "bucketOutage":
        return run.bucket?.outage(node.nodeId, lasts) ?? run.violation('the fault bucketOutage needs the protocol "s3"')
      case "wrongClock":
        return this.wrongClock(node, lasts)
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
        return void command(run, Effect.andThen(back, GroupControl.balance(false)))
      }
    }
  }

  /** The clock is wrong by more than the default retention, in a running process or from its start. One clock is wrong at a time. */
  private async wrongClock(node: ClusterNode, lasts: () => Promise<void>): Promise<void> {
    const { random } = this.run
    if ([...this.troubled.values()].filter((kind) => kind === "wrongClock").length > 1) return
    const byMs = random.pick([8, 8, 400, -8]) * 86_400_000
    // A single node can distrust its clock only if it has run with a sound one before.
    if (random.chance(0.4) && node.services !== undefined) await node.stop()
    node.process.jumpClock(byMs)
    node.start()
    await lasts()
    node.process.jumpClock(-byMs)
  }

  private takeDiskLoss({ roles }: ClusterNode): boolean {
    if (!roles.includes("journal")) return true
    const { mayLoseDisk } = this
    this.mayLoseDisk = false
    return mayLoseDisk
  }

  /**
   * Damages a file while the node is down. If the other nodes are well, the worst case is arranged: only this node and `sound` have the newest
   * writes, and `sound` returns last.
   */
  private async damageFile(node: ClusterNode, sound: ClusterNode, lasts: () => Promise<void>): Promise<void> {
    const { damage, run } = this
    const isWell = (one: ClusterNode) => one.roles.includes("journal") && !this.troubled.has(one)
    const behind = isWell(sound) ? run.nodes.find((one) => one !== sound && isWell(one)) : undefined
    if (behind === undefined) {
      damage?.strike(node)
      await lasts()
      return node.start()
    }
    run.count("damage beside a replica that is behind")
    const lagging = this.during("damageFile", behind, async () => {
      behind.kill("kept")
      await run.world.sleep(5_000)
      sound.kill("kept")
      damage?.strike(node)
      node.start()
      behind.start()
    })
    await this.during("damageFile", sound, async () => {
      await lagging
      await run.world.sleep(5_000)
      await lasts()
      sound.start()
    })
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
    await run.until("the other faults end", () => (this.troubled.size > 1 ? this.troubles() : []), this.longestFaultMs)
    await removeNode(run, node.nodeId)
    this.isRemoving = false
    run.nodes.push(new ClusterNode(nodeId, node.roles, run))
    if (node.roles.includes("meta")) await addNode(run, nodeId)
  }
}
