/**
 * What the admin requests read of a topic's queues.
 */
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import { nextTurnOf } from "@effectmq/runtime/scheduler/turns"
import { visitRecords } from "@effectmq/topics/LogRecord"
import * as Effect from "effect/Effect"
import { placeOf } from "@effectmq/schemas/rpc/ConsumerRpcs"
import type { Broker } from "../../broker/Broker.js"

/** How many queues one request reads at a time. */
export const queuesAtOnce = { concurrency: 4 } as const

export const placesOf = (topic: Topic) => Array.from({ length: topic.partitions }, (_, partition) => placeOf(topic, partition))

export type Place = ReturnType<typeof placeOf>

/** The store time of the first record from that offset on; 0 if there is none. */
export const storeTimeAt = ({ consumers }: Broker, place: Place, from: number) =>
  from < 0
    ? Effect.succeed(0)
    : Effect.map(
        Effect.andThen(nextTurnOf("rocketmq.admin-queues"), consumers.Read({ ...place, from, bytesMax: 1, waitMs: 0 })),
        ({ batches }) => {
          let timeMs = 0
          visitRecords(batches, from, ({ timestampMs }) => {
            timeMs = timestampMs
            return false
          })
          return timeMs
        }
      )

/** Filters a long list in several turns of the event loop. */
export const filterInTurns = <A>(items: ReadonlyArray<A>, isWanted: (item: A) => boolean): Effect.Effect<ReadonlyArray<A>> =>
  Effect.gen(function* () {
    const wanted: Array<A> = []
    for (const [at, item] of items.entries()) {
      if (at % 1000 === 999) yield* nextTurnOf("rocketmq.admin-queues")
      if (isWanted(item)) wanted.push(item)
    }
    return wanted
  })
