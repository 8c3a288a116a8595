/**
 * A mirror of Apache Kafka, and of EffectMQ, while processes on both sides are killed. Afterwards every offset must be equal.
 *
 * A restart of Kafka takes many seconds, so it gets every tenth kill. With EFFECTMQ_TEST_FULL, each side gets 50.
 */
import { setTimeout as sleep } from "node:timers/promises"
import { SeededRandom } from "@effectmq/testing/SeededRandom"
import { expect, it, onTestFailed, onTestFinished } from "vitest"
import { type BatchPlan, buildBatch, codecs } from "../../../packages/kafka/test/support/batches.js"
import { isFull, sized } from "../../support/Full.js"
import { Broker, caughtUp, expectEqualLogs, type Log, type Producer, Site } from "../../support/MirrorSites.js"
import { until } from "../../support/Until.js"
import { startEffectMq, startKafka } from "../kafka/KafkaPeer.js"

const killCount = sized({ test: 50, full: 100 })
const partitions = [0, 1]
const compaction = { "cleanup.policy": "compact", "segment.ms": "500", "min.cleanable.dirty.ratio": "0.01" }

/** Plain and transactional batches of all codecs, tombstones, and deletions of prefixes. */
class Writer {
  stepCount = 0
  private readonly random = new SeededRandom(74)
  private readonly producers = new Map<string, Producer>()

  constructor(private readonly site: Site) {}

  /** After a failure, the producers begin again, which aborts their transactions. */
  async step(): Promise<void> {
    await this.write().then(
      () => this.stepCount++,
      () => {
        this.producers.clear()
        return sleep(100)
      }
    )
  }

  plan(): BatchPlan {
    const { random } = this
    const record = () =>
      [`key ${random.int(0, 300)}`, random.chance(0.05) ? null : random.int(0, 200), Date.now() - random.int(0, 1000)] as const
    return { records: Array.from({ length: random.int(1, 20) }, record), codec: random.pick([...codecs]) }
  }

  private async write(): Promise<void> {
    const { producers, random, site } = this
    const [topic, partition] = [random.pick(["events", "states"]), random.pick(partitions)]
    if (random.chance(0.01)) {
      const { startOffset, stableOffset } = await site.ends("events", partition)
      return site.deleteBefore("events", partition, startOffset + Math.floor((stableOffset - startOffset) / 20))
    }
    if (random.chance(0.4)) {
      const { errorCode } = await site.send(topic, partition, buildBatch(this.plan()))
      if (errorCode !== 0) throw new Error(`error ${errorCode}`)
      return
    }
    const transactionalId = random.pick(["first", "second"])
    const producer = producers.get(transactionalId) ?? (await site.initProducer(transactionalId))
    producers.set(transactionalId, producer)
    await site.produceWithin(producer, topic, partition, this.plan())
    if (random.chance(0.3)) await site.endTransaction(producer, random.chance(0.6))
  }
}

/** Reads again if compaction has run between the passes of the two isolation levels. */
const readStates = async (site: Site, partition: number): Promise<Log> => {
  const log = await site.read("states", partition)
  return (await site.read("states", partition)).records.size === log.records.size ? log : readStates(site, partition)
}

/** The last committed record of each key. */
const stateOf = ({ committedOffsets, records }: Log) =>
  new Map(committedOffsets.map((offset) => [records.get(offset)?.key, offset]))

it.each([
  {
    name: "Apache Kafka",
    start: () => startKafka(["broker.session.timeout.ms=3000", "broker.heartbeat.interval.ms=500"]),
    period: isFull ? 2 : 10
  },
  { name: "EffectMQ", start: () => startEffectMq(), period: 2 }
])(`from $name, every offset is equal after ${killCount} kills`, { timeout: 3_600_000 }, async ({ period, start }) => {
  const [peer, target] = await Promise.all([start(), Broker.start()])
  const [source, writing] = [new Site(peer.port), new Site(peer.port)]
  onTestFinished(async () => void (await Promise.all([peer.stop(), target.remove()])))
  onTestFailed(() => console.log(target.process.output.slice(-5000)))
  await source.createTopic("events", partitions.length)
  await source.createTopic("states", partitions.length, compaction)

  // The mirror must also begin with a log that has gaps and a deleted prefix.
  const writer = new Writer(writing)
  const isCompacted = async () => {
    for (let step = 0; step < 20; step++) await writer.step()
    const { endOffset, records } = await source.read("states", 0)
    await sleep(200)
    return records.size < endOffset && endOffset > 1000
  }
  await until(isCompacted, "the source has compacted", 120_000)
  await source.deleteBefore("events", 0, (await source.offset("events", 0, -2)) + 7)
  await target.admin("PUT", "mirrors/old", { brokers: [`127.0.0.1:${peer.port}`], topics: ["*"] })

  let isWriting = true
  const written = (async () => {
    while (isWriting) await Promise.all([writer.step(), sleep(10)])
  })()
  onTestFinished(() => void (isWriting = false))
  const copiedEnd = () =>
    target.insist(async () => (await target.offset("events", 0, -1)) + (await target.offset("states", 1, -1)))
  for (let kill = 1; kill <= killCount; kill++) {
    // Each kill meets a mirror that is copying.
    const before = await copiedEnd()
    await until(async () => (await copiedEnd()) > before, `the mirror copies before kill ${kill}`, 90_000)
    if (kill % period === 0) await peer.restart()
    else {
      await target.process.kill9()
      await target.process.start()
    }
  }
  isWriting = false
  await written
  for (const transactionalId of ["first", "second"]) await source.insist(() => source.initProducer(transactionalId))
  const open = await source.insist(() => source.initProducer("left open"))
  for (const topic of ["events", "states"]) await source.produceWithin(open, topic, 0, writer.plan())

  for (const partition of partitions) {
    // A killed Kafka forgets the deletions since its last checkpoint, which the mirror has already followed.
    await source.deleteBefore("events", partition, await target.insist(() => target.offset("events", partition, -2)))
    const events = await expectEqualLogs(source, target, "events", partition)
    const stored = [...events.records].filter(([offset, { isMarker }]) => !isMarker && offset < events.stableOffset)
    expect(new Set(stored.map(([, { codec }]) => codec))).toEqual(new Set(codecs))
    expect(events.committedOffsets.length, "some transactions were aborted").toBeLessThan(stored.length)
    expect([events.startOffset > 0, events.stableOffset < events.endOffset]).toEqual([true, partition === 0])

    // Each side compacts at its own time, so a record that only one side has must be aborted or replaced.
    await caughtUp(source, target, "states", partition)
    const [original, copy] = [await readStates(source, partition), await readStates(target, partition)]
    const differing = [...copy.records].filter(
      ([offset, { content }]) => (original.records.get(offset)?.content ?? content) !== content
    )
    expect(differing).toEqual([])
    expect(stateOf(copy)).toEqual(stateOf(original))
    const visibleIn = (log: Log, other: Log) => log.committedOffsets.filter((offset) => other.records.has(offset))
    expect(visibleIn(copy, original)).toEqual(visibleIn(original, copy))
    expect(copy.records.size).toBeLessThan(copy.endOffset)
  }
  expect((await target.admin("GET", "mirrors/old")).topics).toMatchObject([{ state: "copying" }, { state: "copying" }])
})
