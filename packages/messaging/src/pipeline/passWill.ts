/**
 * A will through the pipeline, on its client's node or on the one that stands in for it.
 */
import type { PublishRules } from "../topics/core/PublishRules.js"
import type { Message } from "../messages/Message.js"
import type { Pipeline } from "./Pipeline.js"
import type { PublishTrace } from "./MessageTrace.js"
import { TopicDraft } from "./TopicDraft.js"

export interface WillOwner {
  readonly tenant: string
  readonly user: string | undefined
  readonly rules: PublishRules
  /** Asked for a topic that an interceptor has chosen. */
  mayPublish(topic: string, retain: boolean): boolean
}

/** What a PUBLISH packet can hold. */
const sizeBytesMax = 256 * 1024 * 1024 - 1

const viewOf = (message: Message, { mayPublish, rules, tenant, user }: WillOwner) => {
  const { publisher: clientId, retain, topic: destination } = message
  const judge = (topic: string) => rules.judge(topic, { clientId, user, permissions: { publish: mayPublish } }, retain)
  const source = { tenant, protocol: "mqtt", cause: "will", destination, clientId, user } as const
  return { source, draft: new TopicDraft(message, { judge, sizeBytesMax }) }
}

/** See `Pipeline.decide`. */
export const decideWill = (pipeline: Pipeline, message: Message, owner: WillOwner): Pipeline | Promise<Pipeline> => {
  const { draft, source } = viewOf(message, owner)
  return pipeline.decide(source, [draft])
}

/** undefined: it is refused or diverted. */
export const passWill = (
  pipeline: Pipeline | undefined,
  message: Message,
  owner: WillOwner
): { readonly message: Message; readonly trace?: PublishTrace | undefined } | undefined => {
  if (pipeline?.isActive !== true) return { message }
  const { draft, source } = viewOf(message, owner)
  const { refusal, trace } = pipeline.pass(source, draft)
  // Nobody waits for a will. The pipeline logs a failure.
  refusal?.divert?.().catch(() => undefined)
  return refusal === undefined ? { message: draft.result(), trace } : undefined
}
