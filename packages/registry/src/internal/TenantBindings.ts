/**
 * The bindings of one tenant as they are at one moment, indexed by where a message goes.
 */
import { FilterTree } from "@effectmq/messaging/core/FilterTree"
import type { MessageSource, MessageView } from "@effectmq/messaging/Interceptor"
import { type Image, topicOf } from "@effectmq/metadata/core/Image"
import * as Definitions from "@effectmq/metadata/Definitions"
import type { SchemaCheckCount } from "@effectmq/schemas/admin/Registry"
import { type SchemaBinding, schemaBindings } from "@effectmq/schemas/metadata/Registry"
import { sharedExchange } from "@effectmq/schemas/RoutingKey"
import type { SubjectCodec } from "../SchemaCodecs.js"

export interface Bound {
  readonly binding: SchemaBinding
  valid: number
  invalid: number
  lastError: SchemaCheckCount["lastError"]
  /** With the definitions that it was made from. */
  codec: SubjectCodec | undefined
  codecOf: Image["definitions"] | undefined
}

const none: ReadonlyArray<Bound> = []
const topicsKeptMax = 10_000
const keptTopicLengthMax = 256

export class TenantBindings {
  /** By `bindingName`. */
  readonly all = new Map<string, Bound & { readonly revision: number }>()
  private readonly byTopic = new Map<string, Bound>()
  private readonly byExchange = new Map<string, Bound>()
  /** Filters that are bound, and the filters of bound topics. */
  private readonly filters = new FilterTree<Array<Bound>>()
  private readonly byMqttTopic = new Map<string, ReadonlyArray<Bound>>()

  /** A binding that is unchanged since `before` keeps its counts. */
  constructor(image: Image, tenant: string, before: TenantBindings | undefined) {
    for (const { name, revision, value: binding } of Definitions.list(image, schemaBindings, tenant)) {
      const known = before?.all.get(name)
      const fresh = { binding, revision, valid: 0, invalid: 0, lastError: undefined, codec: undefined, codecOf: undefined }
      const bound = known?.revision === revision ? known : fresh
      this.all.set(name, bound)
      if (binding.target === "exchange") this.byExchange.set(binding.name, bound)
      if (binding.target === "topic") this.byTopic.set(binding.name, bound)
      const ofTopic = binding.target === "topic" ? topicOf(image, tenant, binding.name)?.mqttFilter : undefined
      const filter = binding.target === "filter" ? binding.name : ofTopic
      if (filter !== undefined) this.filters.set(filter, [...(this.filters.get(filter) ?? []), bound])
    }
  }

  hasTopic(name: string): boolean {
    return this.byTopic.has(name)
  }

  ofMqttTopic(topic: string): ReadonlyArray<Bound> {
    if (this.filters.size === 0) return none
    let found = this.byMqttTopic.get(topic)
    if (found === undefined) {
      const matched: Array<Bound> = []
      this.filters.match(topic, (bounds) => matched.push(...bounds))
      found = matched
      if (this.byMqttTopic.size >= topicsKeptMax) this.byMqttTopic.clear()
      if (topic.length <= keptTopicLengthMax) this.byMqttTopic.set(topic, found)
    }
    return found
  }

  /** Which bindings hold for each message of a batch; undefined where none can. */
  ofBatch(image: Image, source: MessageSource): ((message: MessageView) => ReadonlyArray<Bound>) | undefined {
    const { destination, protocol, tenant } = source
    if (protocol === "amqp") return (message) => this.ofAmqp(message)
    if (protocol === "mqtt") {
      const found = this.ofMqttTopic(destination)
      return found.length === 0 ? undefined : () => found
    }
    const bound = this.byTopic.get(destination)
    const own = bound === undefined ? none : [bound]
    if (this.filters.size === 0 || topicOf(image, tenant, destination)?.mqttFilter === undefined) return bound && (() => own)
    // A record reaches subscribers, but no other stored topic.
    return (message) => [...own, ...this.ofMqttTopic(message.topic).filter(({ binding }) => binding.target === "filter")]
  }

  private ofAmqp(message: MessageView): ReadonlyArray<Bound> {
    const { exchanges = [], topics = [] } = message.reach() ?? {}
    const found = new Set([
      ...exchanges.flatMap((name) => this.byExchange.get(name) ?? []),
      ...topics.flatMap((name) => this.byTopic.get(name) ?? []),
      ...(exchanges.includes(sharedExchange) ? this.ofMqttTopic(message.topic) : [])
    ])
    return [...found]
  }
}
