/**
 * ShareAcknowledge: a member of a share group accepts, releases, rejects or renews records. It is answered when that is durable.
 */
import * as Effect from "effect/Effect"
import { apiWith } from "../requests/Api.js"
import { ApiTable } from "../codec/ApiTable.js"
import { ErrorCode } from "../codec/ErrorCode.js"
import { array, bool, int16, int32, nullable, optional, since, string, uuid } from "../codec/Field.js"
import { failed, type Outcome, succeeded } from "../admin/Administration.js"
import { logged } from "../requests/logged.js"
import { acknowledgedTopics } from "../shares/core/settlements.js"
import { ShareSession, sessionEpochs, sessionOf } from "../shares/ShareSession.js"
import { Shares } from "../shares/Shares.js"
import { acknowledgeAll, currentLeader, nodeEndpoints, responsesOf, sessionTooLarge } from "../shares/shareAnswers.js"

const table = new ApiTable({
  key: 79,
  name: "ShareAcknowledge",
  versions: [1, 2],
  flexibleSince: 0,
  request: {
    groupId: optional(nullable(string), null),
    memberId: nullable(string),
    shareSessionEpoch: int32,
    isRenewAck: since(2, bool),
    topics: acknowledgedTopics
  },
  response: {
    throttleTimeMs: optional(int32),
    errorCode: int16,
    errorMessage: nullable(string),
    acquisitionLockTimeoutMs: since(2, optional(int32)),
    responses: array({
      topicId: uuid,
      partitions: array({ partitionIndex: int32, errorCode: int16, errorMessage: nullable(string), currentLeader })
    }),
    nodeEndpoints
  }
})

const notOpening = failed(ErrorCode.invalidShareSessionEpoch, "only ShareFetch opens a session")

export const shareAcknowledge = apiWith(table, Shares, (request, call, shares) => {
  const refuse = (outcome: Outcome) => ({ ...logged(call, table, outcome), responses: [] })
  const session = request.shareSessionEpoch === sessionEpochs.open ? notOpening : sessionOf(shares, request, call)
  if (!(session instanceof ShareSession)) return refuse(session)
  if (!session.chargePlaces()) return refuse(sessionTooLarge)
  const settings = shares.settings(call.client.principal.tenant, session.groupId)
  return Effect.gen(function* () {
    const storing = yield* acknowledgeAll(session, request, settings, call, table)
    if (request.shareSessionEpoch === sessionEpochs.close) yield* session.closeAndWait()
    return { ...succeeded, acquisitionLockTimeoutMs: settings.lockMs, responses: yield* responsesOf(call, table, yield* storing) }
  })
})
