/**
 * `/api/v1/rocketmq-groups` and `/api/v1/access-keys`, which exist while RocketMQ is turned on.
 */
import * as Struct from "effect/Struct"
import * as Schema from "effect/Schema"
import { RocketMqGroup } from "../metadata/RocketMqGroup.js"

export const RocketMqGroupView = Schema.Struct({
  tenant: Schema.String,
  group: Schema.String,
  ...RocketMqGroup.fields,
  /** Messages that are not consumed yet, in all queues that can be read now. */
  lag: Schema.Int,
  members: Schema.Array(Schema.Struct({ clientId: Schema.String, address: Schema.String })),
  /** `offset`: of the next new message. `lag` is null where the queue cannot be read now. */
  queues: Schema.Array(
    Schema.Struct({ topic: Schema.String, partition: Schema.Int, offset: Schema.Int, lag: Schema.NullOr(Schema.Int) })
  )
})
export type RocketMqGroupView = typeof RocketMqGroupView.Type

export const RocketMqGroupList = Schema.Array(RocketMqGroupView)

/** What is left out stays as it is. */
export const PutRocketMqGroupBody = RocketMqGroup.mapFields(Struct.map(Schema.optional))

/** `valid` is false once the user is deleted or has another password. */
export const AccessKeySummary = Schema.Struct({
  accessKey: Schema.String,
  user: Schema.String,
  createdAtMs: Schema.Int,
  valid: Schema.Boolean
})
export type AccessKeySummary = typeof AccessKeySummary.Type

export const AccessKeyList = Schema.Array(AccessKeySummary)

export const CreateAccessKeyBody = Schema.Struct({ user: Schema.String })

export const CreatedAccessKey = Schema.Struct({ accessKey: Schema.String, secretKey: Schema.String, user: Schema.String })
export type CreatedAccessKey = typeof CreatedAccessKey.Type
