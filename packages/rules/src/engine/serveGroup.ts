/**
 * The controller of rules and connectors in one shard group: binds rules to the group's spaces, reads its partitions, and runs the
 * feeds whose home it is.
 */
import type { ActiveGroup } from "@effectmq/cluster/ShardGroups"
import { Messaging } from "@effectmq/messaging/Messaging"
import { StreamPositions } from "@effectmq/messaging/bound/StreamPositions"
import type { TenantSpace } from "@effectmq/messaging/space/TenantSpace"
import { systemTime } from "@effectmq/runtime/clock/Time"
import { haveGroupsChanged } from "@effectmq/metadata/core/placement/Groups"
import { topicWithId } from "@effectmq/metadata/core/image/Image"
import { Metadata } from "@effectmq/metadata/Metadata"
import { parseChecked } from "@effectmq/schemas/json/CheckedJson"
import { defaultTenant } from "@effectmq/schemas/Ids"
import { inTurns } from "@effectmq/runtime/scheduler/FairQueue"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import { CarriedReaders } from "@effectmq/schemas/rpc/PartitionCopies"
import { visitInSteps } from "@effectmq/runtime/scheduler/inSteps"
import type { Shard } from "@effectmq/storage/Shard"
import { ShardEngines } from "@effectmq/storage/ShardEngines"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Queue from "effect/Queue"
import * as Schedule from "effect/Schedule"
import type { Scope } from "effect/Scope"
import { type Connector, type Outage, outageOf } from "../Connector.js"
import type { Placement } from "../connectors/Placement.js"
import { CopyTarget } from "../positions/CopyTarget.js"
import { filterRules, finishHandover } from "../evaluation/filterHandover.js"
import { FilterTaker } from "../evaluation/FilterTaker.js"
import { OutcomeReaders } from "../evaluation/OutcomeReaders.js"
import { followPartition } from "../delivery/followPartition.js"
import type { Job } from "../jobs/Job.js"
import { type LogLife, lifeKey } from "../positions/LogLife.js"
import { haveMirrorsChanged, inboundHandoverOf, sourceJobOf } from "../jobs/secondSite.js"
import { showAwaitedLag } from "./showAwaitedLag.js"
import { type Placed, type Share, shareOf, signatureOf } from "./shareOf.js"

/** A rule or a connector as it is defined now. */
export interface Work extends Placed {
  readonly job: Job
  /** Present if the job is a connector with a topic of its own. */
  readonly buffer?: { readonly filter: string | undefined } | undefined
  readonly waitsAfterRestore?: boolean
  open(placement: Placement): Effect.Effect<Connector, Outage, Scope | Metadata>
}

export interface WorkList {
  readonly byKey: ReadonlyMap<string, Work>
  onChange(listener: (key: string, before: Work | undefined) => void): () => void
}

const positionsTopic = "__effectmq_positions"
const witnessTopic = "__effectmq_lives"

const bindRules = (works: WorkList) =>
  Effect.gen(function* () {
    const messaging = yield* Messaging
    const takersBySpace = new WeakMap<TenantSpace, Map<string, ReadonlyArray<FilterTaker>>>()
    const readersBySpace = new WeakMap<TenantSpace, OutcomeReaders>()
    const bind = (space: TenantSpace, key: string) => {
      const takersByKey = takersBySpace.get(space) ?? new Map<string, ReadonlyArray<FilterTaker>>()
      takersBySpace.set(space, takersByKey)
      for (const { binding } of takersByKey.get(key) ?? []) space.routes.unbindStream(binding)
      takersByKey.delete(key)
      readersBySpace.get(space)?.set(key, undefined)
      const rule = works.byKey.get(key)?.rule
      if (rule?.job.tenant !== space.tenant || rule.job.settings.isPaused === true) return
      const readers = readersBySpace.get(space) ?? new OutcomeReaders(space)
      readersBySpace.set(space, readers)
      readers.set(key, rule)
      const takers = FilterTaker.allOf(rule, space, () => takersByKey.get(key) ?? [])
      takersByKey.set(key, takers)
      for (const { binding } of takers) space.routes.bindStream(binding)
    }
    const bindAll = (space: TenantSpace) => {
      for (const key of works.byKey.keys()) bind(space, key)
    }
    for (const space of messaging.spaces()) bindAll(space)
    const stops = [
      messaging.onOpen?.(bindAll),
      works.onChange((key) => {
        for (const space of messaging.spaces()) bind(space, key)
      })
    ]
    yield* Effect.addFinalizer(() => Effect.sync(() => stops.map((stop) => stop?.())))
  })

/** Positions in a shard of the group, which is opened when they are first needed. */
const lazyPositions = (topic: string, engineName: string) =>
  Effect.gen(function* () {
    const [metadata, { all }] = [yield* Metadata, yield* ShardEngines]
    const opening = inTurns(1)
    let positions: StreamPositions | undefined
    // A topic's id is the sequence of the event that created it, and this node's image may be behind the one that wrote the positions.
    const forgetDeleted = Effect.gen(function* () {
      if (positions === undefined) return
      const { topicsByName, version } = metadata.image()
      const topicIds = new Set<number>()
      yield* visitInSteps("rules.serve-group", topicsByName.values(), ({ topicId }) => topicIds.add(topicId))
      positions.keepOnly(topicIds, version)
    })
    const open = Effect.gen(function* () {
      if (positions !== undefined) return positions
      const engine = all.find(({ name }) => name === engineName) ?? all[0]
      const shard = yield* engine.open(
        { tenant: defaultTenant, topic, partition: 0 },
        { durability: "fsync", cleanup: "compact" }
      )
      const opened = yield* StreamPositions.open(shard, systemTime)
      positions = opened
      yield* forgetDeleted
      return opened
    })
    yield* Effect.addFinalizer(() => Effect.sync(() => positions?.flush()))
    return {
      open: opening(Effect.mapError(open, outageOf)),
      forgetDeleted,
      forget: (reader: string) => positions?.forget(reader)
    }
  })

const runShares = (group: ActiveGroup, works: WorkList) =>
  Effect.gen(function* () {
    const metadata = yield* Metadata
    const opening = inTurns(1)
    const positions = yield* lazyPositions(positionsTopic, "file")
    const witness = yield* lazyPositions(witnessTopic, "memory")

    const savers = new Set<() => void>()
    const lives = new WeakMap<Shard, LogLife>()
    const isUsed = ({ name, tenant }: Topic) =>
      [...works.byKey.values()].some(({ into, job, topics }) => job.tenant === tenant && (into === name || topics.includes(name)))
    const hasPositions = (topic: Topic) => isUsed(topic) || sourceJobOf(metadata.image(), topic, filterRules) !== undefined
    group.carry?.("readers", {
      save: (topic, partition) =>
        Effect.gen(function* () {
          if (!hasPositions(topic)) return undefined
          const kept = yield* positions.open
          for (const save of savers) save()
          const carried = kept.byReader(topic.topicId, partition)
          const life = topic.engine === "memory" ? (yield* witness.open).get(topic.topicId, partition, lifeKey) : undefined
          if (life !== undefined) carried.set(witnessTopic, life)
          return Buffer.from(JSON.stringify([...carried]))
        }),
      load: (topic, partition, state) =>
        Effect.gen(function* () {
          if (state === undefined && !hasPositions(topic)) return
          const kept = yield* positions.open
          const carried = yield* Effect.try({
            try: () => new Map(state === undefined ? [] : parseChecked(CarriedReaders, state)),
            catch: (error) => ({ message: `the positions of rules cannot be read: ${(error as SyntaxError).message}` })
          })
          if (topic.engine === "memory") (yield* witness.open).set(topic.topicId, partition, carried.get(witnessTopic), lifeKey)
          carried.delete(witnessTopic)
          const readers = new Set([...kept.byReader(topic.topicId, partition).keys(), ...carried.keys()])
          const writes = [...readers].map((reader) => kept.store(topic.topicId, partition, carried.get(reader), reader))
          yield* Effect.all(writes, { concurrency: "unbounded", discard: true })
        })
    })

    const run = (work: Work, { copy, handedOver = [], isHome, partitions }: Share) => {
      const { job, rule } = work
      const started = Effect.repeat(Effect.void, { until: () => job.host.publisher.isStarted, schedule: Schedule.spaced(50) })
      return job.retried((working) =>
        Effect.gen(function* () {
          let isLeft = false
          yield* Effect.addFinalizer(() => Effect.sync(() => (isLeft = true)))
          yield* started
          // Opening a partition also sets its options, so it needs the topic as it is now.
          const into = copy && (topicWithId(metadata.image(), job.tenant, copy.topic.name, copy.topic.topicId) ?? copy.topic)
          const handover = into && inboundHandoverOf(metadata.image(), into, job.settings.inboundId)
          const copyTarget =
            into && (yield* CopyTarget.open(into, copy.partitions, yield* positions.open, job.settings, handover))
          if (copyTarget !== undefined) {
            const report = () => copyTarget.report()
            yield* Effect.addFinalizer(() => Effect.sync(() => job.remotePositions.delete(report)))
            job.remotePositions.add(report)
          }
          const { feed, sink } = yield* work.open({ groupId: group.groupId, isHome, copyTarget, isLeft: () => isLeft })
          const kept =
            partitions.length + handedOver.length === 0
              ? undefined
              : { positions: yield* positions.open, savers, lives, witness: witness.open, opening, isLost: () => group.isLost() }
          working()
          const readers = sink && kept ? partitions.map(([topic, at]) => followPartition(job, sink, topic, at, kept)) : []
          const feeds = feed !== undefined && isHome && job.settings.isPaused !== true ? [job.retried(feed)] : []
          const handovers = Effect.forEach(handedOver, ([topic, at]) =>
            rule && kept ? job.retried(() => finishHandover(rule, topic, at, { ...kept, isLeft: () => isLeft })) : Effect.void
          )
          yield* Effect.all([...readers, ...feeds, handovers], { concurrency: "unbounded", discard: true })
          // A paused copy keeps reporting its positions.
          if (copyTarget !== undefined) yield* Effect.never
        }).pipe(Effect.scoped)
      )
    }

    const running = new Map<
      string,
      { readonly work: Work; readonly signature: string; readonly fibers: ReadonlyArray<Fiber.Fiber<void>> }
    >()
    const endedRuns: Array<string> = []
    let isTopicDeleted = false
    const reconcile = Effect.gen(function* () {
      const wasTopicDeleted = isTopicDeleted
      isTopicDeleted = false
      const shareNow = (work: Work) => shareOf(metadata.image(), group.groupId, work)
      const outdated = [...running].filter(
        ([key, { signature, work }]) => works.byKey.get(key) !== work || signatureOf(shareNow(work)) !== signature
      )
      // They stop together, because each may wait for its target's answer.
      yield* Fiber.interruptAll(outdated.flatMap(([, { fibers }]) => fibers))
      for (const [key] of outdated) running.delete(key)
      for (const [key, work] of works.byKey) {
        if (running.has(key)) continue
        const share = shareNow(work)
        const { awaited = [], handedOver = [], isHome, partitions } = share
        const fibers = [
          ...(isHome || partitions.length + handedOver.length > 0 ? [yield* Effect.forkChild(run(work, share))] : []),
          ...(awaited.length > 0 ? [yield* Effect.forkChild(showAwaitedLag(work.job, awaited, positions.open))] : [])
        ]
        if (fibers.length > 0) running.set(key, { work, signature: signatureOf(share), fibers })
      }
      // Only now: a reader that ends saves its position.
      if (wasTopicDeleted) for (const kept of [positions, witness]) yield* kept.forgetDeleted
      const used = new Set([...running.values()].map(({ work }) => work.job.settings.run))
      for (const ended of endedRuns.splice(0)) {
        if (used.has(ended)) endedRuns.push(ended)
        else positions.forget(ended)
      }
    })

    const wakeups = yield* Queue.sliding<void>(1)
    const stops = [
      works.onChange((key, before) => {
        const ended = before?.job.settings.run
        if (ended !== undefined && ended !== works.byKey.get(key)?.job.settings.run) endedRuns.push(ended)
        Queue.offerUnsafe(wakeups, undefined)
      }),
      metadata.onChange(({ after, before, topics }) => {
        isTopicDeleted ||= topics.removed.size > 0
        if (after.topicsByName !== before.topicsByName || haveGroupsChanged(before, after) || haveMirrorsChanged(before, after))
          Queue.offerUnsafe(wakeups, undefined)
      })
    ]
    yield* Effect.addFinalizer(() => Effect.sync(() => stops.map((stop) => stop())))
    yield* Effect.forkScoped(Effect.interruptible(Effect.forever(Effect.andThen(reconcile, Queue.take(wakeups)))))
  })

export const serveGroup = (group: ActiveGroup, works: WorkList) => Effect.andThen(bindRules(works), runShares(group, works))
