import { StreamPositions } from "@effectmq/messaging/bound/StreamPositions"
import { systemTime } from "@effectmq/runtime/clock/Time"
import type { JobPosition } from "@effectmq/schemas/metadata/SourceJob"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import type { Fork } from "@effectmq/schemas/state/PartitionForks"
import * as MemoryEngine from "@effectmq/storage/MemoryEngine"
import type { PartitionHistory } from "@effectmq/storage/ports/PartitionHistory"
import type { Shard } from "@effectmq/storage/Shard"
import * as Effect from "effect/Effect"
import { expect, it, onTestFinished } from "vitest"
import * as Exit from "effect/Exit"
import * as Scope from "effect/Scope"
import { type LogRecord, Outage, type Sink } from "../src/Connector.js"
import type { Job, JobSettings } from "../src/jobs/Job.js"
import { refusalRangesOf } from "../src/positions/jobBranches.js"
import { LogLife } from "../src/positions/LogLife.js"
import { ReaderPosition } from "../src/positions/ReaderPosition.js"

const run = Effect.runPromise

type TestSink = Pick<Sink, "namesRecords" | "position" | "sharesIds" | "storedPosition" | "targetId">

/** A log with the id 51, and a sink that stores a position for each log id, as PostgreSQL does. */
const world = async (name = "orders", settings: Partial<JobSettings> = {}) => {
  const scope = await run(Scope.make())
  onTestFinished(() => run(Scope.close(scope, Exit.void)))
  const engine = await run(Scope.provide(MemoryEngine.make(), scope))
  const table = await run(
    engine.open({ tenant: "default", topic: "p", partition: 0 }, { durability: "fsync", cleanup: "compact" })
  )
  const positions = await run(StreamPositions.open(table, systemTime))
  const markers = new Set<number>()
  const log = {
    createdAtMs: 5,
    start: 0,
    end: 0,
    engine: "file",
    isShared: false,
    forks: [] as ReadonlyArray<Fork>
  }
  const shard = { id: { partition: 0 }, startOffset: () => log.start, committedOffset: () => log.end } as Shard
  const topic = () => ({ name, topicId: 1, createdAtMs: log.createdAtMs, engine: log.engine, cleanup: "delete" }) as Topic
  const notes: Array<string> = []
  const tally = { skipped: 0 }
  const note = (text: string) => void notes.push(text)
  const byName = new Map<string, object>()
  /** Makes the log a copy up to `endOffset` of a source that has reported this position. */
  const failOver = (position: JobPosition, endOffset: number) => {
    const define = (key: string, value: object) =>
      byName.set(key, { revision: 1, value: JSON.stringify({ sourceTopicId: "t", ...value }) })
    define(name, { topicId: 1, mirror: "m", mirrorId: "m", sourceClusterId: "c", seals: [{ endOffset }] })
    define(`m/${settings.sharedId}/${name}`, { positions: [position], askedAtVersion: 0 })
  }
  const host = {
    metadata: { image: () => ({ definitions: { setOf: () => ({ byName }) } }) }
  } as unknown as Job["host"]
  const job = { kind: "connector", name: "c", host, settings: { run: "r", startOffsets: {}, ...settings }, tally, note } as Job
  const rows = new Map<string, number>()
  const database = { targetId: 1, position: ({ logId }: { logId: string }) => Effect.sync(() => rows.get(logId)) }
  const fork = (offset: number, version = 10) => {
    log.forks = [...log.forks, { id: 7 + log.forks.length, offset, version }]
  }
  /** Starts a new owner, lets the log grow to `end`, and returns a function that starts a reader. */
  const open = async (end: number) => {
    const openedAt = log.end
    const history: PartitionHistory = {
      get openedAt() {
        return log.isShared ? Number.POSITIVE_INFINITY : openedAt
      },
      forks: () => log.forks,
      expose: () => Effect.void,
      fork: () => Effect.sync(() => fork(openedAt)),
      forkPrivately: () => Effect.die("no private fork is needed"),
      openings: () => [],
      recordOpenings: () => Effect.void
    }
    log.end = end
    const life = await run(LogLife.open(shard, topic, positions, undefined, history))
    return async (sink: TestSink, onReportable?: (position: ReaderPosition) => void) => {
      const position = new ReaderPosition(job, sink, { topic, shard, life, positions })
      await run(position.resume(() => onReportable?.(position)))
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
  return { checksumsFrom, database, failOver, fork, log, markers, notes, open, read, rewind, rows, tally }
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

it("names its history to a mirror, unless it has forked since the mirror may have asked", async () => {
  const { open, read, rewind } = await world()
  const historyId = async () => (await (await open(300))({})).historyId
  await read(300, {})
  expect(await historyId()).toBe(0)
  rewind(100, 600)
  expect(await historyId()).toBeUndefined()
  expect(await historyId()).toBe(7)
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
  const { checksumsFrom, fork, read, rewind } = await world()
  const after = (end: number) => read(end, { namesRecords: true }).then(checksumsFrom)
  // An earlier release has stored a position, and no offset for checksums.
  await read(100, {})
  expect(checksumsFrom()).toBeUndefined()
  rewind(100, 80)
  expect([await after(200), await after(300)]).toEqual([100, 100])
  rewind(60, 50)
  fork(60)
  expect(await after(400)).toBe(60)
})

it("checksums begin after a request that was under way when the log left a shared store", async () => {
  const { checksumsFrom, log, open } = await world()
  log.isShared = true
  const start = await open(100)
  await run((await start({ namesRecords: true })).expose(100))
  log.isShared = false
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
  const { open, read } = await world()
  const sharedIdsFrom = async (end: number) => (await (await open(end))({ sharesIds: true })).sharedIdsFrom
  await read(100, {})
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

const siteAfter = async (source: ReaderPosition, endOffset: number, createdAtMs: number) => {
  const site = await world("orders", { sharedId: "s" })
  site.log.createdAtMs = createdAtMs
  site.failOver(source.report(), endOffset)
  return site
}

it("a site continues under the name of each branch of its source, after a restore and after a switch", async () => {
  const a = await world()
  await a.read(50)
  a.fork(100)
  const b = await siteAfter(await (await a.open(200))({}), 200, 6)
  const c = await siteAfter(await (await b.open(300))({}), 300, 7)
  const inherited = ["51: 50-100", "517: 100-200", "61: 200-300"]
  expect(await b.read(300)).toEqual(inherited)
  expect(await c.read(400)).toEqual([...inherited, "71: 300-400"])
  for (const logId of ["61", "71"]) c.rows.delete(logId)
  c.rows.set("517", 150)
  expect(await c.read(400)).toEqual(["517: 150-200", "61: 200-300", "71: 300-400"])
})

it("a site keeps the names of its source before a fork of its own", async () => {
  const b = await siteAfter(await (await (await world()).open(100))({}), 100, 6)
  await (await b.open(200))({})
  b.fork(150)
  expect(await b.read(200)).toEqual(["51: 0-100", "61: 100-150", "617: 150-200"])
})

it("reports a private fork also while the target is down", async () => {
  const { log, open } = await world()
  log.isShared = true
  log.forks = [{ id: 7, offset: 100, version: 1, within: 0 }]
  const start = await open(200)
  await start({ storedPosition: () => Effect.succeed({ until: 150, evidence: undefined }) })
  const reports: Array<JobPosition> = []
  const down = { storedPosition: () => Effect.fail(new Outage("down")) }
  await expect(start(down, (position) => reports.push(position.report()))).rejects.toThrow("down")
  expect(reports).toEqual([{ offset: 0, logId: "517", earlier: [{ logId: "51", until: 100 }] }])
})

it("reports a limited number of branches, and only one that retention has removed", async () => {
  const { fork, log, open, read } = await world()
  for (let offset = 1; offset <= 20; offset++) fork(offset)
  await read(30)
  const position = await (await open(30))({})
  expect(position.report().earlier).toHaveLength(16)
  log.start = 19
  expect(position.report().earlier?.map(({ until }) => until)).toEqual([19, 20])
})

const [switched, restored] = ["a", "b"].map((run) => [{ logId: "1", run, until: 100 }])

it.each([
  ["in one log", { logId: "2", run: "b", offset: 120, earlier: switched }, switched, ["2/b: 120-150"]],
  ["across a switch", { logId: "1", run: "a", offset: 80 }, switched, ["1/a: 80-100", "2/b: 100-150"]],
  ["but not among the records that a restore has lost", { logId: "1", run: "b", offset: 600 }, restored, ["2/b: 100-150"]],
  ["across a new start", { logId: "2", run: "a", offset: 170, earlier: switched }, switched, ["2/a: 170-200", "2/b: 100-150"]],
  [
    "under a third name",
    { logId: "1", run: "a", offset: 80 },
    [...switched, { logId: "3", run: "c", until: 120 }],
    ["1/a: 80-100", "3/c: 100-120", "2/b: 120-150"]
  ]
])("looks for uncopied refusals %s", (_, copied, earlier, expected) => {
  const ranges = refusalRangesOf(copied, { logId: "2", run: "b", earlier, offset: 150, until: 200 })
  expect(ranges.map(({ from, logId, run, until }) => `${logId}/${run}: ${from}-${until}`)).toEqual(expected)
})
