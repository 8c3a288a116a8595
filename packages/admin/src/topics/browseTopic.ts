/**
 * One page of a stored topic, merged over its partitions by time.
 *
 * Invariants
 * - A page has every matching record of the range that it reports, so pages that follow each other skip and repeat nothing.
 * - Within a partition the order is that of the offsets, whatever the timestamps say.
 * - A request reads a bounded number of records and bytes, and keeps no more than one page.
 */
import type { BrowseQuery } from "@effectmq/schemas/admin/Queries"
import { decodedSizeOf, shardFinder, TopicReader, type TopicRecord } from "@effectmq/topics/TopicReader"
import type { BrowsedRecord, RecordPage } from "@effectmq/schemas/admin/Records"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import { makePause, pauseOf, Steps } from "@effectmq/runtime/scheduler/Steps"
import { nextTurnOf } from "@effectmq/runtime/scheduler/turns"
import * as Effect from "effect/Effect"
import type { RecordCodecs } from "../Protocol.js"
import { keyMatcherOf, textMatcherOf, viewOf } from "./browsedRecord.js"

type Wanted = typeof BrowseQuery.Type

/** Of one request, shared evenly by its partitions. Each may do one read. */
const budget = { records: 100_000, bytes: 64 * 1024 * 1024, ms: 2000, lastReadMs: 1000 }
const partitionMsMax = 4000
const readBytesMax = 128 * 1024
/** Reading backwards goes by windows of offsets that hold about so many bytes. */
const windowBytes = 512 * 1024
const windowRecordsMax = 2000

/** What is covered of one partition. */
interface Range {
  from: number
  to: number
  readonly startOffset: number
  endOffset: number
}

/** The best `limit` records so far. */
class Page {
  /** `rank`: lower is nearer to the end that is read. It never falls within a partition. */
  readonly kept: Array<{ readonly rank: number; readonly record: BrowsedRecord }> = []
  scanned = 0

  constructor(
    private readonly limit: number,
    private readonly evicted: (record: BrowsedRecord) => void
  ) {}

  takes(rank: number): boolean {
    return this.kept.length < this.limit || rank < this.kept[this.limit - 1].rank
  }

  add(rank: number, record: BrowsedRecord): void {
    this.kept.splice(this.kept.findLastIndex((one) => one.rank <= rank) + 1, 0, { rank, record })
    for (const { record } of this.kept.splice(this.limit)) this.evicted(record)
  }
}

const offsetsIn = (cursor: string | undefined, { partitions }: Topic): ReadonlyArray<number | undefined> =>
  cursor?.split(",", partitions).map((text) => (text === "" ? undefined : Number(text))) ?? []

export const browseTopic = (topic: Topic, wanted: Wanted, codecs: RecordCodecs | undefined) =>
  Effect.gen(function* () {
    const decode = codecs?.decoder(topic)
    const decodeKey = codecs?.keyDecoder(topic)
    const all = Array.from({ length: topic.partitions }, (_, partition) => partition)
    const partitions = wanted.partition === undefined ? all : [wanted.partition]
    const find = yield* shardFinder(topic, partitions)
    const [fromOffsets, toOffsets] = [offsetsIn(wanted.from, topic), offsetsIn(wanted.to, topic)]
    const isBackwards = wanted.end === "newest"
    const [hasKey, hasText] = [keyMatcherOf(wanted), textMatcherOf(wanted)]
    const isWhole = wanted.whole !== undefined
    const untilMs = performance.now() + budget.ms
    const steps = new Steps("admin.browse-topic")
    const ranges = new Map<number, Range>()
    /** By partition: the first record, in the order of reading, for which the page has no room. */
    const firstEvicted = new Map<number, number>()
    const page = new Page(isWhole ? 1 : wanted.limit, ({ offset, partition }) => firstEvicted.set(partition, offset))
    const unavailable: Array<RecordPage["unavailable"][number]> = []

    const scan = (partition: number) =>
      Effect.gen(function* () {
        const shard = yield* find(partition)
        const [startOffset, endOffset] = [shard?.startOffset() ?? 0, shard?.committedOffset() ?? 0]
        const since =
          wanted.sinceMs === undefined || shard === undefined || startOffset === endOffset
            ? 0
            : yield* shard.offsetForTimestamp(wanted.sinceMs)
        const high = Math.max(startOffset, Math.min(endOffset, toOffsets[partition] ?? endOffset))
        const low = Math.min(high, Math.max(startOffset, since, wanted.offset ?? 0, fromOffsets[partition] ?? 0))
        const first = isBackwards ? high : low
        const range: Range = { from: first, to: first, startOffset, endOffset }
        ranges.set(partition, range)

        const reader = new TopicReader(topic, partition, shard)
        const left = { records: budget.records / partitions.length, bytes: budget.bytes / partitions.length }
        let rank = Number.NEGATIVE_INFINITY
        const hasRoom = () => !firstEvicted.has(partition) && page.takes(rank)
        /** Answers false if it stopped early, because the page has no more room or the time is up. */
        const visit = (records: ReadonlyArray<TopicRecord>) =>
          Effect.gen(function* () {
            for (const record of records) {
              rank = Math.max(rank, isBackwards ? -record.timestampMs : record.timestampMs)
              if (!hasRoom()) return false
              const key = record.key && decodeKey && (yield* decodeKey(record.key))
              const isCandidate = hasKey(record, key)
              const value = isCandidate && record.value && decode ? yield* decode(record.value, record.headers) : undefined
              // Other partitions may have filled the page meanwhile.
              if (!hasRoom()) return false
              page.scanned++
              left.records--
              if (isCandidate && hasText(record, { key, value })) page.add(rank, viewOf(record, { key, value }, isWhole))
              if (isBackwards) range.from = record.offset
              else range.to = record.offset + 1
              if (!steps.isTimeOver()) continue
              if (performance.now() > untilMs + budget.lastReadMs) return false
              yield* pauseOf(steps)
            }
            return true
          })
        const read = (from: number) =>
          Effect.map(
            Effect.andThen(nextTurnOf("admin.browse-topic"), reader.read(from, { bytesMax: readBytesMax })),
            (result) => {
              for (const record of result.records) left.bytes -= decodedSizeOf(record)
              return result
            }
          )
        const mayGoOn = () => left.records > 0 && left.bytes > 0 && performance.now() < untilMs

        if (!isBackwards) {
          while (range.to < high) {
            const from = range.to
            const { nextOffset, records } = yield* read(from)
            // An open transaction ends what can be read.
            if (nextOffset === from) range.endOffset = from
            if (nextOffset === from || !(yield* visit(records.filter(({ offset }) => offset < high)))) return
            range.to = Math.min(high, nextOffset)
            if (!mayGoOn()) return
          }
          return
        }
        for (let size = Math.min(wanted.limit + 1, 16); range.from > low;) {
          const [from, to] = [Math.max(low, range.from - size), range.from]
          const window: Array<TopicRecord> = []
          let [at, bytes] = [from, 0]
          while (at < to && (size === 1 || bytes < 16 * windowBytes)) {
            const { nextOffset, records } = yield* read(at)
            if (nextOffset === at) range.endOffset = range.to = Math.min(range.to, at)
            for (const record of records.filter(({ offset }) => offset < to)) {
              window.push(record)
              bytes += decodedSizeOf(record)
            }
            at = nextOffset === at ? to : nextOffset
          }
          if (at < to) {
            size = Math.ceil(size / 16)
            continue
          }
          if (!(yield* visit(window.reverse()))) return
          range.from = from
          if (!mayGoOn()) return
          // Compaction leaves gaps of any length.
          const fitting = Math.min((size * windowBytes) / (bytes + 1), (size * windowRecordsMax) / (window.length + 1))
          size = Math.max(1, Math.floor(Math.min(4 * size, fitting)))
        }
      }).pipe(
        Effect.timeoutOrElse({ duration: partitionMsMax, orElse: () => Effect.fail({ message: "it did not answer in time" }) }),
        Effect.catch(({ message }) =>
          Effect.sync(() => void unavailable.push({ partition, reason: message || "its oldest records were just deleted" }))
        )
      )

    // An empty partition is scanned without any wait, so thousands of them would hold up the reads of the others.
    const pause = makePause("admin.browse-topic")
    yield* Effect.forEach(partitions, (partition) => Effect.andThen(pause, scan(partition)), { concurrency: 16, discard: true })
    for (const [partition, offset] of firstEvicted) {
      const range = ranges.get(partition) as Range
      if (isBackwards) range.from = offset + 1
      else range.to = offset
    }
    // A partition that was not read stays where the request had it.
    const cursor = (side: "from" | "to") =>
      all.map((one) => ranges.get(one)?.[side] ?? fromOffsets[one] ?? toOffsets[one] ?? "").join()
    const records = page.kept.map(({ record }) => record)
    const result: RecordPage = {
      records: isBackwards ? records : records.reverse(),
      from: cursor("from"),
      to: cursor("to"),
      hasOlder: [...ranges.values()].some(({ from, startOffset }) => from > startOffset),
      hasNewer: [...ranges.values()].some(({ endOffset, to }) => to < endOffset),
      scanned: page.scanned,
      unavailable
    }
    return result
  })
