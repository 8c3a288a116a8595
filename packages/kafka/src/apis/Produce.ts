/**
 * Produce: appends record batches to partitions, as they come. One request may begin while others wait for the disk.
 */
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import { Meters } from "@effectmq/metrics/Meters"
import { MemoryBudget } from "@effectmq/runtime/memory/MemoryBudget"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import { api, type Call, type Handler } from "../requests/Api.js"
import { Broker } from "../cluster/Broker.js"
import { ApiTable, type RequestOf } from "../codec/ApiTable.js"
import { ErrorCode } from "../codec/ErrorCode.js"
import {
  array,
  between,
  int16,
  int32,
  int64,
  nullable,
  optional,
  records,
  since,
  string,
  struct,
  tagged,
  uuid
} from "../codec/Field.js"
import { BatchAdmission } from "../produce/BatchAdmission.js"
import { beginAfter } from "../requests/beginAfter.js"
import { makeHoldDelayed } from "../produce/DelayedRecords.js"
import { makeForwarding } from "../produce/ForwardBarrier.js"
import { Enlistment } from "../transactions/Enlistment.js"
import { Transactions } from "../transactions/Transactions.js"
import { forEachInTurns } from "../requests/turns.js"
import { mayWrite, quietly } from "../access/rights.js"
import { acksNone, placeOf, Production, topicOf } from "../produce/Production.js"

export const table = new ApiTable({
  key: 0,
  name: "Produce",
  versions: [0, 13],
  flexibleSince: 9,
  request: {
    transactionalId: since(3, optional(nullable(string), null)),
    acks: int16,
    timeoutMs: int32,
    topicData: array({
      name: between(0, 12, string),
      topicId: since(13, uuid),
      partitionData: array({ index: int32, records: nullable(records) })
    })
  },
  response: {
    responses: array({
      name: between(0, 12, string),
      topicId: since(13, uuid),
      partitionResponses: array({
        index: int32,
        errorCode: int16,
        baseOffset: int64,
        logAppendTimeMs: since(2, optional(int64, -1)),
        logStartOffset: since(5, int64),
        recordErrors: since(8, optional(array({ batchIndex: int32, batchIndexErrorMessage: optional(nullable(string), null) }))),
        errorMessage: since(8, optional(nullable(string), null)),
        currentLeader: since(10, tagged(0, struct({ leaderId: optional(int32, -1), leaderEpoch: optional(int32, -1) })))
      })
    }),
    throttleTimeMs: since(1, optional(int32)),
    nodeEndpoints: since(
      10,
      tagged(0, array({ nodeId: int32, host: string, port: int32, rack: optional(nullable(string), null) }))
    )
  }
})

type Request = RequestOf<typeof table>

/** The partitions of the request that exist: all of them, or those that this node leads and nobody has used since the start. */
const partitionsOf = (request: Request, call: Call, which: "all" | "closed"): ReadonlyArray<readonly [Topic, number]> => {
  const found: Array<readonly [Topic, number]> = []
  for (const data of request.topicData) {
    const topic = topicOf(data, call)
    if (topic === undefined) continue
    for (const { index } of data.partitionData) {
      if (index < 0 || index >= topic.partitions) continue
      if (which === "closed" && call.client.topics.opened(topic.name, index) !== undefined) continue
      if (which === "all" || call.client.topics.leads(topic, index)) found.push([topic, index])
    }
  }
  return found
}

const delaying = Effect.flatMap(Broker, ({ nodeId, options }) => makeHoldDelayed(options, nodeId))

export const produce = api(
  table,
  Effect.map(
    Effect.all([Broker, Meters, Transactions, delaying, makeForwarding, Effect.context<never>()]),
    ([{ options }, meters, transactions, holdDelayed, { barrier, forwarder }, services]): Handler<typeof table> => {
      const received = meters.counter("effectmq_kafka_records_in_total", "Records produced by Kafka clients")
      const dropped = meters.counter(
        "effectmq_kafka_dropped_requests_total",
        "Produce requests with acks=0 that were not stored completely"
      )
      const admission = new BatchAdmission(() => options.current.batchBytesMax, holdDelayed, Context.get(services, MemoryBudget))
      const begin = (request: Request, call: Call, unopenable?: ReadonlySet<string>) => {
        const { transactionalId } = request
        const enlistment = transactionalId === null ? undefined : new Enlistment(transactions, transactionalId, call)
        const ownForwarder = request.acks === acksNone && enlistment === undefined ? forwarder : undefined
        return new Production(request, call, admission, received, enlistment, ownForwarder, unopenable).begin()
      }
      return (request, call) => {
        call.session.droppedRequests = request.acks === acksNone ? dropped : undefined
        const closed = partitionsOf(request, call, "closed")
        const forwarded = request.acks === acksNone ? barrier?.(call.session, partitionsOf(request, call, "all")) : undefined
        if (closed.length === 0 && forwarded === undefined) return begin(request, call)
        const unopenable = new Set<string>()
        const open = (topic: Topic, index: number) =>
          Effect.map(call.client.topics.openOrCode(topic, index), (opened) => {
            if (opened === ErrorCode.kafkaStorageError) unopenable.add(placeOf(topic, index))
          })
        const opening = forEachInTurns(call, closed, ([topic, index]) =>
          mayWrite(quietly(call.client), topic) ? open(topic, index) : Effect.void
        )
        return beginAfter(services, call, Effect.andThen(opening, forwarded ?? Effect.void), () =>
          begin(request, call, unopenable)
        )
      }
    }
  ),
  { overlaps: true }
)
