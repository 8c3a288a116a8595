/**
 * Spans of sampled records on their way out: a fetch delivers one, and the commit of an offset beyond it acknowledges it.
 *
 * The partition's leader remembers the deliveries. A coordinator on another node tells it of commits, while tracing is on.
 */
import { BytesError } from "@effectmq/bytes/BytesError"
import { brokerGroups, brokerNodes } from "@effectmq/messaging/cluster/BrokerNodes"
import { DeliveryTrace } from "@effectmq/messaging/pipeline/MessageTrace"
import { ownerOf } from "@effectmq/metadata/core/placement/Placement"
import { Metadata } from "@effectmq/metadata/Metadata"
import { traceparentName } from "@effectmq/metrics/tracing/core/Traceparent"
import { Spans, type SpansService } from "@effectmq/metrics/tracing/Spans"
import * as NodeRpcBrief from "@effectmq/network/nodes/rpc/NodeRpcBrief"
import { NodeTransport } from "@effectmq/network/nodes/NodeTransport"
import { KafkaTraceRpcs, kafkaTraceChannel } from "@effectmq/schemas/rpc/KafkaTraceRpcs"
import { topicOf } from "@effectmq/metadata/core/image/Image"
import { batchBaseOffset, batchCompression } from "@effectmq/schemas/record/RecordBatch"
import { unpackedInlineBytesMax, unpackRecords } from "@effectmq/storage/DecompressBatch"
import * as Effect from "effect/Effect"
import { RecordDraft, type RecordGuard } from "../records/RecordDraft.js"

/** Deliveries that wait for a commit; beyond it those of the consumer that has waited longest are forgotten. */
const waitingMax = 10_000
/** What one fetch unpacks to look for sampled records, and how many it traces. */
const unpackedPerFetchMax = 2 * unpackedInlineBytesMax
const tracesPerFetchMax = 1024

/** A consumer of a partition. */
interface Reader {
  readonly tenant: string
  readonly clientId: string
  readonly topic: string
  readonly partition: number
}

interface Commit extends Reader {
  readonly groupId: string
  readonly offset: number
}

/** What a fetch has of one partition. */
export interface Fetched extends Reader {
  readonly fromOffset: number
  readonly batches: ReadonlyArray<Uint8Array>
}

const readOnly: RecordGuard = { topicOf: () => "", mayUseKey: () => false }

const keyOf = ({ clientId, partition, tenant, topic }: Reader): string => `${tenant} ${topic} ${partition} ${clientId}`

export class ConsumerTraces {
  private readonly waitingByReader = new Map<string, Array<readonly [offset: number, trace: DeliveryTrace]>>()
  private waitingCount = 0
  /** Whether another node leads the partition, and is told. */
  tellLeader: (commit: Commit) => boolean = () => false

  constructor(readonly spans: SpansService) {}

  /** Answers the bytes that were unpacked. */
  fetched(reads: Iterable<Fetched>): number {
    let unpackedBytes = 0
    let tracesLeft = tracesPerFetchMax
    for (const read of reads) {
      for (const batch of read.batches) {
        const isPacked = batchCompression(batch) !== "none"
        if (tracesLeft <= 0 || (isPacked && unpackedBytes >= unpackedPerFetchMax)) return unpackedBytes
        try {
          const records = unpackRecords(batch, unpackedInlineBytesMax)
          if (isPacked) unpackedBytes += records?.length ?? unpackedInlineBytesMax
          if (records?.includes(traceparentName) === true) tracesLeft -= this.delivered(read, batch, records, tracesLeft)
        } catch (error) {
          // Its consumer will find that out.
          if (!(error instanceof BytesError)) throw error
        }
      }
    }
    return unpackedBytes
  }

  committed(commit: Commit): void {
    if (!this.tellLeader(commit)) this.acknowledge(commit)
  }

  acknowledge(commit: Commit): void {
    const key = keyOf(commit)
    const waiting = this.waitingByReader.get(key) ?? []
    const left = waiting.filter(([offset]) => offset >= commit.offset)
    for (const [offset, trace] of waiting) {
      if (offset < commit.offset) trace.settled("ack", { "messaging.consumer.group.name": commit.groupId })
    }
    this.waitingCount -= waiting.length - left.length
    if (left.length === 0) this.waitingByReader.delete(key)
    else this.waitingByReader.set(key, left)
  }

  /** Answers how many records were traced. */
  private delivered(read: Fetched, batch: Uint8Array, records: Buffer, countMax: number): number {
    const { clientId, fromOffset, partition, tenant, topic } = read
    const to = { tenant, protocol: "kafka", destination: topic, clientId } as const
    let count = 0
    let found = records.indexOf(traceparentName)
    for (const record of RecordDraft.of(records, readOnly)) {
      if (found >= record.end) continue
      const offset = batchBaseOffset(batch) + record.offsetDelta
      const attributes = { "messaging.destination.partition.id": String(partition), "messaging.kafka.offset": offset }
      const trace = offset < fromOffset ? undefined : DeliveryTrace.start(this.spans, record.traceParent(), to, attributes)
      if (trace !== undefined) this.remember(keyOf(read), offset, trace)
      found = records.indexOf(traceparentName, record.end)
      if ((trace !== undefined && ++count === countMax) || found < 0) break
    }
    return count
  }

  private remember(key: string, offset: number, trace: DeliveryTrace): void {
    for (const [oldest, { length }] of this.waitingByReader) {
      if (this.waitingCount < waitingMax) break
      this.waitingByReader.delete(oldest)
      this.waitingCount -= length
    }
    const waiting = this.waitingByReader.get(key) ?? []
    waiting.push([offset, trace])
    this.waitingByReader.set(key, waiting)
    this.waitingCount++
  }
}

export const makeConsumerTraces = Effect.gen(function* () {
  const traces = new ConsumerTraces(yield* Spans)
  const [nodes, groups] = [yield* brokerNodes, yield* brokerGroups]
  const metadata = yield* Metadata
  if (nodes === undefined || groups === undefined) return traces
  const peers = yield* NodeRpcBrief.serve(KafkaTraceRpcs, kafkaTraceChannel, {
    Committed: (commit) => traces.acknowledge(commit)
  }).pipe(
    Effect.andThen(NodeRpcBrief.peers(KafkaTraceRpcs, kafkaTraceChannel)),
    Effect.provideService(NodeTransport, nodes.transport)
  )
  traces.tellLeader = (commit) => {
    const image = metadata.image()
    const topic = topicOf(image, commit.tenant, commit.topic)
    const groupId = topic && ownerOf(image, topic, commit.partition)
    const leader = groupId === undefined ? undefined : groups.ownerOf(groupId)
    if (leader !== undefined) peers.at(leader)("Committed", commit, () => {})
    return leader !== undefined
  }
  return traces
})
