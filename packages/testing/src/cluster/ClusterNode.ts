/**
 * A machine of a simulated cluster: its disk outlives its process, and a supervisor starts a process again that fails to start.
 */
import * as HeapWatch from "@effectmq/metrics/process/HeapWatch"
import * as MemoryNetwork from "@effectmq/network/MemoryNetwork"
import { emptyContents } from "@effectmq/raft/stores/MemoryRaftStore"
import { Budget, MemoryBudget } from "@effectmq/runtime/memory/MemoryBudget"
import type { NodeRole } from "@effectmq/schemas/metadata/Node"
import type { Member } from "@effectmq/schemas/raft/Membership"
import { Disk, DiskError, type DiskService, writevFully } from "@effectmq/storage/disk/Disk"
import { SimulatedDisk } from "@effectmq/storage/disk/SimulatedDisk"
import { StorageError } from "@effectmq/storage/StorageError"
import * as Cause from "effect/Cause"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Layer from "effect/Layer"
import type { Moment, Scenario } from "../Scenario.js"
import { SeededRandom } from "../world/SeededRandom.js"
import type { Composition, NodeServices, SimulatedMachine } from "../SimulatedMachine.js"
import type { SimulatedNodes } from "../network/SimulatedNodeTransport.js"
import * as SimulatedRaftStore from "../disk/SimulatedRaftStore.js"
import { SlowDisk } from "../disk/SlowDisk.js"
import type { VirtualProcess } from "../world/VirtualProcess.js"
import type { VirtualWorld } from "../world/VirtualWorld.js"
import type { SimulatedBucket } from "./SimulatedBucket.js"
import type { SimulatedMemory } from "./SimulatedMemory.js"
import { watchMoments } from "./watchMoments.js"

export interface NodeSurroundings {
  readonly world: VirtualWorld
  readonly links: SimulatedNodes
  readonly bucket?: SimulatedBucket | undefined
  readonly memory?: SimulatedMemory | undefined
  readonly composition: Composition
  readonly founders: ReadonlyArray<Member>
  readonly scenario: Pick<Scenario, "faults">
  count(what: string): void
  onMoment(moment: Moment, nodeIds: readonly [number, number]): void
}

export const memberOf = (nodeId: number): Member => ({ nodeId, address: `node-${nodeId}:9645` })

const deadlinesMs = 500
/** The file engine then takes its smallest log files, so that a run goes through several. */
const freeBytes = () => 8 * 1024 * 1024

/** In a run whose disks fill up. */
const smallDiskBytes = 64 * 1024 * 1024

/** The Raft store is in memory, so a file beside it takes its space: one page for this many writes. */
const raftWritesPerPage = 16

const growRaftFile = (disk: DiskService): boolean => {
  try {
    disk.makeDirectory("/raft")
    const file = disk.open("/raft/store", "write")
    try {
      writevFully(disk, file, [Buffer.alloc(4096)], disk.sizeBytes(file))
    } finally {
      disk.close(file)
    }
    return true
  } catch (error) {
    if (error instanceof DiskError) return error.code !== "ENOSPC"
    throw error
  }
}

export class ClusterNode {
  readonly process: VirtualProcess
  disk: SimulatedDisk
  /** While it serves. */
  services: Context.Context<NodeServices> | undefined
  /** A fault has damaged a file on this disk. */
  isDamaged = false
  private failure = "it has not started"
  private networks: Array<MemoryNetwork.MemoryNetworkService> = []
  private raftContents = emptyContents()
  private readonly raftFaults = SimulatedRaftStore.noStoreFaults()
  private readonly random: SeededRandom

  constructor(
    readonly nodeId: number,
    readonly roles: ReadonlyArray<NodeRole>,
    private readonly around: NodeSurroundings
  ) {
    const { world } = around
    this.random = new SeededRandom(world.seed, 500 + nodeId)
    this.disk = new SimulatedDisk(this.random.next)
    if (around.scenario.faults.some(({ kind }) => kind === "fillDisks")) this.disk.totalBytes = smallDiskBytes
    this.raftFaults.latencyMsMax = this.random.pick([0, 2, 10])
    this.process = world.process(`node ${nodeId}`)
    this.process.kill()
    world.root.post(() => this.start())
  }

  /** Why it does not serve. */
  get problem(): string | undefined {
    return this.services === undefined ? `node ${this.nodeId}: ${this.failure}` : undefined
  }

  set isFull(isFull: boolean) {
    this.disk.full = this.raftFaults.full = isFull
  }

  /** Replaces the seeded latency of its disk and its Raft store. */
  set latencyMsMax(latencyMsMax: number) {
    this.raftFaults.latencyMsMax = latencyMsMax
  }

  set isDiskHanging(isHanging: boolean) {
    this.raftFaults.isHanging = isHanging
  }

  start(): void {
    const { around, nodeId, process, roles } = this
    const { composition, founders, world } = around
    if (process.alive) return
    const node = Layer.suspend(() => composition(this.machine, { ...memberOf(nodeId), roles, founders }))
    // A killed node never unsubscribes, so the watch of the real heap, or a shared budget, would keep the whole run in memory.
    const budget = around.memory?.layerFor(nodeId) ?? Layer.succeed(MemoryBudget, new Budget())
    const starting = process.start(Layer.provide(node, [Layer.succeed(HeapWatch.HeapWatch, HeapWatch.make()), budget]))
    const { incarnation } = process
    void starting.then(async (started) => {
      if (process.incarnation !== incarnation) return
      if (Exit.isSuccess(started)) this.services = started.value
      else this.failure = String(Cause.squash(started.cause))
      world.note(this.problem ?? `node ${nodeId} serves`)
      if (Exit.isSuccess(started)) return
      await world.sleep(1000)
      if (process.incarnation !== incarnation) return
      // A composition that cannot repair itself needs an operator, who deletes the damaged files.
      const error = Cause.squash(started.cause)
      if (error instanceof StorageError && error.reason === "corrupt" && this.isDamaged) {
        around.count("damaged disks that the operator emptied")
        this.loseShards()
      } else this.kill("kept")
      this.start()
    })
  }

  kill(unsynced: "kept" | "lost"): void {
    this.services = undefined
    this.networks = []
    this.process.kill()
    this.around.links.died(this.process, unsynced === "lost" ? "silence" : "reset")
    this.disk.crash()
    this.disk = this.disk.restarted(unsynced)
    this.disk.full = this.raftFaults.full
  }

  async stop(): Promise<void> {
    const isServing = this.services !== undefined
    this.services = undefined
    if (isServing) await this.process.stop()
    this.kill("kept")
  }

  /** Its Raft store is on another disk. */
  loseShards(): void {
    this.kill("lost")
    this.disk = Object.assign(new SimulatedDisk(this.random.next), { totalBytes: this.disk.totalBytes })
    this.isDamaged = false
  }

  /** Its process must be gone. */
  loseRaftStore(): void {
    this.raftContents = emptyContents()
  }

  listenerOf(port: number): MemoryNetwork.MemoryNetworkService | undefined {
    return this.networks.find((network) => network.isBound(port))
  }

  async run<A, E>(effect: Effect.Effect<A, E, NodeServices>): Promise<Exit.Exit<A, unknown>> {
    return this.services === undefined ? Exit.fail(this.problem) : this.process.run(Effect.provide(effect, this.services))
  }

  private get machine(): SimulatedMachine {
    const { around, nodeId, process, raftFaults, random } = this
    const isHanging = () => raftFaults.isHanging === true
    const disk = new SlowDisk(this.disk, process, random, () => raftFaults.latencyMsMax, isHanging)
    const sized = this.disk.space() && { space: () => disk.disk.space(), truncate: disk.disk.truncate.bind(disk.disk) }
    const listen = (context: Context.Context<MemoryNetwork.MemoryNetwork>) =>
      Effect.sync(() => {
        const network = Context.get(context, MemoryNetwork.MemoryNetwork)
        this.networks.push(network)
        setInterval(() => network.advance(deadlinesMs), deadlinesMs)
      })
    return {
      isSimulated: true,
      disk: Layer.succeed(Disk, Object.assign(disk, { freeBytes }, sized)),
      network: Layer.tap(MemoryNetwork.layer(), listen),
      nodeTransport: () =>
        Layer.provide(
          watchMoments((moment, from) => around.onMoment(moment, [from, nodeId])),
          around.links.layer(process, nodeId, memberOf(nodeId).address)
        ),
      raftStore: (options) => {
        let writesLeft = 0
        const takeSpace = () => {
          if (writesLeft === 0 && growRaftFile(options?.ballast?.drawingDisk() ?? disk)) writesLeft = raftWritesPerPage
          return writesLeft > 0 && writesLeft-- > 0
        }
        if (sized !== undefined) raftFaults.takeSpace = takeSpace
        return SimulatedRaftStore.layer(this.raftContents, raftFaults, random)
      },
      bucket: around.bucket?.forNode(nodeId, process),
      load: (module) => around.world.outside(module)
    }
  }
}
