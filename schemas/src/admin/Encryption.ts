/**
 * `/api/v1/encryption`: how far each node is with encrypting its data and rotating its keys.
 */
import * as Schema from "effect/Schema"

export const EncryptedStore = Schema.Struct({
  /** An engine, or `metadata`. */
  name: Schema.String,
  /** All that it holds has a key of this generation or a newer one; 0: there may be plain data. */
  generation: Schema.Int,
  /** This value describes the current pass, or the last one if none is running. */
  doneBytes: Schema.Number,
  totalBytes: Schema.Number,
  isRunning: Schema.Boolean,
  /** Why the last try failed. */
  problem: Schema.optional(Schema.String),
  /** What is left for the operator to do. */
  note: Schema.optional(Schema.String)
})

export const NodeEncryption = Schema.Struct({
  nodeId: Schema.Int,
  /** Absent: the node does not encrypt. */
  keys: Schema.optional(
    Schema.Struct({
      wantedGeneration: Schema.Int,
      /** This value describes the key that encrypts new data. */
      generation: Schema.Int,
      keyId: Schema.String,
      /** `file:` and a fingerprint, or `vault:` and a version. */
      masterKey: Schema.String,
      /** Why there is no key of the wanted generation. */
      problem: Schema.optional(Schema.String),
      stores: Schema.Array(EncryptedStore)
    })
  )
})
export type NodeEncryption = typeof NodeEncryption.Type

/** A node that does not answer is left out. */
export const EncryptionStatus = Schema.Array(NodeEncryption)

export const RotationBegun = Schema.Struct({ generation: Schema.Int })

/** Whether all data of the node have a key of this generation or a newer one. */
export const hasReached = ({ keys }: NodeEncryption, generation: number): boolean =>
  keys !== undefined &&
  keys.generation >= generation &&
  keys.stores.every((store) => store.generation >= generation && !store.isRunning && store.problem === undefined)
