/**
 * What ShareFetch and ShareAcknowledge have in common: the acknowledgements, and answers by topic.
 */
import * as Effect from "effect/Effect"
import type { Call } from "../requests/Api.js"
import type { ApiTable } from "../codec/ApiTable.js"
import { ErrorCode } from "../codec/ErrorCode.js"
import { array, int32, nullable, optional, string, struct } from "../codec/Field.js"
import { failed, type Outcome } from "../admin/Administration.js"
import { elementsAtOnceMax, encodeInSteps } from "../requests/encodeInSteps.js"
import type { ShareSettings } from "../groups/groupConfigs.js"
import { elementsSetting } from "../limits.js"
import { logged } from "../requests/logged.js"
import { forEachInTurns, runInTurns, visitInTurns } from "../requests/turns.js"
import type { AcknowledgementBatch } from "./core/settlements.js"
import type { SharePlace, ShareSession } from "./ShareSession.js"

/** Never told: a client asks for metadata. */
export const currentLeader = optional(struct({ leaderId: int32, leaderEpoch: int32 }), { leaderId: -1, leaderEpoch: -1 })
export const nodeEndpoints = optional(array({ nodeId: int32, host: string, port: int32, rack: nullable(string) }))

export const sessionTooLarge = failed(
  ErrorCode.shareSessionLimitReached,
  `the session has no room for more partitions: see ${elementsSetting} and limits.memoryBytesMax`
)

export interface Acknowledging {
  readonly isRenewAck: boolean
  readonly topics: ReadonlyArray<{
    readonly topicId: string
    readonly partitions: ReadonlyArray<{
      readonly partitionIndex: number
      readonly acknowledgementBatches: ReadonlyArray<AcknowledgementBatch>
    }>
  }>
}

export const hasAcknowledgements = ({ topics }: Acknowledging): boolean =>
  topics.some(({ partitions }) => partitions.some((one) => one.acknowledgementBatches.length > 0))

/** Work units of listing a partition. */
const listUnits = 2

function* acknowledgedPlaces({ topics }: Acknowledging) {
  const places: Array<SharePlace & { readonly acknowledgementBatches: ReadonlyArray<AcknowledgementBatch> }> = []
  for (const { partitions, topicId } of topics) {
    for (const { acknowledgementBatches, partitionIndex } of partitions) {
      if (acknowledgementBatches.length > 0) places.push({ topicId, partitionIndex, acknowledgementBatches })
      yield listUnits
    }
  }
  return places
}

/** Applies them now. The inner Effect waits until all are stored. */
export const acknowledgeAll = (
  session: ShareSession,
  request: Acknowledging,
  settings: ShareSettings,
  call: Call,
  api: { readonly name: string }
): Effect.Effect<Effect.Effect<ReadonlyArray<SharePlace & Outcome>>> =>
  Effect.flatMap(runInTurns(call, acknowledgedPlaces(request)), (places) =>
    forEachInTurns(call, places, (place) =>
      Effect.map(
        session.acknowledge(place, request.isRenewAck, settings, call),
        Effect.map((outcome) => ({ topicId: place.topicId, partitionIndex: place.partitionIndex, ...logged(call, api, outcome) }))
      )
    )
  ).pipe(Effect.map((storing) => forEachInTurns(call, storing, (stored) => stored)))

/** The field `responses`. A long one is encoded in steps. */
export const responsesOf = <A extends SharePlace>(
  call: Call,
  table: Pick<ApiTable, "flexibleSince" | "response">,
  answers: ReadonlyArray<A>
): Effect.Effect<ReadonlyArray<{ topicId: string; partitions: Array<A> }>> => {
  const byTopic = new Map<string, { topicId: string; partitions: Array<A> }>()
  const grouping = visitInTurns(call, answers, (answer) => {
    const topic = byTopic.get(answer.topicId) ?? { topicId: answer.topicId, partitions: [] }
    byTopic.set(answer.topicId, topic)
    topic.partitions.push(answer)
    return listUnits
  })
  return Effect.flatMap(grouping, () => {
    const topics = [...byTopic.values()]
    return answers.length <= elementsAtOnceMax ? Effect.succeed(topics) : encodeInSteps(call, table, ["responses"], topics)
  })
}
