/**
 * The `BrokerPublisher` of a node. `layer` stands below the protocols and `started` above them.
 */
import { sharedAccounts } from "@effectmq/security/TenantQuotas"
import type { TenantAccount } from "@effectmq/security/accounts/core/TenantAccount"
import { register } from "@effectmq/cluster/ShardGroups"
import { isSourceId } from "@effectmq/eventsource/deduplication/SourceId"
import { Metadata } from "@effectmq/metadata/Metadata"
import { Authorizer } from "@effectmq/security/Authorizer"
import type { ShardEngines } from "@effectmq/storage/ShardEngines"
import type { StorageError } from "@effectmq/storage/StorageError"
import { outcomeOf } from "@effectmq/storage/WriteOutcome"
import { makePartitionWriters } from "@effectmq/topics/PartitionWriters"
import * as Effect from "effect/Effect"
import * as FiberSet from "effect/FiberSet"
import * as Layer from "effect/Layer"
import {
  BrokerPublisher,
  type BrokerPublisherService,
  type Content,
  type Destination,
  type PublishDone,
  type Sender,
  settleRefusal,
  unavailable,
  writeFailed
} from "./BrokerPublisher.js"
import { payloadBytesMax } from "../limits/payloadBytesMax.js"
import { makeExchangeRoute } from "./ExchangeRoute.js"
import { PacedPublishes } from "./PacedPublishes.js"
import { TopicWriters } from "./TopicWriters.js"
import { Message } from "../messages/Message.js"
import { propertiesOfHeaders } from "../messages/MessageHeaders.js"
import { Messaging, type MessagingService } from "../Messaging.js"
import { makePipeline, type Pipeline } from "../pipeline/Pipeline.js"
import { TopicDraft } from "../pipeline/TopicDraft.js"
import { type Acknowledger, retainedLimitReached } from "../routing/Publish.js"
import type { SpaceHolder } from "../space/SpaceHolder.js"
import type { TenantSpace } from "../space/TenantSpace.js"
import { systemTime } from "@effectmq/runtime/clock/Time"
import type { TopicPartitions } from "@effectmq/topics/TopicPartitions"

type MqttDestination = Extract<Destination, { readonly to: "mqtt" }>
/** A message without an account is exempt from its tenant's quotas. */
type Queued = readonly [Sender, Destination, Content, PublishDone, account?: TenantAccount | undefined]

const empty = Buffer.alloc(0)
/** Messages routed in one turn of the event loop. */
const turnMax = 4096

/** A destination that refuses the message is final, because a retry would repeat the message for all other destinations. */
class Outcome implements Acknowledger {
  private refusal: string | undefined

  constructor(private readonly done: PublishDone) {}

  refused(_token: number, reason: string): void {
    this.refusal = reason
  }

  acknowledged(_token: number, error: StorageError | undefined): void {
    const { done, refusal } = this
    if (refusal !== undefined && (error === undefined || error === retainedLimitReached))
      done({ code: "invalid", reason: refusal })
    else done(error && writeFailed(error.message, outcomeOf(error)))
  }
}

const toSubscribers = (space: TenantSpace, pipeline: Pipeline, [sender, to, content, done, account]: Queued): void => {
  const { expirySeconds, qos = content.isDurable ? 1 : 0, retain = false, topic: destination } = to as MqttDestination
  const { clientId, tenant, user } = sender
  const { headers, payload = empty } = content
  const isDurable = qos > 0
  const judge = (topic: string) => space.rules.judge(topic, sender, retain)
  const { dueMs, refusal, topic } = judge(destination)
  if (refusal === "denied") return done({ code: refusal, reason: `not authorized to publish to ${topic}` })
  if (refusal !== undefined || dueMs !== undefined) return done({ code: "invalid", reason: `cannot publish to "${destination}"` })
  if (payload.length > payloadBytesMax) return done({ code: "invalid", reason: "the message is too large" })
  const properties = headers.length === 0 ? undefined : propertiesOfHeaders(headers, payload)
  const nowMs = space.time.nowMs()
  const expiresAtMs = expirySeconds === undefined ? 0 : nowMs + expirySeconds * 1000
  let message = new Message(topic, payload, 0, payload.length, qos, retain, properties, nowMs, expiresAtMs, clientId, undefined)
  const sourceId = isSourceId(content.sourceId) ? content.sourceId : undefined
  message.sourceId = sourceId
  if (pipeline.isActive && sender.skipsInterceptors !== true) {
    const draft = new TopicDraft(message, { judge, sizeBytesMax: payloadBytesMax })
    const source = { tenant, protocol: "mqtt", cause: "publish", destination: topic, clientId, user, isFromBroker: true } as const
    const refused = pipeline.intercept(source, [draft])
    if (refused !== undefined) return settleRefusal(refused, done)
    message = draft.result()
    message.sourceId = sourceId
  }
  const noRoom = account && space.storageRefusal(account, message)
  if (noRoom !== undefined) return done(unavailable(noRoom))
  if (isDurable && message.retain && space.refusesRetained(message))
    return done({ code: "invalid", reason: retainedLimitReached.message })
  space.publish(message, isDurable ? new Outcome(done) : undefined)
  if (!isDurable) done(undefined)
}

/** The tenants' spaces in one shard group, and the publishes that wait for them. */
class GroupSpaces implements SpaceHolder {
  private readonly spacesByTenant = new Map<string, TenantSpace | Array<Queued>>()
  private readonly open = new Set<PublishDone>()

  constructor(
    private readonly messaging: MessagingService,
    private readonly pipeline: Pipeline,
    private readonly run: (effect: Effect.Effect<void>) => void
  ) {}

  publish([sender, destination, content, given, account]: Queued): void {
    const done: PublishDone = (failure) => {
      if (this.open.delete(done)) given(failure)
    }
    this.open.add(done)
    const queued: Queued = [sender, destination, content, done, account]
    const { tenant } = sender
    const space = this.spacesByTenant.get(tenant)
    if (Array.isArray(space)) return void space.push(queued)
    if (space !== undefined) return toSubscribers(space, this.pipeline, queued)
    const waiting = [queued]
    this.spacesByTenant.set(tenant, waiting)
    this.run(
      Effect.match(this.messaging.borrow(tenant, this), {
        onFailure: (error) => {
          this.spacesByTenant.delete(tenant)
          for (const one of waiting) one[3](unavailable(error.message))
        },
        onSuccess: (opened) => {
          this.spacesByTenant.set(tenant, opened)
          for (const one of waiting) toSubscribers(opened, this.pipeline, one)
        }
      })
    )
  }

  isIdle(tenant: string): boolean {
    return !Array.isArray(this.spacesByTenant.get(tenant))
  }

  forget(tenant: string): void {
    this.spacesByTenant.delete(tenant)
  }

  leave(): void {
    for (const done of [...this.open]) done(writeFailed("the shard group has left this node", { isOutcomeUnknown: true }))
  }
}

const make = Effect.gen(function* () {
  const metadata = yield* Metadata
  const messaging = yield* Messaging
  const pipeline = yield* makePipeline
  const run = yield* FiberSet.makeRuntime<never>()
  const groups = yield* register((group) =>
    Effect.map(Messaging, (own) => {
      const spaces = new GroupSpaces(own, pipeline, run)
      group.onLeave(() => spaces.leave())
      return spaces
    })
  )
  const topics = new TopicWriters({
    metadata,
    pipeline,
    time: systemTime,
    recordRules: () => messaging.recordRules(),
    writers: yield* makePartitionWriters
  })
  const toExchange = yield* makeExchangeRoute(() => service.exchanges, yield* Authorizer)

  const route = (one: Queued): void => {
    const [sender, destination, content, done, account] = one
    if (!service.isStarted) return done(unavailable("the node is starting or stopping"))
    const isStored = destination.to === "topic" || content.isDurable
    const noRoom = destination.to === "mqtt" ? undefined : account?.storageRefusal(isStored ? (content.payload?.length ?? 0) : 0)
    if (noRoom !== undefined) return done(unavailable(noRoom))
    if (destination.to === "topic") return topics.append(sender, destination, content, done)
    if (destination.to === "exchange") return toExchange(sender, destination, content, done)
    const [first] = groups.all()
    if (first === undefined) done(unavailable("this node owns no shard group now"))
    else first.publish(one)
  }
  const queued: Array<Queued> = []
  const flush = () => {
    const now = queued.splice(0, turnMax)
    if (queued.length > 0) systemTime.afterTick(flush)
    topics.turn++
    for (const one of now) route(one)
  }
  const enqueue = (one: Queued): void => {
    if (queued.push(one) === 1) systemTime.afterTick(flush)
  }
  const accounts = yield* sharedAccounts
  const paced = new PacedPublishes(systemTime, enqueue, (): boolean => !service.isStarted)
  const withinQuotas = (account: TenantAccount, [sender, destination, content, done]: Queued): void => {
    const sizeBytes = content.payload?.length ?? 0
    const tooLarge = account.sizeRefusal(sizeBytes)
    if (tooLarge !== undefined) return systemTime.afterTick(() => done({ code: "invalid", reason: tooLarge }))
    const counted: PublishDone = (...outcome) => {
      if (outcome[0] === undefined) account.received(1, sizeBytes)
      done(...outcome)
    }
    if (!paced.add(account, [sender, destination, content, counted, account], sizeBytes))
      systemTime.afterTick(() => done(unavailable("too many messages wait for the tenant's rate of publishes")))
  }
  const service: BrokerPublisherService = {
    exchanges: undefined,
    isStarted: false,
    publish: (...one) => {
      const [{ cause, skipsInterceptors, tenant }] = one
      // A dead letter has been counted once already, and the broker's own state is no usage.
      if (accounts === undefined || cause === "dead-letter" || skipsInterceptors === true) enqueue(one)
      else withinQuotas(accounts.of(tenant), one)
    }
  }
  return service
})

export const layer: Layer.Layer<BrokerPublisher, never, Metadata | Messaging | ShardEngines | TopicPartitions | Authorizer> =
  Layer.effect(BrokerPublisher, make)

export const started: Layer.Layer<never, never, BrokerPublisher> = Layer.effectDiscard(
  Effect.flatMap(BrokerPublisher, (publisher) => {
    const set = (isStarted: boolean) => Effect.sync(() => void Object.assign(publisher, { isStarted }))
    return Effect.acquireRelease(set(true), () => set(false))
  })
)
