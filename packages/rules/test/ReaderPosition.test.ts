import { StreamPositions } from "@effectmq/messaging/bound/StreamPositions"
import { systemTime } from "@effectmq/messaging/Time"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import type { Fork } from "@effectmq/schemas/state/PartitionForks"
import * as MemoryEngine from "@effectmq/storage/MemoryEngine"
import type { PartitionHistory } from "@effectmq/storage/topics/PartitionHistory"
import type { Shard } from "@effectmq/storage/Shard"
import * as Effect from "effect/Effect"
import { expect, it, onTestFinished } from "vitest"
import * as Exit from "effect/Exit"
import * as Scope from "effect/Scope"
import type { LogRecord, Sink } from "../src/internal/Connector.js"
import type { Job, JobSettings } from "../src/internal/Job.js"
import { LogLife } from "../src/internal/LogLife.js"
import { ReaderPosition } from "../src/internal/ReaderPosition.js"
import { refusalRangesOf } from "../src/internal/secondSite.js"

const run = Effect.runPromise

type TestSink = Pick<Sink, "namesRecords" | "position" | "sharesIds" | "targetId">

/** A log with the id 51, and a sink that stores a position for each log id, as PostgreSQL does. */
const world = async (name = "orders", settings: Partial<JobSettings> = {}) => {
  const scope = await run(Scope.make())
  onTestFinished(() => run(Scope.close(scope, Exit.void)))
  const engine = await run(Scope.extend(MemoryEngine.make(), scope))
  const table = await run(
    engine.open({ tenant: "default", topic: "p", partition: 0 }, { durability: "fsync", cleanup: "compact" })
  )
  const positions = await run(StreamPositions.open(table, systemTime))
  const markers = new Set<number>()
  const log = {
    start: 0,
    end: 0,
    engine: "file",
    isShared: false,
    forks: [] as ReadonlyArray<Fork>
  }
  const shard = { id: { partition: 0 }, startOffset: () => log.start, committedOffset: () => log.end } as Shard
  const topic = () => ({ name, topicId: 1, createdAtMs: 5, engine: log.engine, cleanup: "delete" }) as Topic
  const notes: Array<string> = []
  const tally = { skipped: 0 }
  const note = (text: string) => void notes.push(text)
  const nodesById = new Map([1, 2].map((nodeId) => [nodeId, { version: "0.7.1" }]))
  const host = { metadata: { image: () => ({ nodesById }) } } as unknown as Job["host"]
  const job = { kind: "connector", name: "c", host, settings: { run: "r", startOffsets: {}, ...settings }, tally, note } as Job
  const rows = new Map<string, number>()
  const database = { targetId: 1, position: ({ logId }: { logId: string }) => Effect.sync(() => rows.get(logId)) }
  const fork = (offset: number, version = 10) => {
    log.forks = [...log.forks, { id: 7 + log.forks.length, offset, version }]
  }
  /** Starts a new owner, lets the log grow to `end`, and returns a function that starts a reader. */
  const open = async (end: number) => {
    const openedAt = log.isShared ? Number.POSITIVE_INFINITY : log.end
    const history: PartitionHistory = {
      openedAt,
      forks: () => log.forks,
      expose: () => Effect.void,
      fork: () => Effect.sync(() => fork(openedAt))
    }
    log.end = end
    const life = await run(LogLife.open(shard, topic, positions, undefined, history))
    return async (sink: TestSink) => {
      const position = new ReaderPosition(job, sink, { topic, shard, life, positions })
      await run(position.resume())
      return position
    }
  }
  /** Like `open`, and returns the ranges that the sink is given. */
  const read = async (end: number, sink: TestSink = database) => {
    const position = await (await open(end))(sink)
    const sent: Array<string> = []
    while (position.offset < end) {
      await run(position.follow())
      position.passRemoved()
      const { offset, place } = position
      if (offset >= end) continue
      const until = await run(position.claim(offset, Math.min(log.end, position.until)))
      sent.push(`${place.logId}: ${offset}-${until}`)
      const last = markers.has(until - 1) ? until - 2 : until - 1
      rows.set(place.logId, Math.max(last + 1, rows.get(place.logId) ?? 0))
      position.pass(until, last)
    }
    position.save()
    return sent
  }
  /** Puts the log and the stored position back. */
  const rewind = (end: number, position = end) => {
    log.end = end
    positions.set(1, 0, position, "r")
  }
  const checksumsFrom = () => positions.get(1, 0, "r/checksums")
  return { checksumsFrom, database, fork, log, markers, nodesById, notes, open, read, rewind, rows, tally }
}

it("records before a fork keep their log id, and later ones get another", async () => {
  const { fork, notes, read, rewind } = await world()
  expect(await read(600)).toEqual(["51: 0-600"])
  rewind(100, 50)
  fork(100)
  expect(await read(800)).toEqual(["51: 50-100", "517: 100-800"])
  expect(await read(900)).toEqual(["517: 800-900"])
  expect(notes).toEqual(["partition 0 of orders has a new history from offset 100 on: the connector continues from offset 50"])
})

it("a position beyond a fork goes back to it, also if a later fork is the lower one", async () => {
  const { fork, read } = await world()
  await read(600, {})
  fork(400)
  fork(300)
  expect(await read(800, {})).toEqual(["518: 300-800"])
})

it.each([
  [9, "517: 0-800"],
  [11, "517: 500-800"]
])("a start offset goes back only to a fork that is newer than the definition (revision %i)", async (revision, sent) => {
  const { fork, read } = await world("orders", { startOffsets: { 1: [500] }, revision })
  fork(0)
  expect(await read(800)).toEqual([sent])
})

it("a stored position that the log has never reached proves that the log has lost records", async () => {
  const { read, rewind } = await world()
  await read(600, {})
  rewind(100, 600)
  expect(await read(300, {})).toEqual(["517: 100-300"])
})

it("rows that the sink has lost are sent again, across a fork and without any row of a position", async () => {
  const { database, fork, read, rows } = await world("orders", { startOffsets: { 1: [20] } })
  await read(100)
  fork(100)
  await read(200)
  rows.delete("517")
  rows.set("51", 70)
  expect(await read(200)).toEqual(["51: 70-100", "517: 100-200"])
  rows.clear()
  expect(await read(200)).toEqual(["51: 20-100", "517: 100-200"])
  rows.clear()
  expect(await read(210, { ...database, targetId: 2 })).toEqual(["517: 200-210"])
})

it("lost rows that the connector's own topic no longer has are counted once", async () => {
  const { log, read, rewind, rows, tally } = await world("connector.c")
  await read(200)
  log.start = 180
  rewind(200, 150)
  await read(200)
  expect(tally.skipped).toBe(0)
  rows.set("51", 100)
  expect(await read(200)).toEqual(["51: 180-200"])
  rows.set("51", 100)
  await read(200)
  expect(tally.skipped).toBe(80)
})

it.each([0, 100])("offsets that retention removed unread are not also a loss of the target (%i were sent)", async (sent) => {
  const { log, notes, read, tally } = await world()
  await read(sent)
  log.start = log.end = 150
  await read(150)
  await read(150)
  expect([tally.skipped, notes]).toEqual([150 - sent, ["retention removed offsets of orders before they were read"]])
})

it("an expired transaction marker is not a loss of the target", async () => {
  const { log, markers, notes, read, rows, tally } = await world()
  markers.add(100)
  await read(101)
  log.start = 101
  await read(101)
  expect(notes).toEqual([])
  rows.set("51", 90)
  await read(101)
  expect(tally.skipped).toBe(10)
})

it("checksums begin after the records that an earlier release may have sent, and go back only with a fork", async () => {
  const { checksumsFrom, fork, nodesById, read, rewind } = await world()
  const after = (end: number) => read(end, { namesRecords: true }).then(checksumsFrom)
  nodesById.set(2, { version: "0.7.0" })
  expect(await after(100)).toBeUndefined()
  nodesById.set(2, { version: "0.7.1" })
  rewind(100, 80)
  expect([await after(200), await after(300)]).toEqual([100, 100])
  rewind(60, 50)
  fork(60)
  expect(await after(400)).toBe(60)
})

it("checksums begin after a request that was under way when the last node was upgraded", async () => {
  const { checksumsFrom, nodesById, open } = await world()
  nodesById.set(2, { version: "0.7.0" })
  const start = await open(100)
  await run((await start({ namesRecords: true })).expose(100))
  nodesById.set(2, { version: "0.7.1" })
  await start({ namesRecords: true })
  expect(checksumsFrom()).toBe(100)
})

it.each([
  ["from the first record on", false, false, 0],
  ["also while it is paused", true, false, 0],
  ["except in a shared store", false, true, undefined]
])("the ids of a new reader have checksums %s", async (_, isPaused, isShared, expected) => {
  const { checksumsFrom, log, open } = await world("orders", { isPaused })
  Object.assign(log, { end: 100, isShared })
  await (await open(100))({ namesRecords: true })
  expect(checksumsFrom()).toBe(expected)
})

it("outputs get shared ids only after the records that an earlier release may have read", async () => {
  const { nodesById, open } = await world()
  const sharedIdsFrom = async (end: number) => (await (await open(end))({ sharesIds: true })).sharedIdsFrom
  expect(await sharedIdsFrom(100)).toBeUndefined()
  for (const node of nodesById.values()) node.version = "0.9.0"
  for (const end of [200, 300]) expect(await sharedIdsFrom(end)).toBe(200)
})

it("delays the trims of an own topic while a mirror asks for the position, also across a restart", async () => {
  const start = await (await world("connector.c")).open(100)
  let position = await start({})
  const trimAt = (minute: number) => position.trim.next(minute, minute * 60_000)
  // A site also reads its own reports.
  position.report()
  expect(trimAt(1)).toBe(1)
  position.trim.noteMirror()
  expect(trimAt(2)).toBe(0)
  position = await start({})
  expect([11, 12].map(trimAt)).toEqual([0, 2])
  position.trim.noteMirror()
  expect([22, 23, 32, 33].map(trimAt)).toEqual([12, 0, 22, 33])
})

it("keeps a limited size of sent records for a mirror, and none in memory", async () => {
  const { log, open } = await world("connector.c")
  const { trim } = await (await open(100))({})
  const record: LogRecord = {
    topic: "t",
    partition: 0,
    offset: 0,
    timestampMs: 0,
    key: undefined,
    value: Buffer.alloc(2 ** 20),
    headers: []
  }
  const trimAfter32MiB = (offset: number) => {
    trim.noteMirror()
    trim.noteSent(Array(32).fill(record))
    return trim.next(offset, 0)
  }
  expect([1, 2, 3, 4, 5].map(trimAfter32MiB)).toEqual([0, 0, 1, 0, 3])
  log.engine = "memory"
  expect(trimAfter32MiB(6)).toBe(6)
})

it.each([
  ["in one log", { logId: "2", run: "b", offset: 120 }, ["2/b: 120-150"]],
  ["across a switch", { logId: "1", run: "a", offset: 80 }, ["1/a: 80-100", "2/b: 100-150"]],
  ["but not among the records that a restore has lost", { logId: "1", run: "b", offset: 600 }, ["2/b: 100-150"]],
  ["across a new start", { logId: "2", run: "a", offset: 170 }, ["2/a: 170-200", "2/b: 100-150"]]
])("looks for uncopied refusals %s", (_, copied, expected) => {
  const ranges = refusalRangesOf(copied, { logId: "2", run: "b", startOffset: 100, offset: 150, until: 200 })
  expect(ranges.map(({ from, logId, run, until }) => `${logId}/${run}: ${from}-${until}`)).toEqual(expected)
})
