/**
 * Version 1 of the JSON inside the message records of the compacted topics `__delayed` and `__effectmq_held`.
 */
import * as Schema from "effect/Schema"
import { ExternalIdentity } from "../metadata/ExternalIdentity.js"

const Int = Schema.Number
const Text = Schema.String
const optional = Schema.optional

export const RecordOwner = Schema.Struct({ user: Text, clientId: Text, external: optional(ExternalIdentity) })
export type RecordOwner = typeof RecordOwner.Type

/** The destination of a held record, stored in place of the message's topic. Release 0.6.0 stores no `owner`. */
export const HeldTarget = Schema.Struct({
  topic: Text,
  topicId: Int,
  partition: Int,
  producer: optional(Text),
  owner: optional(RecordOwner)
})
export type HeldTarget = typeof HeldTarget.Type

/** The user property `diverted-at` of an AMQP message that waits because its dead letter could not be stored. */
export const Diverted = Schema.Struct({
  destination: Schema.Struct({ kind: Schema.Literals(["exchange", "topic"]), name: Text, queue: optional(Text) }),
  publisher: Text,
  retain: Schema.Boolean,
  topic: Text
})
export type Diverted = typeof Diverted.Type
