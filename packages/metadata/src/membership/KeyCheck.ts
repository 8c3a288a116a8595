/**
 * How a node shows that it may hold the data of an encrypted cluster. It is asked before it registers and, if its Raft store is empty, before it
 * receives the log. `EncryptedMetadata.keyCheck` is that of a node with a master key; the default is that of a node without one.
 */
import { InvalidMembership } from "@effectmq/schemas/metadata/MetadataError"
import type { KeyDemand } from "@effectmq/schemas/metadata/NodeAdmission"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"

export type CheckKey = (nodeId: number, demand: KeyDemand) => Effect.Effect<void, InvalidMembership>

const reason =
  "the cluster is encrypted, and this node has no master key: set encryption.keyFile or encryption.vault.url as on the other nodes"

const withoutKey: CheckKey = (nodeId, { standing }) =>
  standing === "plain" ? Effect.void : Effect.fail(new InvalidMembership({ nodeId, reason }))

export const KeyCheck = Context.Reference("@effectmq/metadata/membership/KeyCheck", { defaultValue: () => withoutKey })
