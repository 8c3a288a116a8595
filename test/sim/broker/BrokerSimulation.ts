/**
 * One run of the simulation of a cluster of brokers: three to five nodes, or nine for every tenth seed, MQTT clients that obey the protocol on each of them, and faults, all drawn
 * from one seed. Then faults stop, everybody comes back, everything drains, and what happened is judged as if it had been one broker. The
 * same seed gives the same run.
 *
 * A client lives in the process of its node: it speaks to nobody else.
 */
import { SeededRandom } from "@effectmq/testing/world/SeededRandom"
import { SimulatedNetwork } from "@effectmq/testing/network/SimulatedNetwork"
import { SimulatedNodes } from "@effectmq/testing/network/SimulatedNodeTransport"
import { VirtualWorld } from "@effectmq/testing/world/VirtualWorld"
import { checks, liveServed, retainedCurrent } from "../Checks.js"
import { Ledger, type QoS } from "../Ledger.js"
import { ModelClient, neverExpires } from "../ModelClient.js"
import { retainedTopic } from "../Plan.js"
import { BrokerNode } from "./BrokerNode.js"
import { moments } from "./Moments.js"

const stepsMax = 150
/** In which a healthy cluster has long done everything. */
const drainMs = 90_000
/** Longer than anything waits to be sent again. */
const quietMs = 5_000

type Action =
  "publish" | "retain" | "share" | "join" | "subscribe" | "unsubscribe" | "connect" | "reset" | "wait" | "rival" | "aim" | "fault"

const faults = ["kill", "powerLoss", "pause", "cut", "cutOneWay", "breakLinks"] as const

const topics = ["a/x", "a/y", "b/x"]
const filters = ["a/x", "a/+", "a/#", "+/x", "r/#", "r/c1kept/#", "r/+/q2"]
const sharedTopic = "s/x/y"

interface Placed {
  readonly client: ModelClient
  readonly node: BrokerNode
}

class BrokerSimulation {
  private readonly world: VirtualWorld
  private readonly random: SeededRandom
  private readonly network: SimulatedNetwork
  private readonly nodes: ReadonlyArray<BrokerNode>
  private readonly clients: ReadonlyArray<Placed>
  /** One on each node, all with the same client id. */
  private readonly rivals: ReadonlyArray<Placed>
  private readonly links: SimulatedNodes
  private readonly ledger: Ledger
  /** One node at a time is in trouble: the others are a majority. */
  private isTroubled = false
  private faultCount = 0
  /** The moment that the next fault waits for. */
  private aimedAt: string | undefined
  private aimedCount = 0

  constructor(private readonly seed: number) {
    this.world = new VirtualWorld({ seed })
    const { world } = this
    this.random = new SeededRandom(seed, 2)
    this.network = new SimulatedNetwork(world)
    this.ledger = new Ledger(() => world.startMs + world.nowMs)
    const plan = new SeededRandom(seed, 3)
    const members = Array.from({ length: seed % 10 === 9 ? 9 : plan.int(3, 5) }, (_, index) => ({
      nodeId: index + 1,
      address: `node-${index + 1}:1`
    }))
    this.links = new SimulatedNodes(world, this.network)
    const parts = {
      world,
      nodes: this.links,
      onMoment: this.onMoment.bind(this),
      members,
      messaging: { logShards: plan.int(1, 2), feedQueueMax: plan.pick([3, 1000]), maintainIntervalMs: plan.pick([150, 2000]) },
      diskMsMax: plan.pick([0, 2, 10])
    }
    this.nodes = members.map(({ nodeId }) => new BrokerNode(parts, nodeId))
    const place = (node: BrokerNode, clientId: string, expirySeconds: number): Placed => {
      const receiveMaximum = plan.pick([3, 65_535])
      const usual = { version: 5, chunkBytes: 100_000, windowBytes: 65_536, will: undefined, resubscribes: true } as const
      return { node, client: new ModelClient({ ...usual, clientId, expirySeconds, receiveMaximum }, this.ledger) }
    }
    this.clients = this.nodes.flatMap((node) => [
      place(node, `c${node.nodeId}kept`, neverExpires),
      place(node, `c${node.nodeId}live`, 0)
    ])
    this.rivals = this.nodes.map((node) => place(node, "rival", 0))
  }

  async run() {
    const { world, ledger } = this
    try {
      await world.run(() => this.drive())
      if (this.isFine) this.judge()
    } catch (error) {
      ledger.fault(`thrown: ${(error as Error).stack ?? String(error)}`)
    }
    const sent = [...ledger.sentByLabel.values()]
    return {
      seed: this.seed,
      faults: ledger.faults,
      trace: [...ledger.trace, ...world.trace],
      traceHash: world.traceHash,
      stats: {
        simulatedMs: world.nowMs,
        tasks: world.tasksRun,
        published: sent.length,
        acknowledged: sent.filter(({ ackedAt }) => ackedAt !== undefined).length,
        arrived: ledger.epochs.reduce((sum, { arrivals }) => sum + arrivals.length, 0),
        faults: this.faultCount,
        aimed: this.aimedCount
      }
    }
  }

  private get isFine(): boolean {
    return this.ledger.faults.length === 0
  }

  private async drive(): Promise<void> {
    const { random, world } = this
    await Promise.all(this.nodes.map((node) => this.start(node)))
    for (let step = 0; step < stepsMax && this.isFine; step++) {
      this.act()
      await world.sleep(random.pick([1, 5, 20, 100]))
      this.poll()
    }
    this.ledger.note("--- faults stop")
    this.aimedAt = undefined
    while (this.isTroubled && this.isFine) await this.rest()
    if (this.isFine) await this.drain()
    this.judgeRivals(0)
    for (const rival of this.rivals) this.connect(rival)
    for (const { client, node } of this.clients) {
      for (const topic of topics) this.inNode(node, () => client.canPublish && this.publish(client, topic, 1))
    }
    if (this.isFine) await this.drain()
    if (this.isFine) this.judgeRivals(1)
  }

  private async rest(): Promise<void> {
    await this.world.sleep(50)
    this.poll()
  }

  private async start(node: BrokerNode): Promise<void> {
    const failure = await node.start()
    if (failure !== undefined) return this.ledger.fault(`node ${node.nodeId} does not start: ${failure}`)
    this.ledger.note(`node ${node.nodeId} started`)
    for (const { client } of this.on(node)) client.nodeStarted()
  }

  private on(node: BrokerNode): ReadonlyArray<Placed> {
    return [...this.clients, ...this.rivals].filter((placed) => placed.node === node)
  }

  private inNode(node: BrokerNode, action: () => unknown): void {
    node.process.post(() => void action())
  }

  private poll(): void {
    for (const { client, node } of [...this.clients, ...this.rivals]) this.inNode(node, () => client.poll())
  }

  // --- what happens

  private act(): void {
    const { random } = this
    const { client, node } = random.pick(this.clients)
    const action = random.weighted<Action>([
      [20, "publish"],
      [6, "retain"],
      [3, "share"],
      [0.7, "join"],
      [4, "subscribe"],
      [0.5, "unsubscribe"],
      [5, "connect"],
      [0.5, "reset"],
      [1, "wait"],
      [3, "rival"],
      [2, "aim"],
      [0.7, "fault"]
    ])
    switch (action) {
      case "publish":
        return this.inNode(node, () => {
          const count = random.int(1, 5)
          for (let left = count; left > 0 && client.canPublish; left--)
            this.publish(client, random.pick(topics), random.pick([0, 1, 2]))
        })
      case "retain":
        return this.inNode(node, () => {
          const qos = random.pick([1, 2] as const)
          const topic = retainedTopic(client.clientId, qos)
          if (client.canPublish) client.publish({ topic, qos, retain: true, delaySeconds: 0, padding: 10 })
        })
      case "share":
        return this.inNode(node, () => client.canPublish && this.publish(client, sharedTopic, random.pick([1, 2])))
      case "join":
        return this.inNode(
          node,
          () => client.state === "online" && client.clientId.endsWith("kept") && client.subscribe("s/#", "g", 2)
        )
      case "subscribe":
        return this.inNode(
          node,
          () => client.state === "online" && client.subscribe(random.pick(filters), undefined, random.pick([1, 2]))
        )
      case "unsubscribe":
        return this.inNode(node, () => {
          const open =
            client.epoch?.subscriptions.filter(({ closedAt, group }) => closedAt === undefined && group === undefined) ?? []
          if (client.state === "online" && open.length > 0) client.unsubscribe(random.pick(open).filter, undefined)
        })
      case "connect":
        return this.connectAll()
      case "reset":
        return this.inNode(node, () => client.state !== "offline" && client.reset())
      case "wait":
        return
      case "rival":
        for (let left = random.int(1, 2); left > 0; left--) this.connect(random.pick(this.rivals))
        return
      case "aim":
        this.aimedAt = random.pick(moments)
        return
      case "fault":
        return this.strike(node, random.pick(this.nodes.filter((other) => other !== node)))
    }
  }

  /** The fault comes before whatever the frame makes its node send can arrive. */
  private onMoment(moment: string, nodeIds: readonly [number, number]): void {
    if (moment !== this.aimedAt || this.isTroubled) return
    this.aimedAt = undefined
    this.aimedCount++
    this.ledger.note(`* aimed at "${moment}", node ${nodeIds.join(" to node ")}`)
    const [from, to] = nodeIds.map((nodeId) => this.nodes[nodeId - 1]) as [BrokerNode, BrokerNode]
    this.world.root.post(() => (this.random.chance(0.5) ? this.strike(from, to) : this.strike(to, from)))
  }

  private strike(node: BrokerNode, other: BrokerNode): void {
    if (this.isTroubled) return
    this.isTroubled = true
    this.faultCount++
    void this.trouble(this.random.pick(faults), node, other).then(() => {
      this.isTroubled = false
    })
  }

  private connectAll(): void {
    for (const placed of this.clients) this.connect(placed)
  }

  private connect({ client, node }: Placed): void {
    this.inNode(node, () => {
      if (client.state === "offline" && node.network !== undefined) client.connect(node.network, false)
    })
  }

  private judgeRivals(least: number): void {
    const nodeIds = this.rivals.filter(({ client }) => client.state !== "offline").map(({ node }) => node.nodeId)
    if (nodeIds.length > 1 || nodeIds.length < least) this.ledger.fault(`one client id is connected on the nodes [${nodeIds}]`)
  }

  private publish(client: ModelClient, topic: string, qos: QoS): void {
    client.publish({ topic, qos, retain: false, delaySeconds: 0, padding: 10 })
  }

  private async trouble(kind: (typeof faults)[number], node: BrokerNode, other: BrokerNode): Promise<void> {
    const { random, world, network, ledger } = this
    const ms = random.pick([50, 50, 1000, 4000, 8000])
    ledger.note(`* ${kind} node ${node.nodeId} for ${ms} ms`)
    if (kind === "pause") {
      node.process.pause()
      await world.sleep(ms)
      node.process.resume()
    } else if (kind === "breakLinks") {
      this.links.breakLinks(node.process, other.process)
    } else if (kind === "cutOneWay") {
      network.cut(node.process, other.process)
      await world.sleep(ms)
      network.heal()
    } else if (kind === "cut") {
      const others = this.nodes.filter((one) => one !== node).map(({ process }) => process)
      network.partition([node.process], others)
      await world.sleep(ms)
      network.heal()
    } else {
      ledger.crashes.push(ledger.next())
      node.kill(kind === "kill" ? "kept" : "lost")
      for (const { client } of this.on(node)) client.nodeDied(false)
      await world.sleep(ms)
      await this.start(node)
    }
    ledger.note(`* node ${node.nodeId} is well again`)
  }

  /** Until nobody has anything to do and nothing has come for a while. */
  private async drain(): Promise<void> {
    const { world, ledger, clients } = this
    const untilMs = world.nowMs + drainMs
    let quietSinceMs = world.nowMs
    let arrivals = -1
    while (world.nowMs < untilMs && this.isFine) {
      this.connectAll()
      await this.rest()
      const count = ledger.epochs.reduce((sum, epoch) => sum + epoch.arrivals.length, 0)
      const isClaiming = this.rivals.some(({ client }) => client.state === "connecting")
      if (isClaiming || count !== arrivals || clients.some(({ client }) => !client.idle)) quietSinceMs = world.nowMs
      arrivals = count
      if (world.nowMs - quietSinceMs > quietMs) return
    }
    for (const { client } of clients) if (!client.idle) ledger.fault(`${client.clientId} does not come to rest: ${client.busy}`)
    if (this.isFine) ledger.fault("it does not come to rest")
  }

  private judge(): void {
    for (const [name, check] of Object.entries({ ...checks, liveServed, retainedCurrent })) {
      for (const fault of check(this.ledger)) this.ledger.fault(`${name}: ${fault}`)
    }
  }
}

export const simulateBroker = (seed: number) => new BrokerSimulation(seed).run()
