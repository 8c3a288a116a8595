/**
 * Starts the replays that subscribers request of bound topics, and limits how many of them run at once.
 */
import type { Time } from "@effectmq/runtime/clock/Time"
import { FairQueue } from "@effectmq/runtime/scheduler/FairQueue"
import { hasConnectorMark } from "@effectmq/security/acl/core/connectorTopics"
import { ShardEngines } from "@effectmq/storage/ShardEngines"
import * as Effect from "effect/Effect"
import { coversFilter } from "../topics/core/TopicFilter.js"
import type { BoundTopics, OtherPartitions, StreamFollowing } from "./BoundTopics.js"
import { type ReplayRequest, TopicReplay } from "./TopicReplay.js"

export interface TopicReplaysParts {
  readonly topics: Pick<BoundTopics, "bound" | "latest" | "recordRules" | "wanted">
  readonly engines: typeof ShardEngines.Service
  readonly time: Time
  readonly following: Pick<StreamFollowing, "run"> | undefined
  readonly elsewhere: OtherPartitions | undefined
}

export type RunningReplay = Pick<TopicReplay, "pump" | "stop" | "check"> & Partial<Pick<TopicReplay, "position">>

/** Each replay reads the log by itself, and holds up to a batch of it. */
const defaultReplaysMax = 256

/** The scheduler serves paused jobs in order, so a tenant gets no more of it with many replays than with this number. */
const readingMax = 4

export class TopicReplays {
  private count = 0
  private readonly turns = new FairQueue({ runningMax: readingMax })

  constructor(private readonly parts: TopicReplaysParts) {}

  get isIdle(): boolean {
    return this.count === 0
  }

  /** Replays the first topic, by name, whose filter covers the request's. Nothing is delivered within the call. */
  start(request: ReplayRequest, replaysMax = defaultReplaysMax): RunningReplay | "unbound" | "denied" | "busy" {
    const { elsewhere, engines, following, time, topics } = this.parts
    // A connector's own topic is trimmed as it is sent, so its replay would have gaps.
    const covering = [...topics.wanted].filter(
      (topic) =>
        coversFilter(topic.mqttFilter ?? "", request.filter) &&
        !hasConnectorMark(topic) &&
        topic.topicId === (request.from ?? topic).topicId
    )
    if (covering.length === 0 || following === undefined) return "unbound"
    const chosen = covering.sort((left, right) => (left.name < right.name ? -1 : 1)).find((topic) => request.mayRead(topic))
    if (chosen === undefined) return "denied"
    if (this.count >= replaysMax) return "busy"
    const { mqttFilter, name } = chosen
    const replay = new TopicReplay(
      {
        time,
        turns: this.turns,
        topicId: chosen.topicId,
        topic: () => {
          const topic = topics.latest(chosen)
          return topic?.mqttFilter === mqttFilter ? topic : undefined
        },
        localShard: (partition) => {
          const bound = topics.bound.get(name)
          const isHere = bound?.topic.topicId === chosen.topicId && elsewhere?.has(bound.topic, partition) !== false
          const opened = isHere ? bound.partitions[partition] : undefined
          return opened?.isRemote === false ? opened.shard : undefined
        },
        remoteShard: (topic, partition) =>
          (elsewhere?.has(topic, partition) === false ? elsewhere.look?.(topic, partition) : undefined) ??
          Effect.succeed(undefined),
        rules: () => topics.recordRules
      },
      request
    )
    this.count++
    const run = Effect.provideService(Effect.andThen(Effect.yieldNow, replay.run), ShardEngines, engines)
    following.run(
      Effect.ensuring(
        run,
        Effect.sync(() => this.count--)
      )
    )
    return replay
  }
}
