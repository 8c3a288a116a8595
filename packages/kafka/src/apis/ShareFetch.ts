/**
 * ShareFetch: a member of a share group acknowledges records and acquires more (KIP-932). It is answered as soon as it has any.
 */
import { Meters } from "@effectmq/metrics/Meters"
import * as Effect from "effect/Effect"
import { api, type Handler } from "../requests/Api.js"
import { Broker } from "../cluster/Broker.js"
import { ApiTable, type RequestOf, type ResponseOf } from "../codec/ApiTable.js"
import { ErrorCode } from "../codec/ErrorCode.js"
import { array, bool, int16, int32, int64, int8, nullable, optional, records, since, string, uuid } from "../codec/Field.js"
import { failed, type Outcome, succeeded } from "../admin/Administration.js"
import { logged } from "../requests/logged.js"
import { acknowledgedTopics } from "../shares/core/settlements.js"
import { AnswerMemory } from "../shares/AnswerMemory.js"
import { type Polled, pollShares } from "../shares/pollShares.js"
import { Acquired } from "../shares/SharePartition.js"
import { placeKey, type SharePlace, ShareSession, sessionEpochs, sessionOf } from "../shares/ShareSession.js"
import { Shares } from "../shares/Shares.js"
import {
  acknowledgeAll,
  currentLeader,
  hasAcknowledgements,
  nodeEndpoints,
  responsesOf,
  sessionTooLarge
} from "../shares/shareAnswers.js"
import { isOverQuota, throttleReading, withinQuota } from "../fetch/throttleReading.js"
import { runInTurns, visitInTurns } from "../requests/turns.js"

const table = new ApiTable({
  key: 78,
  name: "ShareFetch",
  versions: [1, 2],
  flexibleSince: 0,
  request: {
    groupId: optional(nullable(string), null),
    memberId: nullable(string),
    shareSessionEpoch: int32,
    maxWaitMs: int32,
    minBytes: int32,
    maxBytes: optional(int32, 0x7fffffff),
    maxRecords: int32,
    batchSize: int32,
    shareAcquireMode: since(2, int8),
    isRenewAck: since(2, bool),
    topics: acknowledgedTopics,
    forgottenTopicsData: array({ topicId: uuid, partitions: array(int32) })
  },
  response: {
    throttleTimeMs: optional(int32),
    errorCode: int16,
    errorMessage: nullable(string),
    acquisitionLockTimeoutMs: optional(int32),
    responses: array({
      topicId: uuid,
      partitions: array({
        partitionIndex: int32,
        errorCode: int16,
        errorMessage: nullable(string),
        acknowledgeErrorCode: optional(int16),
        acknowledgeErrorMessage: optional(nullable(string), null),
        currentLeader,
        records: nullable(records),
        acquiredRecords: array({ firstOffset: int64, lastOffset: int64, deliveryCount: int16 })
      })
    }),
    nodeEndpoints
  }
})

type PartitionAnswer = SharePlace & ResponseOf<typeof table>["responses"][number]["partitions"][number]

const recordLimitMode = 1
const waitMsMax = 300_000
/** Work units of adding a partition to the session or to the answer. */
const placeUnits = 8

const problemOf = (request: RequestOf<typeof table>): Outcome | undefined =>
  request.shareSessionEpoch === sessionEpochs.open && hasAcknowledgements(request)
    ? failed(ErrorCode.invalidRequest, "the request that opens a session cannot acknowledge")
    : undefined

const nothingFor = (place: SharePlace): PartitionAnswer => ({ ...place, ...succeeded, records: [], acquiredRecords: [] })

function* updateSession({ fetched }: ShareSession, { forgottenTopicsData, topics }: RequestOf<typeof table>) {
  const added: Array<SharePlace> = []
  for (const { partitions, topicId } of topics) {
    for (const { partitionIndex } of partitions) {
      const place = { topicId, partitionIndex }
      added.push(place)
      fetched.set(placeKey(place), place)
      yield placeUnits
    }
  }
  for (const { partitions, topicId } of forgottenTopicsData) {
    for (const partitionIndex of partitions) {
      fetched.delete(placeKey({ topicId, partitionIndex }))
      yield placeUnits
    }
  }
  return added
}

export const shareFetch = api(
  table,
  Effect.gen(function* () {
    const shares = yield* Shares
    const { options } = yield* Broker
    const sent = (yield* Meters).counter(
      "effectmq_kafka_share_records_total",
      "Records that members of share groups have acquired"
    )

    const handler: Handler<typeof table> = (request, call) => {
      const refuse = (outcome: Outcome) => ({ ...logged(call, table, outcome), responses: [] })
      const session = problemOf(request) ?? sessionOf(shares, request, call)
      if (!(session instanceof ShareSession)) return refuse(session)
      const settings = shares.settings(call.client.principal.tenant, session.groupId)
      const isClosing = request.shareSessionEpoch === sessionEpochs.close
      const poll = {
        recordsMax: request.maxRecords,
        isExact: request.shareAcquireMode === recordLimitMode,
        bytesMax: withinQuota(call, Math.min(request.maxBytes, options.current.fetchBytesMax)),
        waitMs: Math.min(request.maxWaitMs, waitMsMax),
        memory: new AnswerMemory(call.session.budget.memory)
      }

      return Effect.gen(function* () {
        const added = yield* runInTurns(call, updateSession(session, request))
        if (!session.chargePlaces()) return refuse(sessionTooLarge)
        const storing = yield* acknowledgeAll(session, request, settings, call, table)
        if (isClosing) yield* session.closeAndWait()
        const isFetching = !isClosing && !request.isRenewAck && poll.recordsMax > 0 && poll.bytesMax > 0 && !isOverQuota(call)
        const polled = isFetching ? yield* pollShares(session, poll, settings, call) : new Map<string, Polled>()
        const isOpening = request.shareSessionEpoch === sessionEpochs.open
        const answers = new Map<string, PartitionAnswer>()
        yield* visitInTurns(call, isOpening ? added : [], (place) => {
          answers.set(placeKey(place), nothingFor(place))
          return placeUnits
        })
        let sizeBytes = 0
        yield* visitInTurns(call, [...polled.values()], ({ place, result }) => {
          const key = placeKey(place)
          if (result instanceof Acquired) {
            const acquiredRecords = result.runs.map(({ deliveryCount, from, to }) => ({
              firstOffset: from,
              lastOffset: to - 1,
              deliveryCount
            }))
            answers.set(key, { ...nothingFor(place), records: result.batches, acquiredRecords })
            sizeBytes += result.sizeBytes
            sent.value += result.count
            call.client.account?.sent(result.count, result.sizeBytes)
          } else answers.set(key, { ...nothingFor(place), ...logged(call, table, result) })
          return placeUnits
        })
        yield* visitInTurns(call, yield* storing, ({ errorCode, errorMessage, ...place }) => {
          const answer = answers.get(placeKey(place)) ?? nothingFor(place)
          answers.set(placeKey(place), { ...answer, acknowledgeErrorCode: errorCode, acknowledgeErrorMessage: errorMessage })
          return placeUnits
        })
        const throttleTimeMs = throttleReading(call, sizeBytes)
        const responses = yield* responsesOf(call, table, [...answers.values()])
        return { ...succeeded, throttleTimeMs, acquisitionLockTimeoutMs: settings.lockMs, responses }
      }).pipe(Effect.ensuring(Effect.sync(() => poll.memory.shrinkTo(0))))
    }
    return handler
  })
)
