/**
 * What an operator sees of consumer groups, and does with them. Any node can answer for any group.
 */
import { namesOf, type PageWanted } from "@effectmq/admin/http/NamePages"
import { endsOnly } from "../consumers/ConsumerPorts.js"
import { placeOf } from "@effectmq/schemas/rpc/ConsumerRpcs"
import type { ResetGroupBody } from "@effectmq/schemas/admin/Groups"
import { offsetAfterReset } from "@effectmq/schemas/admin/offsetReset"
import type { RocketMqGroupView } from "@effectmq/schemas/admin/RocketMq"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import * as Effect from "effect/Effect"
import type { Broker } from "../broker/Broker.js"

const concurrency = 16

/** `lag` is null for a queue that cannot be read now. */
export const viewOf = ({ consumers, rules }: Broker, tenant: string, group: string) =>
  Effect.gen(function* () {
    const { cursors, members } = yield* consumers.Describe({ tenant, group })
    const queues = yield* Effect.forEach(
      cursors,
      ({ offset, partition, pending, topic, topicId }) =>
        Effect.match(Effect.timeout(consumers.Read({ tenant, topic, topicId, partition, ...endsOnly }), 1000), {
          onFailure: () => ({ topic, partition, offset, lag: null }),
          onSuccess: ({ endOffset, startOffset }) => ({
            topic,
            partition,
            offset,
            lag: pending + Math.max(0, endOffset - Math.max(offset, startOffset))
          })
        }),
      { concurrency }
    )
    queues.sort((one, other) => one.topic.localeCompare(other.topic) || one.partition - other.partition)
    const { deliveryCountMax, isOrdered } = rules.policyOf(tenant, group)
    const lag = queues.reduce((sum, queue) => sum + (queue.lag ?? 0), 0)
    const view: RocketMqGroupView = { tenant, group, ordered: isOrdered, retriesMax: deliveryCountMax - 1, lag, members, queues }
    return view
  })

/** Of the groups that this node coordinates, in all tenants. */
export const localViews = (broker: Broker): Effect.Effect<ReadonlyArray<RocketMqGroupView>> =>
  Effect.suspend(() => {
    const homes = broker.consumers.homes()
    const views = homes.flatMap((home) => Array.from(home.coordinator.groups(), (group) => viewOf(broker, home.tenant, group)))
    return Effect.map(Effect.partition(views, Effect.sandbox, { concurrency }), ([readable]) => readable)
  })

/** A page of the same, by name. `topic`: only groups with offsets in that stored topic. Lag is read for the page alone. */
export const localPage = (broker: Broker, tenant: string, wanted: PageWanted & { readonly topic?: string | undefined }) =>
  Effect.gen(function* () {
    const homes = broker.consumers.homes().filter((home) => home.tenant === tenant)
    const { topic } = wanted
    const matching = homes.flatMap(({ coordinator }) =>
      [...coordinator.groups()].filter((group) => topic === undefined || coordinator.hasPositionIn(group, topic))
    )
    const page = (yield* namesOf(matching, (group) => group, wanted)).toSorted()
    const [readable] = yield* Effect.partition(page, (group) => Effect.sandbox(viewOf(broker, tenant, group)), { concurrency })
    return readable
  })

/** How each queue's offset would move, and the cursors that move them. */
export const planReset = (
  { consumers }: Broker,
  tenant: string,
  group: string,
  topics: ReadonlyArray<Topic>,
  wish: ResetGroupBody
) =>
  Effect.gen(function* () {
    const { cursors } = yield* consumers.Describe({ tenant, group })
    const offsetsByQueue = new Map(cursors.map(({ offset, partition, topicId }) => [`${partition} ${topicId}`, offset]))
    const queues = topics.flatMap((topic) =>
      Array.from(new Set(wish.only?.partitions ?? Array(topic.partitions).keys()), (partition) => {
        const place = placeOf(topic, partition)
        return { place, offset: offsetsByQueue.get(`${partition} ${place.topicId}`) ?? null }
      })
    )
    const locate = ({ offset, place }: (typeof queues)[number]) =>
      Effect.gen(function* () {
        const { endOffset, startOffset } = yield* consumers.Read({ ...place, ...endsOnly })
        const position = { offset, startOffset, endOffset }
        const { timeMs } = wish
        const newOffset =
          timeMs === undefined ? offsetAfterReset(wish, position) : yield* consumers.OffsetAt({ ...place, timeMs })
        const change = { topic: place.topic, partition: place.partition, newOffset, ...position }
        return { change, cursor: { ...place, offset: newOffset } }
      })
    const moved = queues.filter(({ offset }) => wish.shift === undefined || offset !== null)
    const steps = yield* Effect.forEach(moved, locate, { concurrency })
    return { changes: steps.map(({ change }) => change), cursors: steps.map(({ cursor }) => cursor) }
  })
