/**
 * One shard group on three to five nodes, under overlapping faults: crashes, power loss, lost and full disks, pauses, cuts, owners that are replaced while
 * they are well, and replicas that change. Some faults are aimed at a message of the journal. Then faults stop, writes must go on, and all copies must agree.
 * With every third seed those nodes only store, and two brokers without storage own the group.
 */
import { changed, groupOf, implicitGroup, nextEpoch } from "@effectmq/metadata/core/placement/Groups"
import type { ShardGroup } from "@effectmq/schemas/metadata/ShardGroup"
import { SeededRandom } from "@effectmq/testing/world/SeededRandom"
import { SimulatedNetwork } from "@effectmq/testing/network/SimulatedNetwork"
import { SimulatedNodes } from "@effectmq/testing/network/SimulatedNodeTransport"
import { VirtualWorld } from "@effectmq/testing/world/VirtualWorld"
import { JournalNode } from "./JournalNode.js"
import { LaggingMetadata } from "./LaggingMetadata.js"
import { ShardLedger } from "./ShardLedger.js"

const kinds = [
  "crash",
  "powerLoss",
  "blackout",
  "wipe",
  "full",
  "pause",
  "cut",
  "breakLinks",
  "elect",
  "retarget",
  "depose",
  "return"
] as const
const moments = [
  "hello",
  "position",
  "copy",
  "have",
  "stored",
  "follow",
  "entry",
  "synced",
  "volatile",
  "offer",
  "serving",
  "progress",
  "leave"
]

class JournalSimulation {
  private readonly world: VirtualWorld
  private readonly random: SeededRandom
  private readonly network: SimulatedNetwork
  private readonly links: SimulatedNodes
  private readonly metadata: LaggingMetadata
  private readonly ledger: ShardLedger
  private readonly nodes: ReadonlyArray<JournalNode>
  /** The first so many nodes. */
  private readonly storing: number
  private readonly kinds: ReadonlyArray<(typeof kinds)[number]>
  private readonly faults: Array<string> = []
  private readonly troubled = new Set<JournalNode>()
  /** One disk is lost in a run, and only where the group always has three replicas or more. */
  private mayWipe: boolean
  private readonly copies: ReadonlyArray<number>
  private aimedAt: string | undefined

  constructor(private readonly seed: number) {
    const world = (this.world = new VirtualWorld({ seed }))
    const random = (this.random = new SeededRandom(seed, 2))
    this.network = new SimulatedNetwork(world)
    this.links = new SimulatedNodes(world, this.network)
    this.metadata = new LaggingMetadata(world, random)
    this.ledger = new ShardLedger(random, (text) => this.faults.push(text))
    const parts = {
      links: this.links,
      metadata: this.metadata,
      ledger: this.ledger,
      random,
      // So that the ledger's largest records, or most of them, go straight to their segments.
      engine: seed % 7 === 0 ? { largeBatchBytes: 16 * 1024 } : seed % 7 === 3 ? { largeBatchBytes: 128 } : {},
      onMessage: this.onMessage.bind(this)
    }
    this.storing = random.int(3, 5)
    this.nodes = Array.from(
      { length: this.storing + (seed % 3 === 0 ? 2 : 0) },
      (_, at) => new JournalNode(at + 1, world.process(`node ${at + 1}`), parts)
    )
    this.kinds = kinds.filter((kind) => kind === "elect" || random.chance(0.6))
    this.mayWipe = this.kinds.includes("wipe")
    this.copies = this.mayWipe ? [3] : [1, 2, 3, this.storing]
  }

  async run() {
    const { faults, ledger, seed, world } = this
    await world.run(() => this.drive()).catch((error) => faults.push(`thrown: ${error.stack ?? error}`))
    // A replica refuses to cut such an entry, which would hide the loss from the ledger.
    faults.push(...world.trace.filter((line) => line.includes("is applied, and the owner's log parts")).slice(0, 1))
    const stats = { simulatedMs: world.nowMs, tasks: world.tasksRun, acknowledged: ledger.known.size, epochs: this.group.epoch }
    return { seed, faults, trace: [...world.trace], traceHash: world.traceHash, stats }
  }

  private get group(): ShardGroup {
    return groupOf(this.metadata.image, 1) as ShardGroup
  }

  private async drive(): Promise<void> {
    const { ledger, metadata, nodes, random, world } = this
    metadata.decide({ _tag: "CreateCluster", clusterId: "simulated" })
    metadata.decide({ _tag: "CreateTenant", tenant: "default", quota: {} })
    for (const { nodeId } of nodes) {
      metadata.decide({
        _tag: "RegisterNode",
        nodeId,
        name: "n",
        version: "1",
        addresses: [],
        roles: nodeId <= this.storing && nodes.length > this.storing ? ["journal"] : ["broker"],
        ...(nodeId > this.storing ? { isStoreless: true } : {}),
        rpcAddress: `node-${nodeId}:1`
      })
    }
    metadata.decide({ _tag: "ChangeGroups", groups: [changed(implicitGroup(1), { copies: 3 })], locations: [] })
    await Promise.all(nodes.map((node) => node.start()))
    await this.until("three replicas", () => this.group.inSync.length === 3)
    metadata.isRough = true
    for (let step = 0; step < 50 && this.faults.length === 0; step++) {
      if (random.chance(0.4)) this.aimedAt = random.pick(moments)
      else
        this.strike(
          random.chance(0.4)
            ? this.group.primary === this.group.owner || random.chance(0.5)
              ? this.group.primary
              : this.group.owner
            : random.pick(nodes).nodeId
        )
      await world.sleep(random.pick([5, 30, 200, 600]))
    }
    this.aimedAt = undefined
    metadata.isRough = false
    world.note("--- faults stop")
    await this.until("all nodes are back", () => this.troubled.size === 0)
    const count = ledger.known.size
    await this.until("writes go on", () => ledger.known.size > count + 20)
    ledger.isWriting = false
    let untilMs = 0
    await this.until("the group comes to rest at its target", () => {
      const { inSync, isOpen, primary, replicas, target } = this.group
      const isThere =
        isOpen && primary === target[0] && replicas.length === target.length && target.every((one) => inSync.includes(one))
      if (!isThere || untilMs === 0) untilMs = world.nowMs + 8000
      return world.nowMs > untilMs
    })
    if (this.faults.length === 0) await this.compare()
  }

  private async until(what: string, holds: () => boolean): Promise<void> {
    for (const untilMs = this.world.nowMs + 90_000; this.faults.length === 0 && !holds(); await this.world.sleep(50)) {
      if (this.world.nowMs > untilMs) this.faults.push(`not in time: ${what}: ${JSON.stringify(this.group)}`)
    }
  }

  private async compare(): Promise<void> {
    const copies = new Set<string>()
    for (const { nodeId, process, stored } of this.nodes) {
      const exit = await process.run(stored)
      if (exit._tag === "Failure") this.faults.push(`node ${nodeId} cannot be read: ${exit.cause}`)
      else if (this.group.replicas.includes(nodeId)) {
        this.ledger.check(exit.value.get("log") ?? new Map(), this.group.epoch)
        copies.add(JSON.stringify(["log", "recreated"].map((topic) => [...(exit.value.get(topic) ?? [])])))
      } else if (exit.value.size > 0) this.faults.push(`node ${nodeId} keeps a copy that nobody needs`)
    }
    if (copies.size > 1) this.faults.push("the replicas differ")
  }

  private onMessage(is: string, nodeIds: readonly [number, number]): void {
    if (is !== this.aimedAt) return
    this.aimedAt = undefined
    this.world.root.post(() => this.strike(this.random.pick(nodeIds)), this.random.pick([0, 0, 3]))
  }

  private change(changes: Partial<ShardGroup>): void {
    this.metadata.decide({ _tag: "ChangeGroups", groups: [changed(this.group, changes)], locations: [] })
  }

  private elect(primary: number): void {
    const brokers = this.nodes.slice(this.storing)
    this.change(nextEpoch(this.group, primary, brokers.length === 0 ? primary : this.random.pick(brokers).nodeId))
  }

  private strike(nodeId: number): void {
    const { group, nodes, random } = this
    const node = nodes[nodeId - 1] as JournalNode
    const other = random.pick(nodes.filter((one) => one !== node))
    const kind = random.pick(this.kinds)
    this.world.note(`* ${kind} node ${nodeId}`)
    const restart = (one: JournalNode, disk: "kept" | "lost" | "wiped") =>
      this.trouble(
        one,
        () => one.kill(disk),
        () => one.start()
      )
    if (kind === "crash" || kind === "powerLoss") restart(node, kind === "crash" ? "kept" : "lost")
    else if (kind === "blackout") for (const one of nodes) restart(one, "lost")
    else if (kind === "full")
      this.trouble(
        node,
        () => (node.disk.full = true),
        () => (node.disk.full = false)
      )
    else if (kind === "pause")
      this.trouble(
        node,
        () => node.process.pause(),
        () => node.process.resume()
      )
    else if (kind === "cut")
      this.trouble(
        node,
        () => this.network.cut(node.process, other.process),
        () => this.network.heal()
      )
    else if (kind === "breakLinks") this.links.breakLinks(node.process, other.process)
    else if (kind === "elect") this.elect(random.pick(group.replicas))
    else if (kind === "depose" || kind === "return") void this.depose(kind)
    else if (kind === "retarget") {
      const copies = random.pick(this.copies)
      this.change({ copies, target: Array.from({ length: copies }, (_, at) => ((nodeId + at) % this.storing) + 1) })
    } else if (this.mayWipe) {
      this.mayWipe = false
      // Its records are then on one other node only, which is away when the replica that missed them is elected.
      const [owner, behind, wiped] = [...new Set([group.primary, ...group.replicas])].map((id) => nodes[id - 1]) as [
        JournalNode,
        JournalNode,
        JournalNode
      ]
      this.trouble(
        behind,
        () => behind.kill("kept"),
        () => behind.start(),
        500
      )
      this.world.root.post(() => {
        restart(wiped, "wiped")
        this.trouble(
          owner,
          () => owner.kill("kept"),
          () => owner.start(),
          3000
        )
        this.elect(behind.nodeId)
      }, 400)
    }
  }

  /**
   * The primary is replaced and does not learn of it. `depose`: it still reaches the third replica, which restarts with old metadata.
   * `return`: it has written on alone, and is elected again.
   */
  private async depose(kind: "depose" | "return"): Promise<void> {
    const { group, metadata, network, nodes, random, troubled, world } = this
    const [old, next, third] = [...new Set([group.primary, ...group.replicas])].map((id) => nodes[id - 1])
    if (old === undefined || next === undefined || third === undefined || troubled.size > 0) return
    const { image } = metadata
    for (const node of nodes) troubled.add(node)
    metadata.cutOff.add(old.process)
    const unreached = kind === "depose" ? [next] : nodes.slice(0, this.storing).filter((node) => node !== old)
    network.partition(
      [old.process],
      unreached.map(({ process }) => process)
    )
    if (kind === "return") await world.sleep(1500)
    if (this.group.replicas.includes(next.nodeId)) this.elect(next.nodeId)
    await world.sleep(random.pick([100, 400]))
    if (kind === "depose") {
      third.kill("kept")
      metadata.imageAtStart.set(third.process, image)
      void third.start()
      await world.sleep(1000)
    }
    metadata.cutOff.delete(old.process)
    network.heal()
    if (kind === "return" && this.group.replicas.includes(old.nodeId)) this.elect(old.nodeId)
    else this.change({})
    troubled.clear()
  }

  private trouble(node: JournalNode, begin: () => unknown, end: () => unknown, ms = this.random.pick([5, 100, 500, 2000])): void {
    const { metadata, random, troubled, world } = this
    if (troubled.has(node)) return
    troubled.add(node)
    begin()
    if (random.chance(0.5)) metadata.decide({ _tag: "FenceNode", nodeId: node.nodeId })
    world.root.post(() => {
      end()
      metadata.decide({ _tag: "UnfenceNode", nodeId: node.nodeId })
      // An engine does not open on a full disk.
      world.root.post(() => void troubled.delete(node), 500)
    }, ms)
  }
}

export const simulateJournal = (seed: number) => new JournalSimulation(seed).run()
