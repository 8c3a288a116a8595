/**
 * The check of a mirror's history against a model of compacted logs. It must accept every source that has only compacted, and may accept
 * a restored source only if both sides end up with the same last value of every key.
 */
import { isFollowedConfig } from "@effectmq/schemas/metadata/ClusterMirror"
import { batchEndOffset, sealBatch, setBaseOffset, transactionalAttribute } from "@effectmq/schemas/record/RecordBatch"
import { markerBatch } from "@effectmq/schemas/record/TransactionMarker"
import { expect, it } from "vitest"
import { copiedConfigs } from "../src/mirror/core/copiedConfigs.js"
import { checkHistory } from "../src/mirror/history/checkHistory.js"
import { Diverged, type LogReader, Undecided } from "../src/mirror/history/LogReader.js"
import { defaultKafkaOptions } from "../src/options/KafkaOptions.js"
import { configDefinitions } from "../src/configs/topicConfigs.js"
import { buildBatch } from "./support/batches.js"

/** A batch with one record. Its timestamp is unique, and stands for its value. */
interface Entry {
  readonly offset: number
  readonly timestampMs: number
  readonly kind: "value" | "tombstone" | "commit" | "abort"
  readonly key?: string
  readonly producerId?: number | undefined
}

type Log = ReadonlyArray<Entry>

const isMarker = ({ kind }: Entry) => kind === "commit" || kind === "abort"

const markerOf = (log: Log, { offset, producerId }: Entry) =>
  log.find((one) => one.offset > offset && one.producerId === producerId && isMarker(one))

const outcomeOf = (log: Log, entry: Entry) => (entry.producerId === undefined ? "commit" : markerOf(log, entry)?.kind)

const openOf = (log: Log) => log.filter((entry) => !isMarker(entry) && outcomeOf(log, entry) === undefined)

const lastByKeyOf = (log: Log) =>
  new Map(log.filter((entry) => !isMarker(entry) && outcomeOf(log, entry) === "commit").map((entry) => [entry.key, entry]))

const valuesOf = (log: Log) => new Set([...lastByKeyOf(log).values()].filter(({ kind }) => kind === "value"))

/** Compacts up to `until` or the first open transaction. Tombstones and markers before `expiredBefore` go too. */
const compact = (log: Log, until: number, expiredBefore: number): Log => {
  const end = Math.min(until, openOf(log)[0]?.offset ?? until)
  const last = new Set(lastByKeyOf(log.filter((entry) => entry.offset < end || isMarker(entry))).values())
  const kept = log.filter(
    (entry) =>
      entry.offset >= end || isMarker(entry) || (last.has(entry) && (entry.kind === "value" || entry.offset >= expiredBefore))
  )
  const needed = new Set(kept.filter((entry) => !isMarker(entry)).map((entry) => markerOf(kept, entry)))
  return kept.filter((entry) => !isMarker(entry) || entry.offset >= Math.min(end, expiredBefore) || needed.has(entry))
}

const batchOf = ({ key, kind, offset, producerId, timestampMs }: Entry): Buffer => {
  const producer = { producerId: producerId ?? -1, producerEpoch: 0, baseSequence: 0, attributes: transactionalAttribute }
  const batch =
    kind === "commit" || kind === "abort"
      ? markerBatch({ ...producer, isCommit: kind === "commit", coordinatorEpoch: 0 }, timestampMs)
      : buildBatch({
          records: [[key ?? null, kind === "value" ? 1 : null, timestampMs]],
          producer: producerId === undefined ? undefined : producer
        })
  setBaseOffset(batch, offset)
  sealBatch(batch, 0, batch.length, 1)
  return batch
}

const readerOf =
  (log: Log, endOffset: number): LogReader =>
  async (from) => {
    const batches = log
      .filter(({ offset }) => offset >= from)
      .slice(0, 4)
      .map(batchOf)
    return { batches, nextOffset: batches.length === 0 ? endOffset : batchEndOffset(batches[batches.length - 1]), endOffset }
  }

const hasRecordsOfOpen = (copy: Log, endOffset: number, source: Log, id: number) => {
  const { offset: from = 0 } = openOf(copy).find(({ producerId }) => producerId === id) ?? {}
  return source.some(({ offset, producerId }) => producerId === id && offset >= from && offset < endOffset)
}

const verdictOf = (copy: Log, endOffset: number, source: Log, { isOverdue = false, keysMax = 1000 } = {}) =>
  checkHistory({
    local: { read: readerOf(copy, endOffset), startOffset: 0, endOffset },
    source: readerOf(source, source[source.length - 1].offset + 1),
    hasRecordsOfOpen: async (id) => hasRecordsOfOpen(copy, endOffset, source, id),
    isOverdue,
    keysMax
  }).then(
    () => "accepted",
    (error) => (error instanceof Diverged ? "diverged" : error instanceof Undecided ? "undecided" : Promise.reject(error))
  )

/** The copy after it has caught up. At the first gap, the mirror aborts the open transactions of which the source has no record. */
const caughtUp = (copy: Log, endOffset: number, source: Log): Log => {
  const later = source.filter(({ offset }) => offset >= endOffset)
  const beforeGap = later.filter(({ offset }, index) => offset === endOffset + index)
  const isLost = ({ producerId = -1 }: Entry) =>
    beforeGap.length < later.length &&
    !beforeGap.some((entry) => entry.producerId === producerId) &&
    !hasRecordsOfOpen(copy, endOffset, source, producerId)
  const lost = new Set(openOf(copy).filter(isLost))
  return [...copy.filter((entry) => !lost.has(entry)), ...later]
}

const scenarioOf = (seed: number, isRestored: boolean) => {
  let state = seed
  const below = (limit: number) => {
    state = (Math.imul(state, 1_664_525) + 1_013_904_223) >>> 0
    return Math.floor((state / 2 ** 32) * limit)
  }
  const keyCount = 1 + below(8)
  let timestampMs = 0
  const grow = (log: Log, endOffset: number): Log => {
    const grown = [...log]
    for (let offset = grown.length; offset < endOffset; offset++) {
      const producerId = below(3) === 0 ? 1 + below(2) : undefined
      const isEnd = openOf(grown).some((entry) => entry.producerId === producerId) && below(2) === 0
      const kinds = isEnd ? (["commit", "abort"] as const) : (["value", "value", "value", "tombstone"] as const)
      grown.push({ offset, timestampMs: ++timestampMs, kind: kinds[below(kinds.length)], key: `k${below(keyCount)}`, producerId })
    }
    return grown
  }
  const endOffset = 5 + below(25)
  const copied = grow([], endOffset)
  const kept = isRestored ? copied.slice(0, endOffset - 1 - below(5)) : copied
  const isOverdue = isRestored && below(4) === 0
  const expiredBefore = isOverdue ? endOffset : Math.min(kept.length, openOf(kept)[0]?.offset ?? endOffset)
  const grown = grow(kept, endOffset + 1 + below(30))
  const lastOffset = grown.length - 1
  return {
    endOffset,
    isOverdue,
    copy: compact(copied, below(2) * below(endOffset + 5), below(endOffset + 5)),
    // Tombstones beyond the copy's end have not expired, because an overdue mirror stops at any gap there.
    source: compact(grown, lastOffset - below(2) * below(lastOffset), below(2) * expiredBefore)
  }
}

const seeds = Array.from({ length: 3000 }, (_, index) => Math.imul(index + 1, 0x9e3779b1) >>> 0)

it("accepts every source that has only compacted", async () => {
  for (const seed of seeds) {
    const { copy, endOffset, source } = scenarioOf(seed, false)
    expect(await verdictOf(copy, endOffset, source), `seed ${seed}`).toBe("accepted")
  }
})

it("accepts a restored source only if every key ends up with the source's value", async () => {
  let hiddenCount = 0
  for (const seed of seeds) {
    const { copy, endOffset, isOverdue, source } = scenarioOf(seed, true)
    const isVisible = copy.some((one) => source.some((other) => other.offset === one.offset && other !== one))
    if ((await verdictOf(copy, endOffset, source, { isOverdue })) === "accepted")
      expect(valuesOf(caughtUp(copy, endOffset, source)), `seed ${seed}`).toEqual(valuesOf(source))
    else if (!isVisible) hiddenCount++
  }
  expect(hiddenCount, "restores that a comparison of equal offsets would miss").toBeGreaterThan(100)
})

const valuesAt = (from: number, count: number, keyOf: (index: number) => string): Log =>
  Array.from({ length: count }, (_, index) => ({ offset: from + index, timestampMs: from, kind: "value", key: keyOf(index) }))

it("looks beyond its first window for a record that differs", async () => {
  const copy = [...valuesAt(0, 1, () => "lost"), ...valuesAt(9000, 1, () => "hot")]
  const later = valuesAt(9001, 1, () => "hot")
  expect(await verdictOf(copy, 9001, later)).toBe("diverged")
  expect(await verdictOf(copy, 9001, [copy[0], ...later])).toBe("accepted")
})

it("divides many keys among passes, and does not guess if they are too many", async () => {
  const [copy, source] = [0, 200].map((from) => valuesAt(from, 200, (index) => `key ${index}`))
  expect(await verdictOf(copy, 200, source, { keysMax: 40 })).toBe("accepted")
  expect(await verdictOf(copy, 200, source.slice(1), { keysMax: 40 })).toBe("diverged")
  expect(await verdictOf(copy, 200, source, { keysMax: 5 })).toBe("undecided")
})

it("protects exactly the settings that a mirror copies", () => {
  for (const { name } of configDefinitions.filter(({ isSetting }) => isSetting)) {
    const isKeptHere = copiedConfigs(new Map([[name, "1"]]), [], defaultKafkaOptions).texts.has(name)
    expect(isFollowedConfig(name), name).toBe(!isKeptHere)
  }
})
