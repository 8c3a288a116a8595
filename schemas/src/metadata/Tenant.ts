/**
 * A tenant: the namespace of every other name, and what may be used within it.
 */
import * as Schema from "effect/Schema"

const limit = Schema.optional(Schema.Int)

/** An absent field is no limit. */
export const TenantQuota = Schema.Struct({
  connectionsMax: limit,
  publishMessagesPerSecondMax: limit,
  publishBytesPerSecondMax: limit,
  subscriptionsMax: limit,
  storedBytesMax: limit,
  messageBytesMax: limit
})
export type TenantQuota = typeof TenantQuota.Type

/** What happens where no rule matches. */
export const AclEffect = Schema.Literals(["allow", "deny"])
export type AclEffect = typeof AclEffect.Type

export const QueueType = Schema.Literals(["classic", "quorum", "stream"])
export type QueueType = typeof QueueType.Type

/** Of AMQP queues that name no type. Absent: classic, or in a change, as before. */
export const defaultQueueType = Schema.optional(QueueType)

export interface Tenant {
  readonly tenant: string
  readonly quota: TenantQuota
  readonly defaultQueueType?: QueueType | undefined
  readonly createdAtMs: number
  /** undefined: nobody has decided, the broker's configuration does. */
  readonly aclDefault: AclEffect | undefined
}
