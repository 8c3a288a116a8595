/** A data directory is replaced by an older copy, while the targets keep their records. */
import type { StreamPositions } from "@effectmq/messaging/bound/StreamPositions"
import { emptyImage } from "@effectmq/metadata/core/image/Image"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import { markerBatch } from "@effectmq/schemas/record/TransactionMarker"
import type { Fork, Opening } from "@effectmq/schemas/state/PartitionForks"
import type { PartitionHistory } from "@effectmq/storage/ports/PartitionHistory"
import type { Shard } from "@effectmq/storage/Shard"
import * as Effect from "effect/Effect"
import { describe, expect, it } from "vitest"
import type { LogRecord, Sink, StoredPosition } from "../src/Connector.js"
import type { Job } from "../src/jobs/Job.js"
import { LogLife } from "../src/positions/LogLife.js"
import { ReaderPosition } from "../src/positions/ReaderPosition.js"

const run = Effect.runPromise

/** Each record has a number as its value and its time. A marker has the number 0, and compaction leaves undefined. */
interface Directory {
  start: number
  readonly log: Array<number | undefined>
  readonly positions: Map<string | undefined, number | undefined>
  forks: ReadonlyArray<Fork>
  openings: ReadonlyArray<Opening> | undefined
}

const batchOf = (number: number, offset: number): Buffer => {
  const builder = new RecordBatchBuilder({ sizeBytes: 0 })
  builder.append(number, undefined, Buffer.from(String(number)))
  const marker = { producerId: 1, producerEpoch: 0, coordinatorEpoch: 0, isCommit: true }
  const batch = number === 0 ? markerBatch(marker, 0) : builder.finish()
  batch.writeBigInt64BE(BigInt(offset))
  return batch
}

const shardOf = (directory: Directory) => {
  const { log } = directory
  const read = (from: number) => {
    const at = log.findIndex((number, offset) => offset >= from && number !== undefined)
    return Effect.succeed({ batches: at < 0 ? [] : [batchOf(log[at] as number, at)], nextOffset: at < 0 ? log.length : at + 1 })
  }
  const end = () => log.length
  return {
    id: { partition: 0 },
    startOffset: () => directory.start,
    committedOffset: end,
    endOffset: end,
    read
  } as unknown as Shard
}

/** It stores a position as PostgreSQL does, or claims ranges as Parquet does. */
class Target {
  readonly numbers: Array<number> = []
  /** Release 0.7.0 stores none. */
  storesEvidence = true
  private readonly storedByLog = new Map<string, StoredPosition>()
  private readonly rangesByLog = new Map<string, Map<number, number>>()
  private readonly files = new Set<string>()

  constructor(private readonly kind: string) {}

  get sink(): Pick<Sink, "position" | "ranges" | "storedPosition"> {
    const storedPosition: Sink["storedPosition"] = ({ logId }) => Effect.sync(() => this.storedByLog.get(logId))
    if (this.kind === "position")
      return { storedPosition, position: ({ logId }) => Effect.sync(() => this.storedByLog.get(logId)?.until) }
    const rangesOf = (logId: string) => this.rangesByLog.get(logId) ?? new Map<number, number>()
    const ranges: Sink["ranges"] = {
      lastFrom: ({ logId }, position) =>
        Effect.sync(() => [...rangesOf(logId)].findLast(([, until]) => until > position)?.[0] ?? position),
      claim: ({ logId }, from, until) =>
        Effect.sync(() => {
          const claimed = rangesOf(logId).get(from) ?? until
          this.rangesByLog.set(logId, rangesOf(logId).set(from, claimed))
          return claimed
        })
    }
    return { storedPosition, ranges }
  }

  write(logId: string, from: number, end: number, records: ReadonlyArray<LogRecord>, evidenceAt: (until: number) => string) {
    const stored = this.storedByLog.get(logId)
    const isRange = this.kind === "ranges"
    const fresh = records.filter(({ offset }) => (isRange ? !this.files.has(`${logId}/${from}`) : offset >= (stored?.until ?? 0)))
    if (fresh.length === 0) return
    this.files.add(`${logId}/${from}`)
    this.numbers.push(...fresh.map(({ timestampMs }) => timestampMs))
    const until = isRange ? end : fresh[fresh.length - 1].offset + 1
    this.storedByLog.set(logId, { until, evidence: this.storesEvidence ? evidenceAt(until) : stored?.evidence })
  }
}

class Broker {
  directory: Directory = { start: 0, log: [], positions: new Map(), forks: [], openings: undefined }
  undecidedRecords = "stop"
  readonly notes: Array<string> = []
  private count = 0
  private lastId = 100
  private openedAt = 0
  private life: LogLife | undefined

  append(count: number): void {
    for (let at = 0; at < count; at++) this.directory.log.push(++this.count)
  }

  copy(): Directory {
    return structuredClone(this.directory)
  }

  start(copy?: Directory): void {
    const directory = (this.directory = structuredClone(copy ?? this.directory))
    const offset = (this.openedAt = directory.log.length)
    directory.openings &&= [...directory.openings.filter((one) => one.offset < offset), { id: ++this.lastId, offset }]
    this.life = undefined
  }

  restore(backup: Directory): void {
    this.start({ ...backup, forks: [...backup.forks, { id: ++this.lastId, offset: backup.log.length, version: 1 }] })
  }

  compact(from: number, until: number, keptOffset: number): void {
    for (let offset = from; offset < until; offset++) if (offset !== keptOffset) this.directory.log[offset] = undefined
  }

  /** Runs a connector until it has sent the whole log, unless it is paused. */
  async send(target: Target, name = "r", isPaused = false): Promise<void> {
    const { directory, openedAt } = this
    const shard = shardOf(directory)
    const topic = () => ({ name: "orders", topicId: 1, createdAtMs: 5, engine: "file", cleanup: "delete" }) as Topic
    const set = (_: number, __: number, value: number | undefined, key?: string) => void directory.positions.set(key, value)
    const get = (_: number, __: number, key?: string) => directory.positions.get(key)
    const positions = { get, set, store: () => Effect.void } as unknown as StreamPositions
    const history: PartitionHistory = {
      openedAt,
      forks: () => directory.forks,
      expose: () => Effect.void,
      fork: () => Effect.die("no common fork is needed"),
      openings: () => directory.openings ?? [],
      recordOpenings: () => Effect.sync(() => void (directory.openings ??= [{ id: ++this.lastId, offset: openedAt }])),
      forkPrivately: (offset, within, id = ++this.lastId) =>
        Effect.sync(() => {
          directory.forks = [...directory.forks, { id, offset, version: 1, within }]
          return directory.forks[directory.forks.length - 1]
        })
    }
    this.life ??= await run(LogLife.open(shard, topic, positions, undefined, history))
    const settings = { run: name, startOffsets: {}, isPaused }
    const metadata = { image: () => emptyImage }
    const host = { metadata, currentSettings: () => ({ "connectors.undecidedRecords": this.undecidedRecords }) }
    const note = (text: string) => this.notes.push(text)
    const job = { kind: "connector", name, host, settings, tally: { skipped: 0 }, note } as unknown as Job
    const position = new ReaderPosition(job, target.sink, { topic, shard, life: this.life, positions })
    await run(position.resume())
    while (!isPaused) {
      await run(position.follow())
      position.passRemoved()
      const { offset: from, place } = position
      if (from >= directory.log.length) break
      const recordsUntil = (until: number) =>
        directory.log
          .slice(from, until)
          .map((number, at) => ({ offset: from + at, timestampMs: number ?? 0, value: Buffer.from(String(number)) }) as LogRecord)
          .filter(({ timestampMs }) => timestampMs > 0)
      let until = Math.min(from + 64, directory.log.length, position.until)
      if (recordsUntil(until).length > 0) until = await run(position.claim(from, until))
      const records = recordsUntil(until)
      const evidence = await run(position.evidenceFor(records, until))
      if (evidence !== undefined) target.write(place.logId, from, until, records, evidence.textAt)
      evidence?.settle()
      position.pass(until, records.at(-1)?.offset)
    }
    position.save()
  }
}

const numbers = (from: number, to: number) => Array.from({ length: to - from + 1 }, (_, at) => from + at)

describe.each(["position", "ranges"])("a target with a %s", (kind) => {
  /** The copy has the numbers up to 100, and the target those up to 600. */
  const sent = async (before: "running" | "paused" | "missing" = "running", isRestarted = false) => {
    const [broker, target] = [new Broker(), new Target(kind)]
    broker.append(90)
    broker.start()
    if (before !== "missing") await broker.send(target, "r", before === "paused")
    broker.append(10)
    const copy = broker.copy()
    if (isRestarted) broker.start()
    broker.append(500)
    await broker.send(target)
    const repeated = () => target.numbers.length - new Set(target.numbers).size
    return { broker, copy, repeated, target }
  }

  it.each([
    ["running", false, 3],
    ["running", true, 900],
    ["paused", false, 900]
  ] as const)(
    "gets each record once (the connector was %s, a restart followed the copy: %s, %i new)",
    async (before, isRestarted, count) => {
      const { broker, copy, target } = await sent(before, isRestarted)
      broker.start(copy)
      broker.append(count)
      for (let round = 0; round < 2; round++) {
        broker.start()
        await broker.send(target)
        expect(target.numbers).toEqual(numbers(1, 600 + count))
      }
    }
  )

  it.each([3, 900])("gets each record once if the copy is backed up and restored after %i records", async (count) => {
    const { broker, copy, target } = await sent()
    broker.start(copy)
    broker.append(count)
    broker.restore(broker.copy())
    broker.append(5)
    await broker.send(target)
    expect(target.numbers).toEqual(numbers(1, 605 + count))
  })

  it.each([
    [3, true],
    [900, true],
    [900, false]
  ])("misses none of %i records if the copy lacks the connector (restored: %s)", async (count, isRestored) => {
    const { broker, copy, repeated, target } = await sent("missing")
    broker.start(copy)
    broker.append(count)
    if (isRestored) broker.restore(broker.copy())
    else broker.start()
    await broker.send(target, "again")
    expect([...new Set(target.numbers)]).toEqual(numbers(1, 600 + count))
    expect(repeated()).toBeLessThan(500 / 4)
  })

  it.each([
    ["is known to both", 0],
    ["is known only to the log", 20]
  ])("gets nothing twice after a restore, if the backup's opening %s", async (_, restarts) => {
    const { broker, copy, target } = await sent()
    for (let round = 0; round < restarts; round++) {
      broker.start()
      broker.append(1)
      await broker.send(target)
    }
    broker.restore({ ...copy, openings: copy.openings?.map((opening) => ({ ...opening, offset: 0 })) })
    broker.append(700)
    await broker.send(target)
    expect(target.numbers).toEqual(numbers(1, 1300 + restarts))
  })

  it("waits for the operator after the restore of a backup without the connector, and then gets nothing twice", async () => {
    const { broker, copy, target } = await sent("missing")
    broker.restore(copy)
    broker.append(700)
    await expect(broker.send(target)).rejects.toThrow(/to 99 of partition 0 of orders.*set connectors.undecidedRecords/)
    broker.undecidedRecords = "skip"
    await broker.send(target)
    expect(broker.notes.join()).toContain("they are skipped")
    broker.undecidedRecords = "stop"
    broker.start()
    broker.append(1)
    await broker.send(target)
    expect(target.numbers).toEqual(numbers(1, 1301))
  })

  it("does not skip a new record that has the time of a lost one", async () => {
    const { broker, copy, target } = await sent("missing")
    broker.start(copy)
    broker.directory.log.push(100)
    broker.restore(broker.copy())
    await expect(broker.send(target, "again")).rejects.toThrow("set connectors.undecidedRecords")
    broker.undecidedRecords = "repeat"
    await broker.send(target, "again")
    expect(target.numbers.slice(-2)).toEqual([100, 100])
    expect(broker.notes.join()).toContain("they are sent again")
    const { length } = target.numbers
    broker.undecidedRecords = "stop"
    broker.start()
    await broker.send(target, "again")
    expect(target.numbers).toHaveLength(length)
  })

  it.each(["running", "missing"] as const)(
    "gets a record whose neighbours were compacted (the connector was %s)",
    async (before) => {
      const { broker, copy, target } = await sent(before)
      broker.start(copy)
      broker.append(600)
      broker.compact(0, 699, 101)
      broker.start()
      await broker.send(target)
      expect(target.numbers).toEqual([...numbers(1, 600), 602, 1200])
    }
  )

  it.each([true, false])("is not misled by compaction and retention alone (openings are known: %s)", async (hasOpenings) => {
    const { broker, target } = await sent()
    broker.append(1)
    broker.compact(0, 600, 301)
    broker.directory.start = 200
    if (!hasOpenings) {
      broker.directory.openings = undefined
      broker.undecidedRecords = "skip"
    }
    broker.start()
    await broker.send(target, "again")
    expect([target.numbers, broker.directory.forks]).toEqual([numbers(1, 601), []])
  })

  it("gets a record that has the offset of a lost marker", async () => {
    const [broker, target] = [new Broker(), new Target(kind)]
    broker.append(2)
    const copy = broker.copy()
    broker.directory.log.push(0)
    await broker.send(target)
    broker.start(copy)
    broker.append(1)
    broker.start()
    await broker.send(target)
    expect(target.numbers).toEqual([1, 2, 3])
  })

  it("does not make another target repeat records", async () => {
    const { broker, copy, target } = await sent()
    const other = new Target(kind)
    broker.start(copy)
    broker.append(50)
    await broker.send(other, "other")
    await broker.send(target)
    broker.append(1)
    await broker.send(other, "other")
    expect(other.numbers).toEqual([...numbers(1, 100), ...numbers(601, 651)])
  })

  it("gets each record once after a second rollback to a copy that had not found the first", async () => {
    const { broker, copy, target } = await sent()
    broker.start(copy)
    broker.append(20)
    const second = broker.copy()
    broker.append(20)
    await broker.send(target)
    broker.start(second)
    broker.append(30)
    await broker.send(target)
    expect(target.numbers).toEqual(numbers(1, 670))
  })

  it("needs one fork however often an idle log is opened", async () => {
    const { broker, copy, target } = await sent()
    for (const directory of [copy, undefined, undefined]) {
      broker.start(directory)
      await broker.send(target)
    }
    expect(broker.directory.forks).toMatchObject([{ offset: 100 }])
  })

  it("has a position without evidence accepted, unless the log has never reached it", async () => {
    const { broker, target } = await sent()
    target.storesEvidence = false
    for (const isRestarted of [false, false, true]) {
      if (isRestarted) broker.start()
      broker.append(10)
      await broker.send(target)
    }
    expect(broker.directory.forks).toEqual([])
    broker.start()
    broker.append(5)
    const copy = broker.copy()
    broker.append(15)
    await broker.send(target)
    target.storesEvidence = true
    broker.start(copy)
    broker.append(50)
    await broker.send(target)
    expect([...new Set(target.numbers)]).toEqual(numbers(1, 700))
  })
})
