/**
 * What the parts of one cluster simulation share. Clients and the nemesis run in the world's root process.
 */
import type { Moment, Scenario } from "../Scenario.js"
import { SeededRandom } from "../world/SeededRandom.js"
import type { Composition } from "../SimulatedMachine.js"
import { SimulatedNetwork } from "../network/SimulatedNetwork.js"
import { SimulatedNodes } from "../network/SimulatedNodeTransport.js"
import { VirtualWorld } from "../world/VirtualWorld.js"
import { ClientSocket, Disconnected, type FrameSize } from "../network/ClientSocket.js"
import { ClusterNode, memberOf, type NodeSurroundings } from "./ClusterNode.js"
import { Ledger } from "./Ledger.js"
import { SimulatedBucket } from "./SimulatedBucket.js"
import { SimulatedMemory } from "./SimulatedMemory.js"

export interface Workload {
  /** What was acknowledged and has not arrived yet. */
  missing(): ReadonlyArray<string>
  /** Stored data that the cluster must delete by itself once all has arrived. */
  leaks?(): ReadonlyArray<string>
  /** At the end. */
  judge(): void
}

export interface Client {
  readonly name: string
  /** With a rack, Kafka fetches follow the preferred replica. */
  readonly rack?: { readonly name: string; count(what: string): void } | undefined
  successes: number
  /** To any broker, unless one is named. */
  connect(port: number, frameSize: FrameSize, nodeId?: number): ClientSocket
  /** The cluster has acknowledged something. */
  succeeded(what: string): void
}

/** The same client, which gives a connection up sooner. It reaches a successor while the former owner still answers other clients. */
export const impatient = (client: Client, patienceMs: number): Client => ({
  ...client,
  connect: (...target) => Object.assign(client.connect(...target), { patienceMs })
})

const patienceMs = 60_000
const violationsMax = 5
/** A cluster has adapted to a fault after this time. Until the next change, the same requests would only repeat the same steps. */
const lullAfterMs = 6_000
const lullSlowdown = 6

export class Run implements NodeSurroundings {
  readonly world: VirtualWorld
  readonly random: SeededRandom
  readonly network: SimulatedNetwork
  readonly links: SimulatedNodes
  readonly bucket: SimulatedBucket | undefined
  readonly memory: SimulatedMemory | undefined
  readonly founders
  readonly nodes: Array<ClusterNode>
  readonly clients: Array<Client> = []
  readonly ledger: Ledger
  readonly violations: Array<string> = []
  readonly counts: Record<string, number> = {}
  isWriting = true
  hasHadFault = false
  /** When a fault last began or ended; undefined while there is no fault, or the next one is about to begin. */
  faultsSteadySinceMs: number | undefined
  onMoment: (moment: Moment, nodeIds: readonly [number, number]) => void = () => {}

  constructor(
    readonly composition: Composition,
    readonly scenario: Scenario,
    readonly protocols: ReadonlyArray<string>,
    private readonly clientRacks: ReadonlyArray<string> = [],
    workingBytes?: number
  ) {
    const { nodes, seed } = scenario
    this.world = new VirtualWorld({ seed })
    this.random = new SeededRandom(seed, 11)
    this.network = new SimulatedNetwork(this.world)
    this.links = new SimulatedNodes(this.world, this.network)
    this.bucket = protocols.includes("s3") ? new SimulatedBucket(this.world) : undefined
    this.bucket?.mergeListeners.add(({ nodeId }) => void this.onMoment("merging", [nodeId, nodeId]))
    this.memory = workingBytes === undefined ? undefined : new SimulatedMemory(workingBytes, new SeededRandom(seed, 34), this)
    this.ledger = new Ledger(this.world, (text) => this.violation(text))
    this.founders = nodes.flatMap((roles, at) => (roles.includes("meta") ? [memberOf(at + 1)] : []))
    this.nodes = nodes.map((roles, at) => new ClusterNode(at + 1, roles, this))
  }

  /** Ends the run. */
  violation(text: string): void {
    if (this.violations.length >= violationsMax) return
    this.violations.push(text)
    this.world.note(`VIOLATION ${text}`)
    this.world.fail(new Error(text))
  }

  count(what: string): void {
    this.counts[what] = (this.counts[what] ?? 0) + 1
  }

  async until(what: string, obstacles: () => ReadonlyArray<string>, extraMs = 0): Promise<void> {
    const untilMs = this.world.nowMs + patienceMs + extraMs
    for (let left = obstacles(); left.length > 0; left = obstacles()) {
      if (this.world.nowMs > untilMs) this.violation(`not in time: ${what}: ${left.slice(0, 8).join("; ")}`)
      await this.world.sleep(100)
    }
  }

  /** A client's pause between two writes. It is longer in the middle of a long fault. */
  async pause(choicesMs: ReadonlyArray<number>): Promise<void> {
    const { random, world } = this
    const isLull = () => world.nowMs - (this.faultsSteadySinceMs ?? world.nowMs) > lullAfterMs
    await world.sleep(random.pick(choicesMs))
    for (let times = 1; times < lullSlowdown && isLull(); times++) await world.sleep(random.pick(choicesMs))
  }

  /** Runs `attempt` again and again. Its connections end with it, and it ends with any of them. */
  client(name: string, attempt: (client: Client) => Promise<unknown>): void {
    const { network, nodes, random, world } = this
    const sockets: Array<ClientSocket> = []
    const client: Client = {
      name,
      rack:
        this.clientRacks.length === 0 ? undefined : { name: random.pick(this.clientRacks), count: (what) => this.count(what) },
      successes: 0,
      connect: (port, frameSize, nodeId = random.pick(nodes.filter(({ roles }) => roles.includes("broker"))).nodeId) => {
        const node = nodes.find((one) => one.nodeId === nodeId)
        if (node === undefined) throw new Disconnected(`there is no node ${nodeId}`)
        const socket = new ClientSocket(world.root, network, node, port, frameSize)
        sockets.push(socket)
        return socket
      },
      succeeded: (what) => {
        client.successes++
        this.count(what)
      }
    }
    this.clients.push(client)
    const loop = async () => {
      for (;;) {
        await attempt(client).catch((error) => {
          if (!(error instanceof Disconnected)) throw error
          world.note(`${name} on node ${sockets.at(-1)?.nodeId}: ${error.message}`)
        })
        for (const socket of sockets.splice(0)) socket.close()
        await world.sleep(random.pick([20, 200, 600]))
      }
    }
    loop().catch((error) => world.fail(error))
  }
}
