/**
 * One node of a simulated cluster as the server composes it, less admin and users: metadata, messages and MQTT. Its disk outlives its process.
 */
import * as Messaging from "@effectmq/messaging/Messaging"
import * as LocalPeer from "@effectmq/metadata/peers/LocalPeer"
import * as MetadataMember from "@effectmq/metadata/MetadataMember"
import * as MetadataRpcServer from "@effectmq/metadata/peers/MetadataRpcServer"
import * as RpcClusterPeers from "@effectmq/metadata/peers/RpcClusterPeers"
import * as PrometheusMeters from "@effectmq/metrics/PrometheusMeters"
import * as MqttServer from "@effectmq/mqtt/MqttServer"
import * as SessionStore from "@effectmq/mqtt/SessionStore"
import * as ConnectionLimits from "@effectmq/network/ConnectionLimits"
import * as MemoryNetwork from "@effectmq/network/MemoryNetwork"
import * as Relay from "@effectmq/network/nodes/relay/Relay"
import { emptyContents } from "@effectmq/raft/stores/MemoryRaftStore"
import * as RpcRaftTransport from "@effectmq/raft/transports/RpcRaftTransport"
import type { Member } from "@effectmq/schemas/raft/Membership"
import * as AclAuthorizer from "@effectmq/security/AclAuthorizer"
import * as Bans from "@effectmq/security/Bans"
import * as FlappingDetector from "@effectmq/security/FlappingDetector"
import * as OptionalParts from "@effectmq/security/OptionalParts"
import { Disk } from "@effectmq/storage/disk/Disk"
import * as FileEngine from "@effectmq/storage/FileEngine"
import * as ShardEngines from "@effectmq/storage/ShardEngines"
import { SimulatedDisk } from "@effectmq/storage/disk/SimulatedDisk"
import { SeededRandom } from "@effectmq/testing/world/SeededRandom"
import type { SimulatedNodes } from "@effectmq/testing/network/SimulatedNodeTransport"
import * as SimulatedRaftStore from "@effectmq/testing/disk/SimulatedRaftStore"
import type { VirtualProcess } from "@effectmq/testing/world/VirtualProcess"
import type { VirtualWorld } from "@effectmq/testing/world/VirtualWorld"
import * as Context from "effect/Context"
import * as Exit from "effect/Exit"
import * as Layer from "effect/Layer"
import { sayFailure } from "../cluster/SayFailure.js"
import { anybody } from "../SimNode.js"
import { SlowDisk } from "@effectmq/testing/disk/SlowDisk"
import { watchedTransport } from "./Moments.js"

export interface BrokerNodeParts {
  readonly world: VirtualWorld
  readonly nodes: SimulatedNodes
  readonly members: ReadonlyArray<Member>
  readonly messaging: Partial<Messaging.MessagingOptions>
  /** Longest usual time of a call of the disk. */
  readonly diskMsMax: number
  /** One of `moments` has come between two nodes. */
  readonly onMoment: (moment: string, nodeIds: readonly [number, number]) => void
}

export class BrokerNode {
  readonly process: VirtualProcess
  /** Where clients connect, while it serves. */
  network: MemoryNetwork.MemoryNetworkService | undefined
  starts = 0
  private disk: SimulatedDisk
  private readonly raftContents = emptyContents()
  private readonly random: SeededRandom

  constructor(
    private readonly parts: BrokerNodeParts,
    readonly nodeId: number
  ) {
    const { world } = parts
    this.random = new SeededRandom(world.seed, 500 + nodeId)
    this.disk = new SimulatedDisk(this.random.next)
    this.process = world.process(`node ${nodeId}`)
    this.process.kill()
  }

  /** Answers why it does not start; undefined where it does, or was killed meanwhile. */
  async start(): Promise<string | undefined> {
    this.starts++
    const started = await this.process.start(this.layer)
    if (Exit.isSuccess(started)) {
      this.network = Context.get(started.value, MemoryNetwork.MemoryNetwork)
      return undefined
    }
    const cause = sayFailure(started.cause)
    return cause.includes("ProcessKilled") ? undefined : cause
  }

  /** Its process is killed; with the power goes what was not synced. */
  kill(unsynced: "kept" | "lost"): void {
    this.network = undefined
    this.process.kill()
    this.parts.nodes.died(this.process, unsynced === "lost" ? "silence" : "reset")
    this.disk.crash()
    this.disk = this.disk.restarted(unsynced)
  }

  private get layer() {
    const { parts, nodeId, process, random } = this
    const { diskMsMax, members, messaging, nodes } = parts
    const { address = "" } = members.find((member) => member.nodeId === nodeId) ?? {}
    const store = SimulatedRaftStore.layer(
      this.raftContents,
      { ...SimulatedRaftStore.noStoreFaults(), latencyMsMax: diskMsMax },
      random
    )
    const metadata = MetadataMember.ready.pipe(
      Layer.provideMerge(
        MetadataMember.layer({
          node: { nodeId, name: `n${nodeId}`, version: "1", addresses: [], rpcAddress: address, roles: ["meta", "broker"] },
          initialMembers: members,
          contacts: members
        })
      ),
      Layer.provideMerge(Layer.mergeAll(RpcClusterPeers.layer, RpcRaftTransport.layer({ address }), MetadataRpcServer.layer)),
      Layer.provide(LocalPeer.layer({ nodeId })),
      Layer.provide(store)
    )
    const disk = new SlowDisk(this.disk, process, random, () => diskMsMax)
    const engine = FileEngine.layerDisk({ directory: "/data", walFileBytes: 64 * 1024, segmentBytes: 64 * 1024 }).pipe(
      Layer.provide(Layer.succeed(Disk, disk))
    )
    const listener = { kind: "tcp", host: "127.0.0.1", port: 1883 } as const
    return MqttServer.layerStrict({ listeners: [listener], mqtt: { sysIntervalMs: 0 } }).pipe(
      Layer.provide(Layer.mergeAll(anybody, AclAuthorizer.layerAllowAll, Bans.layerNone, FlappingDetector.layerOff)),
      Layer.provide(OptionalParts.layerNone),
      Layer.provide(Layer.mergeAll(Messaging.layer(messaging), SessionStore.layer({}))),
      Layer.provideMerge(MemoryNetwork.layer()),
      Layer.provide(Layer.mergeAll(ShardEngines.layerOf([engine]), ConnectionLimits.layer())),
      Layer.provide(Layer.merge(metadata, Relay.layerSimulated)),
      Layer.provide(watchedTransport((moment, from) => parts.onMoment(moment, [from, nodeId]))),
      Layer.provide(Layer.merge(nodes.layer(process, nodeId, address), PrometheusMeters.layerMemory))
    )
  }
}
