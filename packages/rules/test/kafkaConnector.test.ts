import { type Commit, type Leader, RemoteTopic } from "@effectmq/kafka/client/RemoteTopic"
import type { OptionsOf } from "@effectmq/schemas/metadata/Connector"
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import { expect, it, onTestFinished, vi } from "vitest"
import { Tally } from "../src/jobs/core/Tally.js"
import { kafkaSource } from "../src/connectors/kafka/kafkaSource.js"
import { kafkaSink } from "../src/connectors/kafka/kafkaSink.js"
import { Job } from "../src/jobs/Job.js"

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

const options = { url: "kafka://remote.invalid", remoteTopic: "remote" } as OptionsOf<"kafka">

const jobWith = (publish: Job["publish"]) =>
  ({
    name: "copy",
    tenant: "default",
    settings: { run: "1" },
    tally: new Tally(),
    host: { metadata: { image: () => ({ topicsByName: new Map() }) }, publisher: { isStarted: false } },
    noteProblem: Job.prototype.noteProblem,
    publish
  }) as unknown as Job

/** Returns a function that lists the connector's problems. The feed is not started again if it fails. */
const startCopy = (publish: Job["publish"]) => {
  const job = jobWith(publish)
  const copying = Effect.flatMap(kafkaSource(job, options, "local", undefined), ({ feed }) => feed?.(() => {}) ?? Effect.void)
  const fiber = Effect.runFork(Effect.scoped(copying))
  onTestFinished(() => Effect.runPromise(Effect.asVoid(Fiber.interrupt(fiber))))
  return () => Array.from(job.tally.problems.values(), ({ message }) => message)
}

it("stores the records of eight partitions with one sync, and commits the positions of a fetch together after its records", async () => {
  const commit = mockRemoteTopic()
  const unsynced: Array<(failure: undefined) => void> = []
  startCopy(() => new Promise((resolve) => unsynced.push(resolve)))
  const committed = () => commit.mock.calls.map(([, commits]) => [...commits.values()].map(({ offset }) => offset))

  for (const partitionCount of [8, 2]) {
    await vi.waitFor(() => expect(unsynced).toHaveLength(partitionCount * recordsPerPartition))
    expect(committed()).toEqual([partitions.map(() => 0)])
    for (const acknowledge of unsynced.splice(0)) acknowledge(undefined)
  }
  await vi.waitFor(() => expect(committed().slice(1)).toEqual([partitions.map(() => recordsPerPartition)]))
})

const brokerOf = (nodeId: number): Leader => ({ nodeId, host: `broker-${nodeId}.invalid`, port: 9092 })
const [healthy, dead, confused] = [1, 2, 3].map(brokerOf)
const notLeader = 6
const patiently = { timeout: 10_000 }

/** Two partitions with one record in every fetch. Partition 0 is led by `healthy`, and partition 1 by `state.leader`. */
const mockEndlessTopic = (leader: Leader | undefined) => {
  const state = { leader, hasCoordinator: true, committed: new Map<number, Commit>(), copied: [0, 0] }
  const remote = RemoteTopic.prototype
  onTestFinished(() => void vi.restoreAllMocks())
  vi.spyOn(remote, "leaders").mockImplementation(async () => [healthy, state.leader])
  vi.spyOn(remote, "committedOffsets").mockImplementation(async () => new Map())
  vi.spyOn(remote, "startOffset").mockResolvedValue(0)
  vi.spyOn(remote, "commit").mockImplementation(async (_, commits) => {
    if (!state.hasCoordinator) throw new Error("no coordinator")
    for (const [partition, commit] of commits) state.committed.set(partition, commit)
  })
  vi.spyOn(remote, "fetch").mockImplementation(async (asked, offsets) => {
    await new Promise(setImmediate)
    if (asked === dead) throw new Error("connection refused")
    return offsets.map(([partition, offset]) => {
      const builder = new RecordBatchBuilder({ sizeBytes: 256 })
      builder.append(0, undefined, Buffer.from([partition]))
      const batches = Buffer.from(builder.finish())
      batches.writeBigInt64BE(BigInt(offset))
      return { partition, errorCode: asked === confused ? notLeader : 0, stableOffset: offset + 1, aborted: [], batches }
    })
  })
  const problems = startCopy(async (_, { payload }) => void state.copied[payload?.[0] ?? 0]++)
  const copiesMore = (partition: number) => {
    const before = state.copied[partition]
    return expect.poll(() => state.copied[partition], patiently).toBeGreaterThan(before + 10)
  }
  return { copiesMore, problems, state }
}

it.each([
  ["has no leader", undefined],
  ["connection refused", dead],
  ["NOT_LEADER", confused]
])("copies the other partitions while one fails with '%s', and that one when it has a leader again", async (problem, leader) => {
  const { copiesMore, problems, state } = mockEndlessTopic(leader)
  await expect.poll(problems, patiently).toEqual([expect.stringContaining(problem)])
  await copiesMore(0)
  expect(state.copied[1]).toBe(0)
  state.leader = healthy
  await copiesMore(1)
  await expect.poll(problems, patiently).toEqual([])
})

it("copies while the group has no coordinator, and commits when it has one again", async () => {
  const { copiesMore, problems, state } = mockEndlessTopic(healthy)
  await copiesMore(0)
  state.hasCoordinator = false
  await expect.poll(problems, patiently).toEqual(["no coordinator"])
  await copiesMore(0)
  const [copiedCount] = state.copied
  state.hasCoordinator = true
  await expect.poll(() => state.committed.get(0)?.offset, patiently).toBeGreaterThan(copiedCount)
  expect(problems()).toEqual([])
})

it("sends to a healthy leader while another leader is dead and no broker answers for metadata", async () => {
  const remote = RemoteTopic.prototype
  onTestFinished(() => void vi.restoreAllMocks())
  vi.spyOn(remote, "leaders").mockResolvedValueOnce([healthy, dead]).mockRejectedValue(new Error("no metadata"))
  vi.spyOn(remote, "produce").mockImplementation((leader) =>
    leader === dead ? Promise.reject(new Error("connection refused")) : Promise.resolve(0)
  )
  const outcomes = { stored: vi.fn(), skipped: vi.fn(), refused: vi.fn(), storeDeadLetter: vi.fn() }
  const sendAll = Effect.flatMap(kafkaSink(jobWith(vi.fn()), options), ({ sink }) =>
    Effect.forEach([1, 0], (partition) => {
      const record = {
        key: undefined,
        value: Buffer.from("value"),
        headers: [],
        partition,
        offset: 0,
        timestampMs: 0,
        topic: "local"
      }
      return (
        sink?.send({ name: "local", logId: "0", partition, from: 0, records: [record] }, outcomes) ??
        Effect.die("the connector has no sink")
      )
    })
  )
  expect(await Effect.runPromise(Effect.scoped(sendAll))).toMatchObject([{ message: "connection refused" }, undefined])
  expect(outcomes.stored).toHaveBeenCalledOnce()
})
