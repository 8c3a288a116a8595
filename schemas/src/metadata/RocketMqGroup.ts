/**
 * What an operator has set for a RocketMQ consumer group. A group needs no definition to exist.
 */
import * as Schema from "effect/Schema"
import { definitionKind } from "./Definition.js"

export const RocketMqGroup = Schema.Struct({
  /** gRPC consumers get the messages of a queue in order. Remoting consumers choose that themselves. */
  ordered: Schema.Boolean,
  /** Deliveries after the first, before a message goes to the dead-letter topic. */
  retriesMax: Schema.Int.check(Schema.isBetween({ minimum: 0, maximum: 1000 }))
})
export type RocketMqGroup = typeof RocketMqGroup.Type

export const defaultGroupSettings: RocketMqGroup = { ordered: false, retriesMax: 16 }

export const rocketMqGroups = definitionKind("rocketmq-group", RocketMqGroup, { countMax: 100_000 })
