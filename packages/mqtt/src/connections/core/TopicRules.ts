/**
 * What the broker makes of topics and filters before routing, with MQTT's reason codes. Publishes follow the `PublishRules` of all protocols.
 */
import { type Publisher, PublishRules, type PublishVerdict } from "@effectmq/messaging/topics/core/PublishRules"
import { filterError, hasWildcard, parseFilter, type TopicLimits } from "@effectmq/messaging/topics/core/TopicFilter"
import { ReasonCode } from "../../codec/ReasonCode.js"
import { TopicRewrite } from "@effectmq/messaging/topics/core/TopicRewrite"
import type { MqttOptions } from "../../MqttOptions.js"
import type { SubscribeTarget } from "../../sessions/core/SubscribeTarget.js"

/** What a publish to a topic comes to. */
export interface TopicVerdict extends Pick<PublishVerdict, "topic" | "dueMs"> {
  /** 0, or the reason why it is refused. */
  readonly reasonCode: number
}

const codeByRefusal = { invalid: ReasonCode.topicNameInvalid, denied: ReasonCode.notAuthorized }

export class TopicRules {
  private readonly limits: TopicLimits
  readonly publishRules: PublishRules
  private readonly subscribeRewrite: TopicRewrite

  constructor(private readonly options: MqttOptions) {
    this.limits = { lengthMax: options.topicLengthMax, levelsMax: options.topicLevelsMax }
    this.publishRules = new PublishRules(options)
    this.subscribeRewrite = new TopicRewrite(options.rewrite, "subscribe")
  }

  /** Judges the topic of a publish, or of a will. */
  publish(
    named: string,
    clientId: string,
    user: string | undefined,
    permissions?: Publisher["permissions"],
    retain = false
  ): TopicVerdict {
    const { dueMs, refusal, topic } = this.publishRules.judge(named, { clientId, user, permissions }, retain)
    return { reasonCode: refusal === undefined ? ReasonCode.success : codeByRefusal[refusal], topic, dueMs }
  }

  /** Takes a filter apart; a number is the reason why it is refused. `told`: what CONNACK said is available. */
  subscribe(
    text: string,
    clientId: string,
    user: string | undefined,
    told: Pick<MqttOptions, "sharedSubscriptionAvailable" | "wildcardSubscriptionAvailable">
  ): SubscribeTarget | number {
    const parsed = parseFilter(text, this.limits)
    if (typeof parsed === "string") return ReasonCode.topicFilterInvalid
    if (parsed.kind === "shared" && !told.sharedSubscriptionAvailable) return ReasonCode.sharedSubscriptionsNotSupported
    if (parsed.kind === "exclusive" && !this.options.exclusiveEnabled) return ReasonCode.topicFilterInvalid
    const filter = this.subscribeRewrite.apply(parsed.filter, clientId, user)
    if (filter === undefined || (filter !== parsed.filter && filterError(filter, this.limits) !== undefined)) {
      return ReasonCode.topicFilterInvalid
    }
    if (!told.wildcardSubscriptionAvailable && hasWildcard(filter)) return ReasonCode.wildcardSubscriptionsNotSupported
    return { text, filter, group: parsed.kind === "shared" ? parsed.group : undefined }
  }
}
