/**
 * Frees the shards of queues that were deleted while their shard group was down.
 *
 * A group cannot tell by itself: a queue that is missing from restored metadata looks the same. So the home records such a deletion.
 */
import { inTurns } from "@effectmq/runtime/scheduler/FairQueue"
import { Controller, type ControllerService } from "@effectmq/metadata/Controller"
import { type Image, nameKey, topicOf } from "@effectmq/metadata/core/image/Image"
import { queueGroupOf, streamTopicOf } from "@effectmq/metadata/core/placement/withStreams"
import * as Definitions from "@effectmq/metadata/Definitions"
import type { MetadataService } from "@effectmq/metadata/Metadata"
import { amqpLeftovers } from "@effectmq/schemas/metadata/AmqpLeftovers"
import { streamOfTopic } from "@effectmq/schemas/metadata/Topic"
import type { QueuePlacement } from "@effectmq/schemas/rpc/QueueLink"
import * as Effect from "effect/Effect"
import * as FiberSet from "effect/FiberSet"
import type { QueuesService } from "../Queues.js"
import { deleteTopicOfStream } from "../queue/StreamTopics.js"

const change = (controller: ControllerService, tenant: string, step: Definitions.Step) =>
  Effect.provideService(Definitions.change(tenant, [step]), Controller, controller)

const warnOf = (tenant: string, queue: string) => (error: { readonly message: string }) =>
  Effect.annotateLogs(Effect.logWarning("a deleted queue keeps its space"), { tenant, queue, error: error.message })

export const recordLeftover = (controller: ControllerService, tenant: string, queue: string, { group, id }: QueuePlacement) =>
  change(controller, tenant, Definitions.put(amqpLeftovers, id, { group, queue })).pipe(
    Effect.asVoid,
    Effect.catchTag("UnknownTenant", () => Effect.void),
    Effect.catch(warnOf(tenant, queue))
  )

/** A stream's data are its topic, which every group knows how to remove. A topic that was there before the stream stays. */
export const deleteStreamTopic = (metadata: MetadataService, controller: ControllerService, tenant: string, queue: string) =>
  Effect.gen(function* () {
    const topic = topicOf(metadata.image(), tenant, streamTopicOf(queue))
    if (topic === undefined || streamOfTopic(topic) !== queue) return
    // A stream that was declared again meanwhile uses the topic.
    if (metadata.image().amqpByKey.has(nameKey(tenant, `queue/${queue}`))) return
    yield* deleteTopicOfStream(controller, topic)
  }).pipe(Effect.catch(warnOf(tenant, queue)))

/** Also true of a queue that has no group at the moment: shards go by the name, and must not go in doubt. */
const mayHaveQueue = (image: Image, group: number, tenant: string, queue: string): boolean => {
  const stored = image.amqpByKey.get(nameKey(tenant, `queue/${queue}`))
  return stored?.kind === "queue" && (queueGroupOf(image, tenant, stored.placement) ?? group) === group
}

/** While the scope lasts. What a newer queue of the name has set aside goes with that queue. */
export const removeLeftovers = (group: number, metadata: MetadataService, controller: ControllerService, queues: QueuesService) =>
  Effect.gen(function* () {
    const run = yield* FiberSet.makeRuntime<never>()
    const oneAtATime = inTurns(1)
    const remove = (tenant: string, id: string, queue: string) =>
      Effect.gen(function* () {
        if (!mayHaveQueue(yield* metadata.sync, group, tenant, queue)) yield* queues.discard?.(tenant, queue) ?? Effect.void
        yield* change(controller, tenant, Definitions.remove(amqpLeftovers, id))
        yield* Effect.annotateLogs(Effect.logInfo("cleaned up after a queue that was deleted during an outage"), {
          tenant,
          queue
        })
      }).pipe(Effect.catch(warnOf(tenant, queue)))
    // The records of a retired group fall to the one in which its queues begin again.
    const stop = Definitions.follow(metadata, amqpLeftovers, (changes, image) => {
      for (const { after, name, tenant } of changes)
        if (after !== undefined && queueGroupOf(image, tenant, after.value) === group)
          run(oneAtATime(Effect.andThen(Effect.yieldNow, remove(tenant, name, after.value.queue))))
    })
    yield* Effect.addFinalizer(() => Effect.sync(stop))
  })
