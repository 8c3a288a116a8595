/**
 * Follows an imagined message through the broker: bans, rights, topic rules, interceptors, subscribers, bound topics, exchanges, rules and their outputs.
 * Each decision is made by the code that makes it for real messages. Nothing is published, stored or counted.
 *
 * It goes on behind a step that stops the message, so that one sees what that step keeps it from.
 */
import type { Destination } from "@effectmq/messaging/publisher/BrokerPublisher"
import { keyPartition } from "@effectmq/topics/keyPartition"
import type { PublishRules } from "@effectmq/messaging/topics/core/PublishRules"
import { streamTopicOf } from "@effectmq/messaging/topics/core/StreamTopic"
import { matchesFilter } from "@effectmq/messaging/topics/core/TopicFilter"
import { topicHash } from "@effectmq/messaging/topics/core/topicHash"
import type { Interceptor, MessageReach, MessageSource } from "@effectmq/messaging/Interceptor"
import { headerText } from "@effectmq/messaging/messages/MessageHeaders"
import { mayReadTopic, mayWriteTopic } from "@effectmq/messaging/topics/TopicRights"
import { type Image, topicOf } from "@effectmq/metadata/core/image/Image"
import { topicsWithFilter } from "@effectmq/metadata/core/image/topicSummaries"
import type { RocketMqGroupView } from "@effectmq/schemas/admin/RocketMq"
import type {
  AmqpRouting,
  AmqpTrial,
  RouteStep,
  RouteTrial,
  Subscribers,
  TrialPublisher,
  TryRouteBody
} from "@effectmq/schemas/admin/Routing"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import { isReservedTopic } from "@effectmq/schemas/ReservedTopics"
import { keyOfTopic, sharedExchange, topicOfKey } from "@effectmq/schemas/RoutingKey"
import type { AuthorizerService, Permissions } from "@effectmq/security/Authorizer"
import type { BanEntry } from "@effectmq/security/bans/core/BanTable"
import { compacts } from "@effectmq/storage/Shard"
import { mayUseName } from "@effectmq/security/Authorizer"
import * as Effect from "effect/Effect"
import * as Result from "effect/Result"
import type { Arrival, ReaderTrial, StoredTopic } from "../Protocol.js"
import { TrialRights } from "./TrialRights.js"
import { findingsOf, type TrialAddress, type TrialMessage } from "./TrialMessage.js"

export interface ExplorerParts {
  readonly tenant: string
  readonly image: Image
  readonly authorizer: AuthorizerService
  readonly interceptors: ReadonlyArray<Interceptor>
  readonly publishRules: PublishRules
  readonly recordRules: PublishRules
  /** Left: why there is no answer. */
  subscribers(topic: string): Effect.Effect<Result.Result<Subscribers, string>>
  /** undefined: AMQP does not run. */
  amqp(trial: AmqpTrial): Effect.Effect<Result.Result<AmqpRouting, string> | undefined>
  readers(arrival: Arrival): Effect.Effect<ReadonlyArray<ReaderTrial>>
  banOf(publisher: TrialPublisher): BanEntry | undefined
  /** undefined: RocketMQ does not run. */
  readonly rocketMq: RocketMqParts | undefined
}

interface RocketMqParts {
  storedTopic(name: string): Result.Result<StoredTopic, string>
  /** Those with offsets in the topic. */
  groups(topic: string, limit: number): Effect.Effect<Result.Result<ReadonlyArray<RocketMqGroupView>, string>>
}

const stepsMax = 300
/** Publishes that are followed: the message itself, and outputs of rules. */
const publishesMax = 30
const groupsListedMax = 50
const textLengthMax = 1000

/** Where the next step is written. */
interface Place {
  readonly depth: number
  readonly isBlocked: boolean
  /** It is the message itself, not an output of a rule. */
  readonly isOriginal: boolean
}

type Step = Omit<RouteStep, "depth">
type Walk = Effect.Effect<void>

const below = (place: Place, levels = 1): Place => ({ ...place, depth: place.depth + levels })
const stops = (name: string, detail: string): Step => ({ kind: "check", name, verdict: "stops", detail })
const note = (name: string, detail: string, verdict: Step["verdict"] = "passes"): Step => ({
  kind: "note",
  name,
  verdict,
  detail
})

const banStep = ({ kind, reason, untilMs, value }: BanEntry): Step => {
  const until = untilMs === undefined ? "" : ` until ${new Date(Math.min(untilMs, 8.64e15)).toISOString()}`
  return stops(`ban of ${kind} ${value}`, `the client cannot connect${until}${reason === "" ? "" : ` (${reason})`}`)
}

export class RouteExplorer {
  private readonly steps: Array<RouteStep> = []
  private stoppedBy: RouteStep | null = null
  private receivers = 0
  private publishes = 0
  private more = false

  constructor(private readonly parts: ExplorerParts) {}

  explore(protocol: TryRouteBody["protocol"], to: Destination, message: TrialMessage): Effect.Effect<RouteTrial> {
    const start = { depth: 0, isBlocked: false, isOriginal: true }
    const ban = this.parts.banOf(message.publisher)
    const place = ban === undefined ? start : this.stop(start, banStep(ban))
    const walk =
      protocol === "rocketmq" && to.to === "topic"
        ? this.toRocketMq(place, to.topic, to.key?.toString(), message)
        : this.publish(place, to, message)
    return Effect.map(walk, () => {
      const { more, receivers, steps, stoppedBy } = this
      return { stoppedBy, receivers, steps, more }
    })
  }

  /** `count`: the receivers that it stands for. */
  private add({ depth, isBlocked }: Place, { detail, kind, name, verdict }: Step, count = 1): RouteStep {
    const texts = { name: name.slice(0, textLengthMax), detail: detail.slice(0, textLengthMax) }
    const step = { depth, kind, verdict, ...texts, ...(isBlocked && { isBlocked }) }
    if (verdict === "receives" && !isBlocked) this.receivers += count
    if (this.steps.length < stepsMax) this.steps.push(step)
    else this.more = true
    return step
  }

  /** Answers the place of all that follows. */
  private stop(place: Place, step: Step): Place {
    const added = this.add(place, step)
    if (place.isOriginal) this.stoppedBy ??= added
    return { ...place, isBlocked: true }
  }

  private rightsOf(publisher: TrialPublisher): TrialRights {
    return new TrialRights(this.parts.authorizer, this.parts.image, this.parts.tenant, publisher)
  }

  private publish(place: Place, to: Destination, message: TrialMessage): Walk {
    return Effect.suspend(() => {
      this.more ||= ++this.publishes > publishesMax
      if (this.publishes > publishesMax) return Effect.void
      if (to.to === "mqtt") return this.toMqtt(place, to.topic, to.retain === true, message)
      if (to.to === "exchange") return this.toExchange(place, to.exchange, to.routingKey, message)
      return this.toTopic(place, to.topic, to.key === undefined ? undefined : Buffer.from(to.key).toString(), message)
    })
  }

  private intercept(
    at: Place,
    from: Pick<MessageSource, "protocol" | "destination"> & Partial<MessageSource>,
    message: TrialMessage,
    address: TrialAddress
  ): Place {
    const { clientId, user } = message.publisher
    const source = { tenant: this.parts.tenant, cause: "publish", clientId: clientId ?? user ?? "client", user, ...from } as const
    const findings = findingsOf(this.parts.interceptors, source, message, address)
    // Of several checks that fail, one that refuses wins over one that diverts.
    const isRefused = findings.some(({ deadLetterTopic, verdict }) => verdict === "stops" && deadLetterTopic === undefined)
    let place = at
    for (const { deadLetterTopic, name, reason: detail, verdict } of findings) {
      const step = { kind: "check", name, verdict, detail } as const
      if (verdict !== "stops") {
        this.add(place, step)
        continue
      }
      const letter = {
        kind: "topic",
        name: deadLetterTopic ?? "",
        verdict: "receives",
        detail: "stored as a dead letter"
      } as const
      const after = this.stop(place, step)
      if (deadLetterTopic !== undefined && !isRefused) this.add(below(place), letter)
      place = after
    }
    return place
  }

  private toMqtt(at: Place, given: string, retain: boolean, message: TrialMessage): Walk {
    const rights = this.rightsOf(message.publisher)
    const { clientId, isRule, user } = message.publisher
    const who = { clientId: clientId ?? user ?? "client", user }
    const { dueMs, refusal, topic } = this.parts.publishRules.judge(given, who, retain)
    this.add(at, { kind: "mqtt-topic", name: given, verdict: "passes", detail: "" })
    let place = below(at)
    if (refusal !== undefined || (isRule === true && dueMs !== undefined)) {
      this.stop(place, stops("Topic name", refusal === "denied" ? "only the broker publishes below $SYS" : "invalid topic name"))
      return Effect.void
    }
    if (topic !== given) this.add(place, note(dueMs === undefined ? "Rewritten" : "Delayed", `published to ${topic}`))
    if (rights.permissions?.publish(topic, retain) === false) place = this.stop(place, rights.refusal(`publish to ${topic}`))
    const cause = dueMs === undefined ? "publish" : "delayed"
    place = this.intercept(place, { protocol: "mqtt", destination: topic, cause }, message, { key: topic, topic, retain })
    if (retain)
      this.add(
        place,
        note("Retained", message.payload?.length === 0 ? "deletes the retained message" : "kept for new subscribers")
      )
    return this.fanOut(place, topic, "mqtt", message, retain)
  }

  /** Behind its name, a RocketMQ topic is a stored topic with the checks of a Kafka record. */
  private toRocketMq(at: Place, given: string, key: string | undefined, message: TrialMessage): Walk {
    const { image, rocketMq, tenant } = this.parts
    const stored = rocketMq?.storedTopic(given)
    if (stored === undefined) this.stop(at, stops("RocketMQ", "this broker does not serve RocketMQ"))
    else if (Result.isFailure(stored)) this.stop(at, stops("Topic name", stored.failure))
    else if (stored.success.isCreatedOnUse && topicOf(image, tenant, stored.success.name) === undefined) {
      this.add(at, note("New topic", `there is no topic ${given}; it is created if the client has the right to`, "unknown"))
    } else return this.toTopic(at, stored.success.name, key, message, "rocketmq")
    return Effect.void
  }

  private toTopic(at: Place, name: string, key: string | undefined, message: TrialMessage, clientProtocol?: "rocketmq"): Walk {
    const { image, recordRules, tenant } = this.parts
    const topic = isReservedTopic(name) ? undefined : topicOf(image, tenant, name)
    if (topic === undefined) {
      this.stop(at, stops("Unknown topic", `there is no topic ${name}`))
      return Effect.void
    }
    const rights = this.rightsOf(message.publisher)
    const { permissions } = rights
    const mqttTopic = topic.mqttFilter && streamTopicOf(topic.mqttFilter, name, key || undefined)
    const verdict = mqttTopic === undefined ? undefined : recordRules.judge(mqttTopic)
    let place = at
    if (permissions !== undefined && !mayWriteTopic(permissions, topic))
      place = this.stop(place, rights.refusal(`write to ${name}`))
    else if (verdict?.refusal !== undefined) place = this.stop(place, stops("Key", `no client may publish to ${mqttTopic}`))
    else if (verdict !== undefined && permissions?.publish(verdict.topic, false) === false) {
      place = this.stop(place, rights.refusal(`publish to ${verdict.topic}`))
    }
    if (compacts(topic.cleanup) && key === undefined) place = this.stop(place, stops("Key", "a compacted topic needs a key"))
    place = this.intercept(place, { protocol: "kafka", clientProtocol, destination: name }, message, {
      key,
      topic: mqttTopic ?? name
    })
    const where =
      key === undefined ? "any partition" : `partition ${keyPartition(Buffer.from(key), topic.partitions)} by Java's partitioner`
    this.add(place, {
      kind: "topic",
      name,
      verdict: "receives",
      detail: `stored in ${topic.partitions === 1 ? "partition 0" : clientProtocol === undefined ? where : "the queue that the producer chooses"}`
    })
    return this.inTopic(below(place), topic, key, message, true)
  }

  /** `isRelayed`: the record did not come by the topic's MQTT filter, so subscribers get it from here. */
  private inTopic(place: Place, topic: Topic, key: string | undefined, message: TrialMessage, isRelayed: boolean): Walk {
    return Effect.gen({ self: this }, function* () {
      const { mqttFilter, name } = topic
      yield* this.addGroups(place, name)
      yield* this.read(place, "topic", name, { topic: name, key, offset: 0 }, message, (rights) => mayReadTopic(rights, topic))
      if (!isRelayed || mqttFilter === undefined) return
      const verdict = this.parts.recordRules.judge(streamTopicOf(mqttFilter, name, key || undefined))
      if (verdict.refusal !== undefined) return
      this.add(place, { kind: "mqtt-topic", name: verdict.topic, verdict: "passes", detail: `by the filter ${mqttFilter}` })
      yield* this.fanOut(below(place), verdict.topic, "kafka", message)
    })
  }

  /** `topic`: the message comes from that MQTT topic, where it has been checked. */
  private toExchange(at: Place, exchange: string, routingKey: string, message: TrialMessage, topic?: string): Walk {
    return Effect.gen({ self: this }, function* () {
      const headers = Object.fromEntries(message.headers.map(({ name, value }) => [name, headerText(value) ?? ""]))
      const trial = { exchange, routingKey, headers, payloadBytes: message.payload?.length ?? 0 }
      const answer = yield* this.parts.amqp(
        topic === undefined ? { ...trial, headersJson: message.headersJson, publisher: message.publisher } : { ...trial, topic }
      )
      if (answer === undefined)
        return void (topic === undefined && this.stop(at, stops("AMQP", "this broker does not serve AMQP")))
      if (Result.isFailure(answer)) return void this.add(at, note("AMQP", answer.failure, "unknown"))
      const { exchanges, isShared, refusal, steps, topics, unlisted } = answer.success
      if (topic !== undefined && steps.length === 0) return
      const key = `routing key ${routingKey === "" ? "empty" : routingKey}`
      this.add(at, { kind: "exchange", name: exchange, verdict: "passes", detail: key })
      let place = refusal === undefined ? below(at) : this.stop(below(at), refusal)
      const shared = this.parts.publishRules.judge(topicOfKey(routingKey))
      if (topic === undefined && exchanges.length > 0) {
        const address = { key: routingKey, topic: shared.topic, reach: { exchanges, topics } }
        place = this.intercept(place, { protocol: "amqp", destination: exchange }, message, address)
      }
      /** What comes from an MQTT topic is checked again at each exchange and stream, for that one alone. */
      const guarded = (here: Place, destination: string, reach: MessageReach): Place => {
        if (topic === undefined) return here
        const source = { protocol: "amqp", destination, isForwarded: true } as const
        return this.intercept({ ...here, isOriginal: false }, source, message, { key: routingKey, topic, reach })
      }
      const inExchange = (here: Place, name: string) =>
        guarded(here, name, { exchanges: [name], topics: [], skipsSubscribers: true })
      const placesByDepth = [inExchange(place, exchange)]
      for (const { depth, topic: streamed, ...step } of steps) {
        const parent = placesByDepth[depth] ?? below(place, depth)
        const here = streamed === undefined ? parent : guarded(parent, streamed, { exchanges: [], topics: [streamed] })
        this.add(here, step)
        const inside = below(here)
        placesByDepth[depth + 1] = step.kind === "exchange" ? inExchange(inside, step.name) : inside
        if (step.verdict !== "receives") continue
        const stored = streamed === undefined ? undefined : topicOf(this.parts.image, this.parts.tenant, streamed)
        const fields = { topic: step.name, exchange, routing_key: routingKey }
        if (stored !== undefined) yield* this.inTopic(inside, stored, routingKey, message, topic === undefined)
        else yield* this.read(inside, "queue", step.name, fields, message, (rights) => mayUseName(rights, "subscribe", step.name))
      }
      if (unlisted > 0) this.add(place, note(`${unlisted} more queues`, "", "receives"), unlisted)
      if (topic !== undefined || !isShared || shared.refusal !== undefined || routingKey.startsWith("$")) return
      this.add(place, { kind: "mqtt-topic", name: shared.topic, verdict: "passes", detail: `by ${sharedExchange}` })
      yield* this.fanOut(below(place), shared.topic, "amqp", message)
    })
  }

  /** All who get what is published to an MQTT topic. It does not go back to where it came from. */
  private fanOut(place: Place, topic: string, from: MessageSource["protocol"], message: TrialMessage, retain = false): Walk {
    return Effect.gen({ self: this }, function* () {
      const {
        clientId: clientid,
        user: username,
        address: peerhost
      } = from === "mqtt" ? message.publisher : ({} as TrialPublisher)
      this.addSubscribers(place, yield* this.parts.subscribers(topic), clientid)
      for (const stored of from === "kafka" ? [] : topicsWithFilter(this.parts.image)) {
        const { mqttFilter, name, partitions, tenant } = stored
        if (tenant !== this.parts.tenant || mqttFilter === undefined || !matchesFilter(mqttFilter, topic)) continue
        const detail = `stored in partition ${topicHash(topic) % partitions}, by the filter ${mqttFilter}`
        this.add(place, { kind: "topic", name, verdict: "receives", detail })
        yield* this.inTopic(below(place), stored, topic, message, false)
      }
      if (from !== "amqp") yield* this.toExchange(place, sharedExchange, keyOfTopic(topic), message, topic)
      const fields = { topic, clientid, username, peerhost, flags: { retain } }
      yield* this.read(place, "mqtt", topic, fields, message, (rights, filter) => rights.subscribe(filter ?? topic))
    })
  }

  /** A group names its filter in each request, so the broker does not know it here. */
  private addGroups(place: Place, topic: string): Walk {
    const { rocketMq } = this.parts
    if (rocketMq === undefined || this.steps.length >= stepsMax) return Effect.void
    return Effect.map(rocketMq.groups(topic, groupsListedMax + 1), (answer) => {
      if (Result.isFailure(answer)) return void this.add(place, note("RocketMQ groups", answer.failure, "unknown"))
      this.more ||= answer.success.length > groupsListedMax
      for (const { group: name, members } of answer.success.slice(0, groupsListedMax)) {
        const detail = `one member gets it if its filter matches; ${members.length} connected`
        this.add(place, { kind: "rocketmq-group", name, verdict: "receives", detail })
      }
    })
  }

  private addSubscribers(place: Place, answer: Result.Result<Subscribers, string>, publisher: string | undefined): void {
    if (Result.isFailure(answer)) return void this.add(place, note("MQTT subscribers", answer.failure, "unknown"))
    const { clientCount, clients, groups } = answer.success
    for (const { clientId: name, connected, noLocal, qos } of clients) {
      const step = (verdict: Step["verdict"], detail: string) => this.add(place, { kind: "client", name, verdict, detail })
      if (noLocal && name === publisher) step("skips", "its own message, and it subscribed with No Local")
      else if (connected) step("receives", `subscribed with QoS ${qos}`)
      else if (qos > 0) step("receives", "offline: queued if published with QoS 1 or 2")
      else step("skips", "offline, and subscribed with QoS 0")
    }
    const unlisted = clientCount - clients.length
    if (unlisted > 0) this.add(place, note(`${unlisted} more subscribers`, "", "receives"), unlisted)
    for (const { connected, filter, members, name } of groups) {
      const detail = `one member gets it; ${connected} of ${members} connected`
      this.add(place, { kind: "shared-subscription", name: `$share/${name}/${filter}`, verdict: "receives", detail })
    }
  }

  private read(
    place: Place,
    at: Arrival["at"],
    name: string,
    fields: Arrival["fields"],
    { headers, payload }: TrialMessage,
    mayRead: (permissions: Permissions, filter: string | undefined) => boolean
  ): Walk {
    return Effect.gen({ self: this }, function* () {
      if (this.steps.length >= stepsMax) return
      for (const { filter, outputs, user, ...step } of yield* this.parts.readers({ at, name, payload, headers, fields })) {
        const publisher = { clientId: `$${step.kind}/${step.name}`, user, isRule: true }
        const rights = this.rightsOf(publisher)
        if (rights.permissions !== undefined && !mayRead(rights.permissions, filter)) {
          const refusal = rights.refusal(`read ${filter ?? name}`)
          this.add(place, { ...step, verdict: "skips", detail: `${refusal.name}: ${refusal.detail}` })
          continue
        }
        this.add(place, step)
        for (const { content, destination, isForConnector } of outputs) {
          const sender = isForConnector === true ? { ...publisher, user: undefined } : publisher
          yield* this.publish({ ...below(place), isOriginal: false }, destination, { ...content, publisher: sender })
        }
      }
    })
  }
}
