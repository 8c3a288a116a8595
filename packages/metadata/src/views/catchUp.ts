/**
 * Brings this node's image up to date before a request is decided from it. A client relies on answers such as "the topic exists" as it does on a
 * change, and a change that is computed from an outdated topic would undo later ones.
 */
import { MetadataUnavailable } from "@effectmq/schemas/metadata/MetadataError"
import * as Effect from "effect/Effect"
import type { MetadataService } from "../Metadata.js"

/** Whether other nodes may have made changes that this node cannot learn of at the moment. */
export const isCutOff = (metadata: MetadataService): boolean => metadata.image().nodesById.size > 1 && metadata.isStale()

/** Fails at once on a node that is cut off. A single node is always up to date. */
export const catchUp = (metadata: MetadataService): Effect.Effect<void, MetadataUnavailable> =>
  Effect.suspend(() => {
    if (isCutOff(metadata))
      return new MetadataUnavailable({ reason: "no-leader", message: "this node's metadata may be out of date" })
    return metadata.image().nodesById.size < 2 ? Effect.void : Effect.asVoid(metadata.sync)
  })
