/**
 * What decides whether a node may join. These kinds are kept in the tenant `default`, and are named by the node's id.
 */
import * as Schema from "effect/Schema"
import { definitionKind } from "./Definition.js"

/** A node that encrypts its data. `wrapped` is its current key: a node that can unwrap it has the same master key. */
export const encryptedNodes = definitionKind("encrypted-nodes", Schema.Struct({ wrapped: Schema.String }), { countMax: 100_000 })

/** A broker with a user's own logins or rights. `parts` names the services that it replaces, such as `Authenticator`. */
export const replacedParts = definitionKind("replaced-parts", Schema.Struct({ parts: Schema.Array(Schema.String) }), {
  countMax: 100_000
})

/** A node that `effectmq cluster recover` has given up. `disk` is its own id or, for a further process, that of the first one. */
export const lostNodes = definitionKind("lost-nodes", Schema.Struct({ disk: Schema.Int }), { countMax: 100_000 })

/** The latest Raft stores that a node has lost, and that the leader has replaced. One that turns up again must take no part. */
export const replacedStores = definitionKind("replaced-stores", Schema.Struct({ storeIds: Schema.Array(Schema.String) }), {
  countMax: 100_000
})

/** A node that has found damage in these stores. Other nodes do not count on its copy when they decide to give up their own. */
export const damagedNodes = definitionKind("damaged-nodes", Schema.Struct({ stores: Schema.Array(Schema.String) }), {
  countMax: 100_000
})

/** A node that has begun an orderly stop at this time, and has not caught up since. */
export const stoppedNodes = definitionKind("stopped-nodes", Schema.Struct({ atMs: Schema.Number }), { countMax: 100_000 })

export const NodeFailure = Schema.Struct({
  cause: Schema.Literals(["silence", "commits", "links"]),
  /** A clause about the node for operators, which names the affected links or shard group. */
  reason: Schema.String
})
export type NodeFailure = typeof NodeFailure.Type

/** A node that has failed recently. While it is on probation, it owns a shard group only if no other node can. */
export const failedNodes = definitionKind(
  "failed-nodes",
  Schema.Struct({ ...NodeFailure.fields, isOnProbation: Schema.Boolean, probationCount: Schema.Int }),
  { countMax: 100_000 }
)

/** What an encrypted cluster asks of a node. */
export const KeyDemand = Schema.Struct({
  /** The node's master key must unwrap one of these. */
  wrappedKeys: Schema.Array(Schema.String),
  /** `new`: it is not registered. `plain`: it is, and has never encrypted, as happens while encryption is turned on node by node. */
  standing: Schema.Literals(["new", "plain", "encrypted"])
})
export type KeyDemand = typeof KeyDemand.Type
