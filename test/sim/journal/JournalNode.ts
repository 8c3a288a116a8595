/**
 * A node with shard groups, a file engine on a disk that outlives it, and one controller: the ledger's.
 */
import { decodeCommit, decodeSynced } from "@effectmq/schemas/journal/CompactMessage"
import * as MovingGroups from "@effectmq/cluster/MovingGroups"
import { register } from "@effectmq/cluster/ShardGroups"
import { Controller } from "@effectmq/metadata/Controller"
import { Metadata } from "@effectmq/metadata/Metadata"
import * as PrometheusMeters from "@effectmq/metrics/PrometheusMeters"
import { type NodeLinkAcceptor, NodeTransport } from "@effectmq/network/nodes/NodeTransport"
import { Disk } from "@effectmq/storage/disk/Disk"
import * as FileEngine from "@effectmq/storage/FileEngine"
import * as ShardEngines from "@effectmq/storage/ShardEngines"
import { SimulatedDisk } from "@effectmq/storage/disk/SimulatedDisk"
import type { SeededRandom } from "@effectmq/testing/world/SeededRandom"
import type { SimulatedNodes } from "@effectmq/testing/network/SimulatedNodeTransport"
import type { VirtualProcess } from "@effectmq/testing/world/VirtualProcess"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { SlowDisk } from "@effectmq/testing/disk/SlowDisk"
import type { LaggingMetadata } from "./LaggingMetadata.js"
import { kept, recordsOf, type ShardLedger } from "./ShardLedger.js"

export interface JournalNodeParts {
  readonly links: SimulatedNodes
  readonly metadata: LaggingMetadata
  readonly ledger: ShardLedger
  readonly random: SeededRandom
  readonly engine: { readonly largeBatchBytes?: number }
  /** A message of the journal has reached a node. */
  readonly onMessage: (is: string, nodeIds: readonly [number, number]) => void
}

const kindOf = (frame: Uint8Array): string =>
  frame[0] === 0x7b ? JSON.parse(Buffer.from(frame).toString()).is : ((decodeCommit(frame) ?? decodeSynced(frame))?.is ?? "entry")

export class JournalNode {
  disk: SimulatedDisk
  private engines: ShardEngines.ShardEnginesService | undefined

  constructor(
    readonly nodeId: number,
    readonly process: VirtualProcess,
    private readonly parts: JournalNodeParts
  ) {
    this.disk = new SimulatedDisk(parts.random.next)
    process.kill()
  }

  start() {
    const { nodeId, parts, process } = this
    const { controller, metadata } = parts.metadata.servicesOf(process)
    const diskMsMax = parts.random.pick([1, 3, 20])
    const disk = Layer.succeed(Disk, new SlowDisk(this.disk, process, parts.random, () => diskMsMax))
    const engine = Layer.provide(
      FileEngine.layerDisk({ directory: "/data", walFileBytes: 32 * 1024, segmentBytes: 64 * 1024, ...parts.engine }),
      disk
    )
    const controlled = Effect.gen({ self: this }, function* () {
      this.engines = yield* ShardEngines.ShardEngines
      yield* register(({ epoch }) => parts.ledger.activate(epoch))
    })
    return process.start(
      MovingGroups.started.pipe(
        Layer.provide(Layer.effectDiscard(controlled)),
        Layer.provide(MovingGroups.layer({ nodeId, host: `host-${nodeId}`, groups: 0, rebuildAfterMs: 1000 })),
        Layer.provide([
          ShardEngines.layerOf([engine]),
          Layer.succeed(Metadata, metadata),
          Layer.succeed(Controller, controller),
          this.watched
        ]),
        Layer.provide([parts.links.layer(process, nodeId, `node-${nodeId}:1`), PrometheusMeters.layerMemory])
      )
    )
  }

  kill(disk: "kept" | "lost" | "wiped"): void {
    this.process.kill()
    this.parts.links.died(this.process, "reset")
    this.disk.crash()
    this.disk = disk === "wiped" ? new SimulatedDisk(this.parts.random.next) : this.disk.restarted(disk)
  }

  /** The records of its copy, by topic. */
  readonly stored = Effect.gen({ self: this }, function* () {
    const engine = yield* (this.engines as ShardEngines.ShardEnginesService).engine("file")
    const ids = (yield* engine.list).filter(({ topic }) => !topic.startsWith("__"))
    const records = yield* Effect.forEach(ids, (id) => Effect.flatMap(engine.open(id, kept), (shard) => recordsOf(shard)))
    return new Map(records.map((one, at) => [ids[at]?.topic, one]))
  })

  private get watched() {
    const watch =
      (acceptor: NodeLinkAcceptor): NodeLinkAcceptor =>
      (link) => {
        const handler = acceptor(link)
        return {
          onFrame: (frame) => {
            handler.onFrame(frame)
            this.parts.onMessage(kindOf(frame), [link.peerNodeId, this.nodeId])
          },
          onDrain: () => handler.onDrain?.(),
          onClose: (reason) => handler.onClose(reason)
        }
      }
    return Layer.effect(
      NodeTransport,
      Effect.map(NodeTransport, (inner) => ({
        ...inner,
        accept: (channel, acceptor) => inner.accept(channel, watch(acceptor)),
        connect: (target, channel, acceptor) => inner.connect(target, channel, watch(acceptor))
      }))
    )
  }
}
