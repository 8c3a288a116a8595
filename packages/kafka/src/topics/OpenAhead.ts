/**
 * Opens partitions in an object store in the background. Clients use the partitions of a topic together, but handlers visit them in order,
 * and librdkafka even names each in a request of its own. So a request for one closed partition also opens those that follow it.
 */
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import { makePause } from "@effectmq/runtime/scheduler/Steps"
import * as Effect from "effect/Effect"

export const openingsAtOnce = 32
const aheadMax = 256
const waitingMax = 4096

interface Partitions {
  /** Whether this node leads the partition in an object store, and has not opened it. */
  isColdPartition(topic: Topic, index: number): boolean
  open(topic: Topic, index: number): Effect.Effect<unknown, unknown>
}

export class OpenAhead {
  private readonly waitingByKey = new Map<string, readonly [Topic, number]>()
  private readonly runningKeys = new Set<string>()
  private workerCount = 0

  constructor(private readonly partitions: Partitions) {}

  get isActive(): boolean {
    return this.workerCount > 0
  }

  /** Returns without waiting for the partitions. With `leavesFirst`, the caller opens the first one itself. */
  from(topic: Topic, first: number, leavesFirst = false): Effect.Effect<void> {
    return Effect.suspend(() => {
      const { partitions, runningKeys, waitingByKey } = this
      for (let step = 0; step < Math.min(aheadMax, topic.partitions) && waitingByKey.size < waitingMax; step++) {
        const index = (first + step) % topic.partitions
        const key = `${topic.topicId}/${index}`
        const isKnown = runningKeys.has(key) || waitingByKey.has(key)
        if (isKnown && step === 0) break
        if (leavesFirst && step === 0) continue
        if (!isKnown && partitions.isColdPartition(topic, index)) waitingByKey.set(key, [topic, index])
      }
      const count = Math.min(waitingByKey.size, openingsAtOnce - this.workerCount)
      this.workerCount += count
      return Effect.replicateEffect(Effect.forkDetach(Effect.interruptible(this.work)), count, { discard: true })
    }).pipe(Effect.uninterruptible)
  }

  /** An outage, a deletion or the end of the node makes an opening fail. The others are then left to requests, which report their errors. */
  private readonly work = Effect.gen({ self: this }, function* () {
    const pause = makePause("kafka.open-ahead")
    for (const [key, [topic, index]] of this.waitingByKey) {
      this.waitingByKey.delete(key)
      this.runningKeys.add(key)
      const outcome = yield* Effect.exit(this.partitions.open(topic, index))
      this.runningKeys.delete(key)
      if (outcome._tag === "Failure") this.waitingByKey.clear()
      yield* pause
    }
    this.workerCount--
  })
}
