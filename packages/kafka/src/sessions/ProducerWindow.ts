/**
 * Notices an idempotent producer that can send no more until an object store has taken its batches.
 *
 * Such a producer has five requests in flight. librdkafka puts one partition into each, so an upload serves only five of its partitions.
 * Clients that combine partitions catch up with their next request, and early uploads for them would only cost money.
 */
import type { Partition } from "../topics/Partition.js"

const inFlightMax = 5
const stallsBeforeAdvice = 20

const advice =
  "an idempotent producer is slow, because it sends only five partitions for each upload to S3: use fewer partitions, enable.idempotence=false, or a client that combines partitions in a request"

interface ProduceCall {
  readonly clientId: string
  log(level: "warn", message: string, fields: Record<string, unknown>): void
}

export class ProducerWindow {
  private readonly waiting = new Set<Partition>()
  private combinesPartitions = false
  private stallCount = 0

  /** `isAlone`: the request has no other batch. */
  appended(partition: Partition, isAlone: boolean, call: ProduceCall): void {
    this.combinesPartitions ||= !isAlone
    if (this.combinesPartitions || this.waiting.add(partition).size !== inFlightMax) return
    partition.shard.expedite?.()
    if (++this.stallCount === stallsBeforeAdvice)
      call.log("warn", advice, { clientId: call.clientId, topic: partition.topic.name })
  }

  answered(partition: Partition): void {
    this.waiting.delete(partition)
  }
}
