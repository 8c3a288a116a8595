/**
 * What a publish to a topic comes to, whatever protocol brought it. In this order: the limits of a name, rewriting, `$delayed`, the topics
 * that are the broker's own, and the publisher's right to the topic that results. Each protocol turns a refusal into its own code.
 */
import { isBridgeState, type TopicLimits, topicNameError } from "./TopicFilter.js"
import { type RewriteRule, TopicRewrite } from "./TopicRewrite.js"

/** What is left out has no limit but that of the wire. */
export interface PublishRuleOptions {
  readonly rewrite?: ReadonlyArray<RewriteRule>
  readonly topicLengthMax?: number
  readonly topicLevelsMax?: number
  /** Whether `$delayed/<seconds>/<topic>` delays; false where left out. */
  readonly delayedEnabled?: boolean
  readonly delayedSecondsMax?: number
}

/** Who publishes. */
export interface Publisher {
  readonly clientId?: string
  readonly user?: string | undefined
  /** Left out where they have been checked. */
  readonly permissions?: { publish(topic: string, retain: boolean): boolean; deniesAsKey?(topic: string): boolean } | undefined
}

export interface PublishVerdict {
  readonly refusal: "invalid" | "denied" | undefined
  /** Where it is published. */
  readonly topic: string
  /** Wall-clock ms at which a publish of `nowMs` is published, undefined where that is too far away; absent: at once. */
  readonly dueMs: ((nowMs: number) => number | undefined) | undefined
}

/** Seconds since 1970 above which a delay is a point in time. */
const absoluteSecondsMin = 1_000_000_000
const wireLengthMax = 65_535
const nobody: Publisher = {}

export class PublishRules {
  private readonly limits: TopicLimits
  private readonly rewrite: TopicRewrite

  constructor(private readonly options: PublishRuleOptions = {}) {
    this.limits = { lengthMax: options.topicLengthMax ?? wireLengthMax, levelsMax: options.topicLevelsMax ?? wireLengthMax }
    this.rewrite = new TopicRewrite(options.rewrite ?? [], "publish")
  }

  /** Those for the records of bound topics: only rules that ask for it rewrite them, and none is delayed. */
  static ofRecords({ rewrite = [] }: PublishRuleOptions): PublishRules {
    return new PublishRules({ rewrite: rewrite.filter(({ records }) => records === true) })
  }

  judge(topic: string, { clientId = "", permissions, user }: Publisher = nobody, retain = false): PublishVerdict {
    const verdict = this.resolve(topic, clientId, user)
    if (verdict.refusal !== undefined || permissions === undefined) return verdict
    if (permissions.publish(verdict.topic, retain) && permissions.deniesAsKey?.(verdict.topic) !== true) return verdict
    return { ...verdict, refusal: "denied" }
  }

  /** What stands behind `$delayed/<seconds>/` is rewritten like any topic; a rule may also make a topic a delayed one. */
  private resolve(topic: string, clientId: string, user: string | undefined): PublishVerdict {
    if (topicNameError(topic, this.limits) !== undefined) return invalid(topic)
    if (this.isDelayed(topic)) return this.delayed(topic, (inner) => this.rewrite.apply(inner, clientId, user))
    const target = this.rewrite.apply(topic, clientId, user)
    if (target === undefined || (target !== topic && topicNameError(target, this.limits) !== undefined)) return invalid(topic)
    return this.isDelayed(target) ? this.delayed(target, (inner) => inner) : this.plain(target)
  }

  private isDelayed(topic: string): boolean {
    return this.options.delayedEnabled === true && topic.startsWith("$delayed/")
  }

  /** Where it is published at last. */
  private plain(topic: string): PublishVerdict {
    if (topic.charCodeAt(0) === 0x24) {
      // The broker alone says what stands under $SYS, but for bridges: each tells there whether it is connected.
      if ((topic.startsWith("$SYS/") && !isBridgeState(topic)) || topic === "$SYS")
        return { refusal: "denied", topic, dueMs: undefined }
      // No filter could match it.
      if (/^\$(share|queue|exclusive)\//.test(topic) || this.isDelayed(topic)) return invalid(topic)
    }
    return { refusal: undefined, topic, dueMs: undefined }
  }

  /** `$delayed/<seconds>/<topic>`; seconds of a billion and more are a time since 1970. */
  private delayed(text: string, rewritten: (topic: string) => string | undefined): PublishVerdict {
    const parts = /^\$delayed\/(\d{1,12})\/(.+)$/s.exec(text)
    const target = parts === null ? undefined : rewritten(parts[2] as string)
    if (parts === null || target === undefined || topicNameError(target, this.limits) !== undefined) return invalid(text)
    const inner = this.plain(target)
    if (inner.refusal !== undefined) return { ...inner, topic: text }
    const seconds = Number(parts[1])
    const longestMs = (this.options.delayedSecondsMax ?? Number.POSITIVE_INFINITY) * 1000
    if (seconds >= absoluteSecondsMin) {
      return { ...inner, dueMs: (nowMs) => (seconds * 1000 - nowMs > longestMs ? undefined : seconds * 1000) }
    }
    return seconds * 1000 > longestMs ? invalid(text) : { ...inner, dueMs: (nowMs) => nowMs + seconds * 1000 }
  }
}

const invalid = (topic: string): PublishVerdict => ({ refusal: "invalid", topic, dueMs: undefined })
