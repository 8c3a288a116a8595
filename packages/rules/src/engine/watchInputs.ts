/**
 * A job must not look healthy while it gets no messages. So its status names a topic that it reads and that is gone, and a connector's own
 * topic is created again at once.
 */
import { type Image, topicOf } from "@effectmq/metadata/core/image/Image"
import type { MetadataService } from "@effectmq/metadata/Metadata"
import { ownTopicOf } from "@effectmq/schemas/metadata/Connector"
import * as Effect from "effect/Effect"
import { attempt, outageOf } from "../Connector.js"
import type { Work, WorkList } from "./serveGroup.js"

export const inputProblemOf = (image: Image, { buffer, job, topics }: Work): string | undefined => {
  const missing = topics.find((name) => topicOf(image, job.tenant, name) === undefined)
  if (missing !== undefined) return `the topic ${missing} does not exist`
  if (buffer?.filter === undefined || topicOf(image, job.tenant, ownTopicOf(job.name))?.mqttFilter === buffer.filter)
    return undefined
  return `the topic ${ownTopicOf(job.name)} no longer stores the messages of ${buffer.filter}: replace the connector to bind it again`
}

/** Returns the function that stops it. Every node does this, so that no node has to be available. */
export const recreateBuffers = (metadata: MetadataService, works: WorkList): (() => void) => {
  const underWay = new WeakSet<Work>()
  const check = (work: Work | undefined) => {
    if (work?.buffer === undefined || underWay.has(work)) return
    const { buffer, job } = work
    const name = ownTopicOf(job.name)
    const isMissing = () => !job.isStopped && topicOf(metadata.image(), job.tenant, name) === undefined
    if (!isMissing()) return
    underWay.add(work)
    const recreate = Effect.gen(function* () {
      // The node may not have heard yet that the connector was deleted too.
      yield* Effect.mapError(metadata.sync, outageOf)
      if (!isMissing()) return
      job.note(`the topic ${name} was deleted with the unsent messages, and is created again`)
      yield* attempt(() => job.host.createTopic(job.tenant, name, job.name, buffer.filter))
    })
    const retried = job.retried(() => recreate)
    job.host.run(
      Effect.ensuring(
        retried,
        Effect.sync(() => underWay.delete(work))
      )
    )
  }
  const checkAll = () => works.byKey.values().forEach(check)
  checkAll()
  const stops = [
    works.onChange((key) => check(works.byKey.get(key))),
    metadata.onChange(({ topics }) => (topics.removed.size > 0 ? checkAll() : undefined))
  ]
  return () => {
    for (const stop of stops) stop()
  }
}
