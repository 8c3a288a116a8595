/**
 * A scripted broker as the source of a mirror, with the API versions of Kafka 2.1.
 */
import { once } from "node:events"
import { type AddressInfo, createServer, type Socket } from "node:net"
import { apis } from "@effectmq/kafka/Apis"
import { readRequestHeader } from "@effectmq/kafka/codec/RequestHeader"
import { WireReader } from "@effectmq/kafka/codec/WireReader"
import { WireWriter } from "@effectmq/kafka/codec/WireWriter"
import { batchEndOffset, setBaseOffset } from "@effectmq/schemas/record/RecordBatch"
import { onTestFinished } from "vitest"
import { type BatchPlan, buildBatch } from "../../packages/kafka/test/support/batches.js"
import { type Fields, tableNamed } from "../conformance/RawKafkaClient.js"

const versionsByApi = {
  ApiVersions: 2,
  Metadata: 7,
  Fetch: 10,
  ListOffsets: 4,
  DescribeConfigs: 2,
  ListGroups: 2,
  OffsetFetch: 5,
  OffsetForLeaderEpoch: 2
}
export const first = 9_000_000_000

export const batchAt = (offset: number, more: Partial<BatchPlan> = {}): Buffer => {
  const batch = buildBatch({ records: [0, 1, 2].map((index) => [`key ${offset + index}`, 10, Date.now()]), ...more })
  setBaseOffset(batch, offset)
  return batch
}

/** It has one compacted partition, whose start is in the middle of its first batch. */
export const startSource = async (configs: Readonly<Record<string, string>> = {}) => {
  const log = {
    batches: [batchAt(first)],
    startOffset: first + 1,
    emptyAnswersLeft: 2,
    /** An answer that begins before this offset ends there, as at the end of a segment. */
    segmentEndOffset: 0,
    brokerCount: 1,
    /** Only the first partition can be fetched. */
    partitionCount: 1,
    clusterId: "old",
    leaderEpoch: 0,
    /** The end of every epoch before the current one. */
    epochEndOffset: -1,
    /** These fields replace those of each answer to OffsetForLeaderEpoch. */
    epochAnswer: {} as Fields,
    configRequestCount: 0
  }
  const endOffset = () => batchEndOffset(log.batches[log.batches.length - 1])
  const answers: Record<string, (request: Fields) => Fields> = {
    ApiVersions: () => ({
      apiKeys: Object.entries(versionsByApi).map(([name, maxVersion]) => ({ apiKey: tableNamed(name).key, maxVersion }))
    }),
    Metadata: () => ({
      brokers: Array.from({ length: log.brokerCount }, (_, nodeId) => ({ nodeId, host: "127.0.0.1", port })),
      clusterId: log.clusterId,
      topics: [
        {
          name: "orders",
          partitions: Array.from({ length: log.partitionCount }, (_, partitionIndex) => ({
            partitionIndex,
            leaderEpoch: log.leaderEpoch
          }))
        }
      ]
    }),
    DescribeConfigs: () => ({
      results: [
        {
          resourceName: "orders",
          configs: Object.entries({ "cleanup.policy": "compact", ...configs }).map(([name, value]) => ({
            name,
            value,
            configSource: 1
          }))
        }
      ]
    }),
    ListGroups: () => ({ groups: [{ groupId: "billing" }] }),
    OffsetFetch: () => ({ topics: [{ name: "orders", partitions: [{ committedOffset: first + 2 }] }] }),
    ListOffsets: ({ topics }) => ({
      topics: [
        { name: "orders", partitions: [{ offset: topics[0].partitions[0].timestamp === -2 ? log.startOffset : endOffset() }] }
      ]
    }),
    OffsetForLeaderEpoch: ({ topics }) => {
      const [{ leaderEpoch }] = topics[0].partitions
      const end = leaderEpoch === log.leaderEpoch ? endOffset() : log.epochEndOffset
      return { topics: [{ topic: "orders", partitions: [{ leaderEpoch, endOffset: end, ...log.epochAnswer }] }] }
    },
    Fetch: ({ maxBytes, topics }) => {
      const [{ fetchOffset }] = topics[0].partitions
      const isInRange = fetchOffset >= log.startOffset && fetchOffset <= endOffset()
      const until = fetchOffset < log.segmentEndOffset ? log.segmentEndOffset : endOffset()
      const isWanted = (batch: Buffer) => batchEndOffset(batch) > fetchOffset && batchEndOffset(batch) <= until
      let sizeBytes = 0
      const fits = (batch: Buffer, index: number) => (sizeBytes += batch.length) <= maxBytes || index === 0
      const records = isInRange && log.emptyAnswersLeft-- <= 0 ? log.batches.filter(isWanted).filter(fits) : []
      const ends = {
        highWatermark: endOffset(),
        lastStableOffset: endOffset(),
        logStartOffset: log.startOffset
      }
      return { responses: [{ topic: "orders", partitions: [{ errorCode: isInRange ? 0 : 1, ...ends, records }] }] }
    }
  }
  const sockets: Array<Socket> = []
  const server = createServer((socket) => {
    sockets.push(socket)
    let received = Buffer.alloc(0)
    socket.on("error", () => {})
    socket.on("data", (chunk: Buffer) => {
      for (received = Buffer.concat([received, chunk]); received.length >= 4 && received.length >= 4 + received.readInt32BE();) {
        const reader = new WireReader(received.subarray(4, 4 + received.readInt32BE()))
        received = received.subarray(4 + received.readInt32BE())
        const { apiKey, correlationId, version } = readRequestHeader(reader)
        const [{ table }] = apis.filter(({ table }) => table.key === apiKey)
        const writer = new WireWriter()
        writer.uint32(0)
        table.writeResponseHeader(writer, version, correlationId)
        table.writeResponse(writer, version, answers[table.name](table.readRequest(reader, version)))
        if (table.name === "DescribeConfigs") log.configRequestCount++
        writer.setUint32(0, writer.position + writer.sharedBytes - 4)
        socket.write(Buffer.concat(writer.takePieces()))
      }
    })
  })
  await once(server.listen(0, "127.0.0.1"), "listening")
  const { port } = server.address() as AddressInfo
  onTestFinished(() => void server.close())
  const disconnect = () => {
    for (const socket of sockets.splice(0)) socket.destroy()
  }
  return { log, port, disconnect }
}
