/**
 * Keeps frames that were in flight at a fence from reaching clients. After a cut or a pause, such frames arrive before the news of the fence,
 * and other consumers may have got their messages since. The guard lies under every channel between nodes, except those in `unguarded`.
 *
 * Invariants
 * - A link ends when the metadata show that one of its two nodes was fenced, and no frame is passed on after that.
 * - While this node is in doubt, frames wait until it has applied the metadata that their sender has.
 */
import { ClusterControl, type ClusterControlService } from "@effectmq/metadata/ClusterControl"
import { mayHaveBeenFenced } from "@effectmq/metadata/core/placement/Groups"
import { Metadata, type MetadataService } from "@effectmq/metadata/Metadata"
import { type NodeLinkAcceptor, NodeTransport } from "@effectmq/network/nodes/NodeTransport"
import { journalChannel } from "@effectmq/schemas/journal/JournalMessage"
import { remoteShardsChannel } from "@effectmq/schemas/journal/RemoteShards"
import { repairChannel } from "@effectmq/schemas/journal/RepairMessage"
import { adminChannel } from "@effectmq/schemas/rpc/AdminRpcs"
import { backupChannel } from "@effectmq/schemas/rpc/BackupRpcs"
import { metadataChannel } from "@effectmq/schemas/rpc/MetadataRpcs"
import { raftChannel } from "@effectmq/schemas/rpc/RaftRpcs"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { makeOwnershipHost, type OwnershipHost } from "../ownership/GroupOwnership.js"
import { GuardedLink, type LinkWitness } from "./GuardedLink.js"

/** The first five have terms or epochs of their own. Operators need the last two on a fenced node as well. */
const unguarded: ReadonlySet<string> = new Set([
  raftChannel,
  metadataChannel,
  journalChannel,
  remoteShardsChannel,
  repairChannel,
  adminChannel,
  backupChannel
])

interface Bound {
  readonly metadata: MetadataService
  readonly ownership: OwnershipHost
  readonly imageVersionOf: (nodeId: number) => Promise<number | undefined>
}

export class FenceGuard {
  private readonly links = new Set<GuardedLink>()
  private bound: Bound | undefined
  private readonly witness: LinkWitness = {
    isInDoubt: (nowMs) => this.bound?.ownership.doubt.isActive(nowMs) === true,
    catchUp: async () => (await this.bound?.ownership.catchUp()) === true,
    ownVersion: () => this.bound?.metadata.image().version ?? 0,
    versionOf: async (nodeId) => this.bound?.imageVersionOf(nodeId),
    ended: (link) => void this.links.delete(link)
  }

  constructor(private readonly nodeId: number) {}

  /** Takes the place of the `NodeTransport` below it. */
  readonly layerTransport: Layer.Layer<NodeTransport, never, NodeTransport> = Layer.effect(
    NodeTransport,
    Effect.map(NodeTransport, (base) =>
      NodeTransport.of({
        ...base,
        accept: (channel, acceptor) => base.accept(channel, this.guarded(channel, acceptor)),
        connect: (target, channel, acceptor) => base.connect(target, channel, this.guarded(channel, acceptor))
      })
    )
  )

  /** The metadata are built on the transport, and so are passed in afterwards. */
  readonly layerMetadata: Layer.Layer<never, never, Metadata | ClusterControl> = Layer.effectDiscard(
    Effect.flatMap(Effect.all([Metadata, ClusterControl]), ([metadata, control]) => this.bind(metadata, control))
  )

  private bind(metadata: MetadataService, control: ClusterControlService) {
    return Effect.gen({ self: this }, function* () {
      const run = Effect.runPromiseWith(yield* Effect.context<never>())
      const imageVersionOf = (nodeId: number) => run(control.imageVersionOf(nodeId)).catch(() => undefined)
      this.bound = { metadata, ownership: yield* makeOwnershipHost(metadata), imageVersionOf }
      const stop = metadata.onChange((delta) => {
        if (delta.after.nodesById === delta.before.nodesById) return
        const isOwnFence = mayHaveBeenFenced(delta, this.nodeId)
        for (const link of this.links) {
          if (isOwnFence || mayHaveBeenFenced(delta, link.peerNodeId)) link.end("one of the two nodes was fenced")
        }
      })
      yield* Effect.addFinalizer(() =>
        Effect.sync(() => {
          stop()
          this.bound = undefined
        })
      )
    })
  }

  private guarded(channel: string, acceptor: NodeLinkAcceptor): NodeLinkAcceptor {
    if (unguarded.has(channel)) return acceptor
    return (link) => {
      const guarded = new GuardedLink(link, acceptor(link), this.witness)
      this.links.add(guarded)
      return guarded
    }
  }
}
