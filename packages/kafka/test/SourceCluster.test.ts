/**
 * A mirror reads the metadata of a large source in steps.
 */
import type { Dial } from "@effectmq/network/Dial"
import { expect, it, onTestFinished, vi } from "vitest"
import { table as metadata } from "../src/apis/Metadata.js"
import { zeroUuid } from "../src/codec/Field.js"
import { WireReader } from "../src/codec/WireReader.js"
import { WireWriter } from "../src/codec/WireWriter.js"
import type { Connections } from "../src/client/Connections.js"
import { SourceCluster } from "../src/mirror/source/SourceCluster.js"
import { BrokerConnection } from "../src/client/BrokerConnection.js"

const topicOf = (name: string, partitionCount: number, leaderId = 1) => ({
  errorCode: 0,
  name,
  topicId: zeroUuid,
  partitions: Array.from({ length: partitionCount }, (_, partitionIndex) => ({
    errorCode: 0,
    partitionIndex,
    leaderId,
    leaderEpoch: 7,
    replicaNodes: [1],
    isrNodes: [1]
  }))
})

const sourceWith = (version: number, topics: ReadonlyArray<ReturnType<typeof topicOf>>): SourceCluster => {
  const writer = new WireWriter({ sizeBytes: 1024 })
  writer.uint32(0)
  metadata.writeResponseHeader(writer, version, 1)
  const brokers = [{ nodeId: 1, host: "source", port: 9092 }]
  metadata.writeResponse(writer, version, { brokers, clusterId: "source", controllerId: 1, topics })
  const frame = writer.view()
  frame.writeUInt32BE(frame.length - 4)
  const dial = ((_: unknown, { onData }: Parameters<Dial>[1]) => ({ write: () => onData(frame) })) as unknown as Dial
  const connection = new BrokerConnection(dial, { host: "source", port: 9092 }, { clientId: "mirror", peer: "the source" })
  vi.spyOn(connection, "versionOf").mockReturnValue(version)
  const source = new SourceCluster({} as Connections, [])
  vi.spyOn(source, "anyConnection").mockResolvedValue(connection)
  return source
}

it.each([7, 12])("reads many topics, and the many partitions of one, in steps (version %i)", async (version) => {
  const source = sourceWith(version, [topicOf("wide", 500), ...Array.from({ length: 500 }, (_, at) => topicOf(`t${at}`, 1))])
  // Every look at the clock takes a millisecond, so that a step has a fixed number of items.
  let nowMs = performance.now()
  vi.spyOn(performance, "now").mockImplementation(() => nowMs++)
  // A partition has three arrays to decode, and the partitions of each topic are sorted.
  const spies = [vi.spyOn(WireReader.prototype, "arrayLength"), vi.spyOn(Array.prototype, "toSorted")]
  onTestFinished(() => void vi.restoreAllMocks())
  let isDone = false
  const answer = source.metadata().finally(() => (isDone = true))
  let callsPerTurnMax = 0
  while (!isDone) {
    await new Promise(setImmediate)
    for (const spy of spies) {
      callsPerTurnMax = Math.max(callsPerTurnMax, spy.mock.calls.length)
      spy.mockClear()
    }
  }
  const { topicsByName } = await answer
  expect([topicsByName.size, topicsByName.get("wide")?.partitions.length]).toEqual([501, 500])
  expect(topicsByName.get("t499")?.partitions).toEqual([{ leader: { host: "source", port: 9092 }, leaderEpoch: 7 }])
  expect(callsPerTurnMax).toBeLessThan(300)
})

it.each([
  [1, 0],
  [-1, 1]
])("with the leader %i for a partition, turns to another broker %i times", async (leaderId, count) => {
  const source = sourceWith(12, [topicOf("first", 1, leaderId), topicOf("second", 1)])
  const distrust = vi.spyOn(source, "distrust")
  await source.metadata()
  expect(distrust).toHaveBeenCalledTimes(count)
})
