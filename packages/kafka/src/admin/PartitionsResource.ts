/**
 * `/partitions`: deletes the oldest records of a partition, as Kafka's DeleteRecords does. Only the partition's leader can do that, because it
 * must keep the sequences of the producers. Every other node answers 404, so that the request is passed on.
 */
import { checkNotDenied, deniesWriting } from "@effectmq/admin/callers/CallerRights"
import { AdminError, audited, badRequest, done, knownTenant, notFound } from "@effectmq/admin/http/AdminRequest"
import { checkConsent } from "@effectmq/admin/callers/checkConsent"
import { lossByTrim } from "@effectmq/admin/topics/jobLoss"
import { handle } from "@effectmq/admin/http/handle"
import { awaitCallback } from "@effectmq/runtime/scheduler/awaitCallback"
import { kafkaRoutes } from "@effectmq/schemas/admin/routes/kafkaRoutes"
import { outcomeOf } from "@effectmq/storage/WriteOutcome"
import type { OffsetOutOfRange, StorageError } from "@effectmq/storage/StorageError"
import * as Effect from "effect/Effect"
import { ConsumerGroups } from "./ConsumerGroups.js"

const conflict = (message: string) => new AdminError({ status: 409, error: "Conflict", message })

/** Clients and proxies take 503 to mean that the request had no effect. */
const storageFailure = (error: StorageError | OffsetOutOfRange): AdminError => {
  if (error._tag === "OffsetOutOfRange") return conflict("the partition has changed meanwhile: try again")
  const kind = outcomeOf(error).isOutcomeUnknown ? { status: 504, error: "OutcomeUnknown" } : { status: 503, error: error._tag }
  return new AdminError({ ...kind, message: error.message })
}

export const handlers = [
  handle(kafkaRoutes, "POST /partitions/:name/trim", function* (request) {
    const query = yield* request.query()
    const tenantId = yield* knownTenant(query.tenant)
    const { name } = request.params
    const { beforeOffset, partition: index } = yield* request.body()
    const topics = yield* Effect.mapError((yield* ConsumerGroups).topics(tenantId), storageFailure)
    const topic = topics.get(name)
    if (topic === undefined)
      return yield* new AdminError({ status: 404, error: "UnknownTopic", message: `there is no topic ${name} of clients` })
    yield* checkNotDenied(tenantId, `delete records of the topic ${name}`, (permissions) => deniesWriting(permissions, topic))
    if (index >= topic.partitions) return yield* badRequest(`the topic ${name} has no partition ${index}`)
    const problem = topics.trimProblem(topic)
    if (problem !== undefined) return yield* conflict(problem)

    const elsewhere = notFound(`partition ${index} of ${name} has no leader at the moment: try again`)
    if (!topics.leads(topic, index)) return yield* elsewhere
    const partition = yield* Effect.mapError(topics.open(topic, index), storageFailure)
    yield* awaitCallback<void, AdminError>((resume) =>
      partition.confirmLeader((error) => resume(error === undefined ? Effect.void : Effect.fail(elsewhere)))
    )
    const { producers, shard } = partition
    if (beforeOffset > shard.committedOffset())
      return yield* conflict(`partition ${index} of ${name} ends at offset ${shard.committedOffset()}`)
    if (beforeOffset <= shard.startOffset()) return done
    yield* checkConsent(query, lossByTrim(topic))
    yield* audited(tenantId, "records-delete", name, `partition ${index} before offset ${beforeOffset}`)
    producers.beforeTrim(beforeOffset)
    yield* Effect.mapError(shard.trim(beforeOffset), storageFailure)
    return done
  })
]
