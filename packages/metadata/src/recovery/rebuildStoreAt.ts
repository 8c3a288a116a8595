/**
 * Calls the optional `rebuildStore` of a peer. Observers, and members that are starting, do not have it.
 */
import { type MetadataError, MetadataUnavailable } from "@effectmq/schemas/metadata/MetadataError"
import type { RebuildItem, RebuildStore } from "@effectmq/schemas/rpc/MetadataRpcs"
import type * as Rpc from "effect/rpc/Rpc"
import * as Stream from "effect/Stream"
import type { MetadataPeer } from "../ClusterPeers.js"

export const rebuildStoreAt = <Failure>(
  peer: MetadataPeer<Failure>,
  request: Rpc.Payload<typeof RebuildStore>
): Stream.Stream<RebuildItem, MetadataError | Failure> =>
  peer.rebuildStore?.(request) ??
  Stream.fail(new MetadataUnavailable({ reason: "no-leader", message: "the node that was asked is not the leader" }))
