import { RemoteTopic } from "@effectmq/kafka/client/RemoteTopic"
import type { OptionsOf } from "@effectmq/schemas/metadata/Connector"
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import { expect, it, onTestFinished, vi } from "vitest"
import { Tally } from "../src/jobs/core/Tally.js"
import { kafkaSource } from "../src/connectors/kafka/kafkaSource.js"
import type { Job } from "../src/jobs/Job.js"

const partitions = Array.from({ length: 10 }, (_, partition) => partition)
const recordsPerPartition = 3

/** The first fetch returns records of every partition, and the second never ends. Returns the spy on commits. */
const mockRemoteTopic = () => {
  const builder = new RecordBatchBuilder({ sizeBytes: 256 })
  for (let count = 0; count < recordsPerPartition; count++) builder.append(0, "key", Buffer.from("value"))
  const fetched = { errorCode: 0, stableOffset: recordsPerPartition, aborted: [], batches: Buffer.from(builder.finish()) }
  const remote = RemoteTopic.prototype
  onTestFinished(() => void vi.restoreAllMocks())
  vi.spyOn(remote, "leaders").mockResolvedValue(partitions.map(() => ({ nodeId: 1, host: "remote.invalid", port: 9092 })))
  vi.spyOn(remote, "committedOffsets").mockResolvedValue(new Map())
  vi.spyOn(remote, "startOffset").mockResolvedValue(0)
  vi.spyOn(remote, "fetch")
    .mockResolvedValueOnce(partitions.map((partition) => ({ ...fetched, partition })))
    .mockReturnValue(new Promise(() => {}))
  return vi.spyOn(remote, "commit").mockResolvedValue()
}

it("stores the records of eight partitions with one sync, and commits the positions of a fetch together after its records", async () => {
  const commit = mockRemoteTopic()
  const unsynced: Array<(failure: undefined) => void> = []
  const job = {
    name: "copy",
    tenant: "default",
    settings: { run: "1" },
    tally: new Tally(),
    host: { metadata: { image: () => ({ topicsByName: new Map() }) } },
    publish: () => new Promise((resolve) => unsynced.push(resolve))
  } as unknown as Job
  const options = { url: "kafka://remote.invalid", remoteTopic: "remote" } as OptionsOf<"kafka">
  const copying = Effect.flatMap(kafkaSource(job, options, "local", undefined), ({ feed }) => feed?.(() => {}) ?? Effect.void)
  const fiber = Effect.runFork(Effect.scoped(copying))
  onTestFinished(() => Effect.runPromise(Effect.asVoid(Fiber.interrupt(fiber))))
  const committed = () => commit.mock.calls.map(([, commits]) => [...commits.values()].map(({ offset }) => offset))

  for (const partitionCount of [8, 2]) {
    await vi.waitFor(() => expect(unsynced).toHaveLength(partitionCount * recordsPerPartition))
    expect(committed()).toEqual([partitions.map(() => 0)])
    for (const acknowledge of unsynced.splice(0)) acknowledge(undefined)
  }
  await vi.waitFor(() => expect(committed().slice(1)).toEqual([partitions.map(() => recordsPerPartition)]))
})
