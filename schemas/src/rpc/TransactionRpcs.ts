/**
 * What nodes call on each other for Kafka's transactions. A participant asks the coordinator before it takes the first write of a
 * transaction; the coordinator sends every participant the outcome.
 *
 * Frozen as version 1, as `MetadataRpcs` is.
 */
import * as Rpc from "effect/rpc/Rpc"
import * as RpcGroup from "effect/rpc/RpcGroup"
import * as Schema from "effect/Schema"

/** A partition that a transaction writes to, or a consumer group whose offsets it commits. */
export const Participant = Schema.Union([
  Schema.Struct({ topic: Schema.String, partition: Schema.Int }),
  Schema.Struct({ groupId: Schema.String })
])
export type Participant = typeof Participant.Type

const producer = { tenant: Schema.String, producerId: Schema.Int, producerEpoch: Schema.Int }

/** With `errorCode` 0, which is Kafka's, the participants are in the open transaction numbered `serial`, durably. */
export const Enlist = Rpc.make("Enlist", {
  payload: {
    ...producer,
    transactionalId: Schema.String,
    participants: Schema.Array(Participant),
    /** False: they must have been added by the client. */
    adds: Schema.Boolean
  },
  success: Schema.Struct({ errorCode: Schema.Int, serial: Schema.Int })
})
export type EnlistCall = typeof Enlist.payloadSchema.Type
export type Enlisted = typeof Enlist.successSchema.Type

/** Answers, for each target, why the outcome is not durable there; null where it is. */
export const Settle = Rpc.make("Settle", {
  payload: {
    ...producer,
    serial: Schema.Int,
    isCommit: Schema.Boolean,
    coordinatorEpoch: Schema.Int,
    /** `epoch`: of the participant's leader as the sender knows it. Any other leader refuses. */
    targets: Schema.Array(Schema.Struct({ participant: Participant, epoch: Schema.Int }))
  },
  success: Schema.Array(Schema.NullOr(Schema.String))
})
export type SettleCall = typeof Settle.payloadSchema.Type

export const transactionChannel = "transactions/1"

export class TransactionRpcs extends RpcGroup.make(Enlist, Settle) {}
