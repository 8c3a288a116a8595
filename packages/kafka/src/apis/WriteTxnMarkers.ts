/**
 * WriteTxnMarkers: a superuser aborts a transaction in a partition past its coordinator, as `kafka-transactions abort` does. That is for
 * one whose coordinator's data are lost. Coordinators use `TransactionRpcs`.
 */
import { awaitCallback } from "@effectmq/runtime/scheduler/awaitCallback"
import * as Effect from "effect/Effect"
import { apiWith, type Call } from "../requests/Api.js"
import { ApiTable, type RequestOf } from "../codec/ApiTable.js"
import { ErrorCode } from "../codec/ErrorCode.js"
import { array, bool, int16, int32, int64, int8, since, string } from "../codec/Field.js"
import { type AuditChange, auditChanges } from "../admin/auditChanges.js"
import { openLed } from "../requests/openLed.js"
import { forEachInTurns } from "../requests/turns.js"
import { storageErrorCode } from "../topics/storageErrorCode.js"
import { mayOnCluster } from "../access/rights.js"

const table = new ApiTable({
  key: 27,
  name: "WriteTxnMarkers",
  versions: [1, 2],
  flexibleSince: 1,
  request: {
    markers: array({
      producerId: int64,
      producerEpoch: int16,
      transactionResult: bool,
      topics: array({ name: string, partitionIndexes: array(int32) }),
      coordinatorEpoch: int32,
      transactionVersion: since(2, int8)
    })
  },
  response: {
    markers: array({
      producerId: int64,
      topics: array({ name: string, partitions: array({ partitionIndex: int32, errorCode: int16 }) })
    })
  }
})

type Marker = RequestOf<typeof table>["markers"][number]

const abort = (marker: Marker, name: string, index: number, call: Call, audit: AuditChange): Effect.Effect<number> => {
  const { client } = call
  const { coordinatorEpoch, producerEpoch, producerId, transactionResult } = marker
  if (!mayOnCluster(client, "alter") && !mayOnCluster(client, "cluster-action")) {
    client.auditDenial?.(table.name, name)
    return Effect.succeed(ErrorCode.clusterAuthorizationFailed)
  }
  if (transactionResult) return Effect.succeed(ErrorCode.invalidRequest)
  return Effect.flatMap(openLed(call, client.topics.get(name), index), (partition) =>
    awaitCallback<number>((resume) => {
      const answer = (errorCode: number) => resume(Effect.succeed(errorCode))
      if (typeof partition === "number") return answer(partition)
      const { sequences, transactions } = partition.producers
      if (producerEpoch < (sequences.epochOf(producerId) ?? 0)) return answer(ErrorCode.invalidProducerEpoch)
      if (!transactions.firstOffsetsByProducer.has(producerId)) return answer(ErrorCode.none)
      call.log("warn", "an operator aborts a transaction in one partition", { topic: name, index, producerId })
      partition.appendMarker({ producerId, producerEpoch, coordinatorEpoch, isCommit: false }, (error) => {
        if (error === undefined) audit(call, "transaction-abort", name, `partition ${index}, producer ${producerId}`)
        answer(error === undefined ? ErrorCode.none : storageErrorCode(error))
      })
    })
  )
}

const write = (marker: Marker, call: Call, audit: AuditChange) =>
  Effect.map(
    forEachInTurns(call, marker.topics, ({ name, partitionIndexes }) =>
      Effect.map(
        forEachInTurns(call, partitionIndexes, (partitionIndex) =>
          Effect.map(abort(marker, name, partitionIndex, call, audit), (errorCode) => ({ partitionIndex, errorCode }))
        ),
        (partitions) => ({ name, partitions })
      )
    ),
    (topics) => ({ producerId: marker.producerId, topics })
  )

export const writeTxnMarkers = apiWith(table, auditChanges, (request, call, audit) =>
  Effect.map(
    forEachInTurns(call, request.markers, (marker) => write(marker, call, audit)),
    (markers) => ({ markers })
  )
)
