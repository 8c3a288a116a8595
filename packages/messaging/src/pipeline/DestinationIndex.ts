/**
 * What one tenant has attached to topics, MQTT filters and exchanges, as of one image, indexed by where a message goes. Schema bindings and
 * sealed destinations are found this way.
 */
import { type Image, topicOf } from "@effectmq/metadata/core/image/Image"
import { Cache } from "@effectmq/runtime/caches/Cache"
import { sharedExchange } from "@effectmq/schemas/RoutingKey"
import { KeyFilterTree } from "../topics/core/KeyFilterTree.js"
import type { MessageSource, MessageView } from "../Interceptor.js"

export interface Destination {
  readonly target: "topic" | "filter" | "exchange"
  readonly name: string
}

const none: ReadonlyArray<never> = []
const keptTopicLengthMax = 256

export class DestinationIndex<A> {
  private readonly byTopic = new Map<string, A>()
  private readonly byExchange = new Map<string, A>()
  /** Filters that are destinations, and the filters of topics that are. */
  private readonly filters = new KeyFilterTree<ReadonlyArray<A>>()
  private readonly byMqttTopic = new Cache<string, ReadonlyArray<A>>({ bytesMax: 4 * 1024 * 1024 })

  constructor(
    image: Image,
    tenant: string,
    entries: Iterable<A>,
    private readonly destinationOf: (entry: A) => Destination
  ) {
    for (const entry of entries) {
      const { name, target } = destinationOf(entry)
      if (target === "exchange") this.byExchange.set(name, entry)
      if (target === "topic") this.byTopic.set(name, entry)
      const filter = target === "filter" ? name : target === "topic" ? topicOf(image, tenant, name)?.mqttFilter : undefined
      if (filter !== undefined) this.filters.set(filter, [...(this.filters.get(filter) ?? none), entry])
    }
  }

  hasTopic(name: string): boolean {
    return this.byTopic.has(name)
  }

  ofMqttTopic(topic: string): ReadonlyArray<A> {
    if (this.filters.size === 0) return none
    let found = this.byMqttTopic.get(topic)
    if (found === undefined) {
      const matched: Array<A> = []
      this.filters.match(topic, (entries) => matched.push(...entries))
      found = matched
      if (topic.length <= keptTopicLengthMax) this.byMqttTopic.set(topic, found, topic.length + 8 * found.length)
    }
    return found
  }

  /** Which entries hold for each message of a batch; undefined where none can. */
  ofBatch(image: Image, source: MessageSource): ((message: MessageView) => ReadonlyArray<A>) | undefined {
    const { destination, protocol, tenant } = source
    if (protocol === "amqp") return (message) => this.ofAmqp(message)
    if (protocol === "mqtt") {
      const found = this.ofMqttTopic(destination)
      return found.length === 0 ? undefined : () => found
    }
    const entry = this.byTopic.get(destination)
    const own = entry === undefined ? none : [entry]
    if (this.filters.size === 0 || topicOf(image, tenant, destination)?.mqttFilter === undefined) {
      return entry === undefined ? undefined : () => own
    }
    // A record reaches subscribers, but no other stored topic.
    return (message) => [...own, ...this.ofMqttTopic(message.topic).filter((one) => this.destinationOf(one).target === "filter")]
  }

  /** A routing key also leads to the topics that keep some of its dots. */
  private ofKey(plainTopic: string): ReadonlyArray<A> {
    const dotted = this.filters.dottedFiltersOf(plainTopic).flatMap((filter) => this.filters.get(filter) ?? none)
    return [...this.ofMqttTopic(plainTopic), ...dotted]
  }

  private ofAmqp(message: MessageView): ReadonlyArray<A> {
    const { exchanges = [], skipsSubscribers = false, topics = [] } = message.reach() ?? {}
    const found = new Set([
      ...exchanges.flatMap((name) => this.byExchange.get(name) ?? []),
      ...topics.flatMap((name) => this.byTopic.get(name) ?? []),
      ...(!skipsSubscribers && exchanges.includes(sharedExchange) ? this.ofKey(message.topic) : [])
    ])
    return [...found]
  }
}
