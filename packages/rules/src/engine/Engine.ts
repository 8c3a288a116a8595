/**
 * Follows the definitions of rules and connectors on one node. It is loaded with the first of them.
 */
import type { Arrival } from "@effectmq/admin/Protocol"
import type { ActiveGroup } from "@effectmq/cluster/ShardGroups"
import type { MessagingService } from "@effectmq/messaging/Messaging"
import { topicOf } from "@effectmq/metadata/core/image/Image"
import { has } from "@effectmq/metadata/core/placement/Placement"
import * as Definitions from "@effectmq/metadata/Definitions"
import { withHeaderFrame } from "@effectmq/registry/payloads/Frame"
import { SchemaCodecs } from "@effectmq/registry/SchemaCodecs"
import type { TryRuleBody } from "@effectmq/schemas/admin/Rules"
import {
  type Connector as Stored,
  type ConnectorOptions,
  connectors,
  ownDeadLetterTopicOf,
  ownTopicOf,
  sentTopicOf,
  waitsAfterRestore
} from "@effectmq/schemas/metadata/Connector"
import { type Rule, rules } from "@effectmq/schemas/metadata/Rule"
import { agreedNowMs } from "@effectmq/runtime/clock/NodeClock"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import type { ShardEngines } from "@effectmq/storage/ShardEngines"
import { shardOf } from "@effectmq/topics/TopicReader"
import type * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Result from "effect/Result"
import { CompiledRule, messageOf } from "../core/CompiledRule.js"
import { connectorProblem } from "../definitions/core/connectorProblem.js"
import { RuleError } from "../core/Values.js"
import { tryRule, tryRuleWithJq } from "../core/tryRule.js"
import { attempt, Outage, outageOf } from "../Connector.js"
import { openResending, type Resending } from "../delivery/openResending.js"
import { azureCredentialsFor, credentialsFor, nodeIdentity } from "../connectors/openBucket.js"
import type { Placement } from "../connectors/Placement.js"
import { Job, type JobHost } from "../jobs/Job.js"
import { inboundIdOf, sharedIdOfConnector, sharedIdOfRule } from "../definitions/jobIdentity.js"
import { runJq } from "../jq/runJq.js"
import { mayReadSources } from "../definitions/mayReadSources.js"
import { readAccessEvents } from "./readAccessEvents.js"
import { reportJobs } from "./reportJobs.js"
import { resolveSecrets } from "../definitions/resolveSecrets.js"
import { RunningRule } from "../evaluation/RunningRule.js"
import { awaitedMirrorOf, inboundAwaitedMirrorOf } from "../jobs/secondSite.js"
import { serveGroup, type Work, type WorkList } from "./serveGroup.js"
import type { JobKind } from "../jobs/Tallies.js"
import { tryReaders } from "./tryReaders.js"
import { inputProblemOf, recreateBuffers } from "./watchInputs.js"

const workOfRule = (host: JobHost, { name, revision, tenant, value }: Definitions.Defined<Rule>): Work => {
  const compiled = new CompiledRule(value)
  const mayRead = mayReadSources(host.metadata, tenant, compiled.query.sources)
  const settings = { ...value, revision, sharedId: sharedIdOfRule(name, value) }
  const rule = new RunningRule(new Job(host, "rule", tenant, name, settings, mayRead), compiled)
  const named = (is: string) =>
    rule.compiled.query.sources.flatMap((source) => (source.is === is && "name" in source ? [source.name] : []))
  const queues = named("queue")
  return {
    job: rule.job,
    rule,
    topics: named("topic"),
    feed: queues.length > 0 ? "of-queue" : undefined,
    open: ({ isLeft }) => Effect.sync(() => rule.connector(queues, isLeft))
  }
}

/** Each adapter is loaded, with its client library, when it is first used. */
const open = (job: Job, options: ConnectorOptions, placement: Placement): ReturnType<Work["open"]> => {
  switch (options.type) {
    case "webhook":
      return Effect.map(
        attempt(() => import("../connectors/webhook/webhook.js")),
        ({ webhook }) => webhook(job, options)
      )
    case "mqtt":
      return Effect.flatMap(
        attempt(() => import("../connectors/mqtt/mqttBridge.js")),
        ({ mqttBridge }) => mqttBridge(job, options, placement)
      )
    case "shovel":
      return Effect.flatMap(
        attempt(() => import("../connectors/shovel/shovel.js")),
        ({ shovel }) => shovel(job, options)
      )
    case "postgres":
      return Effect.flatMap(
        attempt(() => import("../connectors/postgres/postgres.js")),
        ({ postgres }) => postgres(job, options)
      )
    case "kafka":
      return Effect.flatMap(
        attempt(() => import("../connectors/kafka/kafkaBridge.js")),
        ({ kafkaBridge }) => kafkaBridge(job, options, placement.copyTarget)
      )
    case "parquet":
      if (options.iceberg !== undefined) {
        const table = options.iceberg
        return Effect.flatMap(
          attempt(() => import("../connectors/iceberg/iceberg.js")),
          ({ iceberg }) => iceberg(job, options, table, placement.groupId)
        )
      }
      return Effect.flatMap(
        attempt(() => import("../connectors/parquet.js")),
        ({ parquet }) => parquet(job, options)
      )
  }
}

/** With the secrets that it refers to. Their values can change, and differ between nodes, so they are checked each time. */
const usable = ({ nodeSettings }: JobHost, options: ConnectorOptions): Effect.Effect<ConnectorOptions, Outage> =>
  Effect.flatMap(resolveSecrets(nodeSettings, options), (resolved) => {
    const problem = connectorProblem(resolved)
    if (problem !== undefined) return Effect.fail(new Outage(problem))
    if (resolved.type === "kafka" && resolved.iamRegion !== undefined) return Effect.as(nodeIdentity(nodeSettings), resolved)
    if (resolved.type === "parquet" && resolved.azure !== undefined)
      return Effect.as(azureCredentialsFor(nodeSettings, resolved.azure), resolved)
    const s3 = resolved.type === "parquet" ? resolved.s3 : undefined
    return s3 === undefined ? Effect.succeed(resolved) : Effect.as(credentialsFor(nodeSettings, s3), resolved)
  })

const feedOf = (options: ConnectorOptions): Work["feed"] => {
  if (options.type === "kafka") return options.intoTopic === undefined ? undefined : "remote"
  if (options.type === "mqtt") return (options.subscribe ?? []).length > 0 ? "remote" : undefined
  if (options.type !== "shovel" || options.from === undefined) return undefined
  return options.from.url === undefined || options.to.url === undefined ? "of-queue" : "remote"
}

const workOfConnector = (host: JobHost, { name, revision, tenant, value }: Definitions.Defined<Stored>): Work => {
  const { options, run, startOffsets } = value
  const { deadLetterTopic = ownDeadLetterTopicOf(name), isPaused, user } = options
  const topic = sentTopicOf(name, options)
  // No right covers the messages of another broker.
  const mayRead =
    topic === undefined || feedOf(options) !== undefined
      ? () => false
      : mayReadSources(host.metadata, tenant, [{ is: "topic", name: topic }])
  const ids = { sharedId: sharedIdOfConnector(name, options), inboundId: inboundIdOf(name, options) }
  const settings = { run, startOffsets, revision, deadLetterTopic, isPaused, user, ...ids }
  const job = new Job(host, "connector", tenant, name, settings, mayRead)
  return {
    job,
    topics: topic === undefined ? [] : [topic],
    buffer: topic === ownTopicOf(name) ? { filter: options.filter } : undefined,
    waitsAfterRestore: waitsAfterRestore(value),
    feed: feedOf(options),
    into: options.type === "kafka" ? options.intoTopic : undefined,
    open: (placement) => Effect.flatMap(usable(host, options), (resolved) => open(job, resolved, placement))
  }
}

const showingWait = (work: Work): Work => {
  const { host, settings, tally, tenant } = work.job
  tally.obstacle = () =>
    work.waitsAfterRestore === true
      ? `paused since the restore: run effectmq connector resume ${work.job.name}`
      : inputProblemOf(host.metadata.image(), work)
  tally.awaitedMirror = () => {
    const image = host.metadata.image()
    const topics = work.topics.flatMap((name) => topicOf(image, tenant, name) ?? [])
    const ofTopics = topics.flatMap((topic) => awaitedMirrorOf(image, topic, settings) ?? [])
    return ofTopics.at(0) ?? inboundAwaitedMirrorOf(image, tenant, settings, work.into)
  }
  return work
}

const compile = (...rule: ConstructorParameters<typeof CompiledRule>): Result.Result<CompiledRule, string> =>
  Result.try({
    try: () => new CompiledRule(...rule),
    catch: (error) => (error instanceof RuleError ? error.message : "the rule is too complex")
  })

export const start = (parts: Omit<JobHost, "environmentOf">, messaging: Pick<MessagingService, "accessEvents" | "spaces">) =>
  Effect.gen(function* () {
    const { metadata } = parts
    const codecs = SchemaCodecs.of(metadata)
    const host: JobHost = {
      ...parts,
      environmentOf: (tenant) => ({
        nowMs: agreedNowMs,
        random: Math.random,
        decode: (payload, { hasBaseTypes, ...use }, headers) =>
          codecs.decode(tenant, withHeaderFrame(payload, headers), {
            ...use,
            isExact: true,
            hasLogicalValues: hasBaseTypes !== true
          }),
        encode: (value, use) => codecs.encode(tenant, value, use),
        schemaSteps: () => codecs.stepsTaken
      })
    }
    const byKey = new Map<string, Work>()
    const listeners = new Set<Parameters<WorkList["onChange"]>[0]>()
    const follower =
      <A>(kind: JobKind, workOf: (host: JobHost, defined: Definitions.Defined<A>) => Work) =>
      (changes: ReadonlyArray<Definitions.Changed<A>>) => {
        for (const { after, name, tenant } of changes) {
          const key = `${kind}/${tenant}/${name}`
          const before = byKey.get(key)
          if (before !== undefined) before.job.isStopped = true
          byKey.delete(key)
          try {
            if (after !== undefined) byKey.set(key, showingWait(workOf(host, after)))
          } catch (error) {
            // A later release may have written it.
            host.tallies.of(kind, tenant, name).note(`this node cannot run it: ${messageOf(error)}`, Date.now())
          }
          for (const listener of listeners) listener(key, before)
        }
      }
    const stops = [
      Definitions.follow(metadata, rules, follower("rule", workOfRule)),
      Definitions.follow(metadata, connectors, follower("connector", workOfConnector))
    ]
    yield* Effect.addFinalizer(() => Effect.sync(() => stops.map((stop) => stop())))
    const works: WorkList = {
      byKey,
      onChange: (listener) => {
        listeners.add(listener)
        return () => void listeners.delete(listener)
      }
    }
    stops.push(recreateBuffers(metadata, works), readAccessEvents(messaging.accessEvents, works))
    const contextsByGroup = new Map<ActiveGroup, Context.Context<ShardEngines>>()
    return {
      serve: (group: ActiveGroup) =>
        Effect.gen(function* () {
          contextsByGroup.set(group, yield* Effect.context<ShardEngines>())
          yield* Effect.addFinalizer(() => Effect.sync(() => contextsByGroup.delete(group)))
          yield* serveGroup(group, works)
        }),
      /** Opens a partition in its shard group, where it can also be trimmed. It is undefined unless this node serves that group. */
      localShardOf: (topic: Topic, partition: number) => {
        const [, context] =
          contextsByGroup.entries().find(([{ groupId }]) => has(metadata.image(), groupId, topic, partition)) ?? []
        return context && Effect.provideContext(shardOf(topic, partition), context)
      },
      compile,
      reports: (tenant: string, mayCopy?: (topic: string) => boolean) =>
        Effect.suspend(() =>
          reportJobs(
            metadata.image(),
            [...byKey.values()].filter(({ job }) => job.tenant === tenant),
            messaging.spaces().filter((space) => space.tenant === tenant),
            mayCopy
          )
        ),
      tryReaders: (tenant: string, arrival: Arrival) =>
        tryReaders(
          [...byKey.values()].filter(({ job }) => job.tenant === tenant),
          arrival,
          (name) => Definitions.get(metadata.image(), connectors, tenant, name)?.value.options
        ),
      openResending: (tenant: string, name: string, resending: Resending) =>
        Effect.gen(function* () {
          const work = byKey.get(`connector/${tenant}/${name}`)
          const options = Definitions.get(metadata.image(), connectors, tenant, name)?.value.options
          if (work === undefined || options === undefined)
            return yield* Effect.fail(new Outage("this node does not run the connector"))
          // No shard group has the id 0, so a bridge gets a client id that no other connection has.
          const placement = { groupId: 0, isHome: false, isLeft: () => false }
          const sink = work.into === undefined ? (yield* work.open(placement)).sink : undefined
          return openResending(work.job, options, sink, resending)
        }),
      checkConnector: (options: ConnectorOptions) => Effect.asVoid(usable(host, options)),
      hasSubject: (tenant: string, subject: string) => codecs.has(tenant, subject),
      tryRule: (tenant: string, rule: CompiledRule, sample: TryRuleBody) =>
        rule.query.usesJq
          ? Effect.promise(() =>
              tryRuleWithJq(rule, sample, host.environmentOf(tenant), (call) =>
                runJq(tenant, call).catch((outage) => ({ error: outageOf(outage).message }))
              )
            )
          : Effect.sync(() => tryRule(rule, sample, host.environmentOf(tenant)))
    }
  })

export type LoadedEngine = Effect.Success<ReturnType<typeof start>>
