/**
 * Mirrors of Apache Kafka and of EffectMQ, while each source and the broker with the mirrors are killed 50 times. Afterwards every offset
 * must be equal. One broker has both mirrors, so that they share the time of its restarts.
 */
import { setTimeout as sleep } from "node:timers/promises"
import { SeededRandom } from "@effectmq/testing/world/SeededRandom"
import { expect, it, onTestFailed, onTestFinished } from "vitest"
import { type BatchPlan, buildBatch, codecs } from "../../../packages/kafka/test/support/batches.js"
import { Broker, caughtUp, expectEqualLogs, type Log, type Producer, Site } from "../../support/MirrorSites.js"
import { until } from "../../support/Until.js"
import { startEffectMq, startKafka } from "../kafka/KafkaPeer.js"

const killsPerSide = 50
const partitions = [0, 1]
const compaction = { "cleanup.policy": "compact", "segment.ms": "500", "min.cleanable.dirty.ratio": "0.01" }

interface Topics {
  readonly events: string
  readonly states: string
}

/** Plain and transactional batches of all codecs, tombstones, and deletions of prefixes. */
class Writer {
  stepCount = 0
  private readonly random = new SeededRandom(74)
  private readonly producers = new Map<string, Producer>()

  constructor(
    private readonly site: Site,
    private readonly topics: Topics
  ) {}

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
    const { events, states } = this.topics
    const [topic, partition] = [random.pick([events, states]), random.pick(partitions)]
    if (random.chance(0.01)) {
      const { startOffset, stableOffset } = await site.ends(events, partition)
      return site.deleteBefore(events, partition, startOffset + Math.floor((stableOffset - startOffset) / 20))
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
const readStates = async (site: Site, states: string, partition: number): Promise<Log> => {
  const log = await site.read(states, partition)
  return (await site.read(states, partition)).records.size === log.records.size ? log : readStates(site, states, partition)
}

/** The last committed record of each key. */
const stateOf = ({ committedOffsets, records }: Log) =>
  new Map(committedOffsets.map((offset) => [records.get(offset)?.key, offset]))

/** A restarted Kafka waits until the session of its former process has expired. */
const shortSessions = ["broker.session.timeout.ms=1000", "broker.heartbeat.interval.ms=100"]

/** Fills a source until its log has gaps and a deleted prefix, and creates its mirror. */
const mirrorOf = async (name: string, port: number, target: Broker) => {
  const [events, states] = [`${name}-events`, `${name}-states`]
  const [source, writer] = [new Site(port), new Writer(new Site(port), { events, states })]
  await source.createTopic(events, partitions.length)
  await source.createTopic(states, partitions.length, compaction)
  const isCompacted = async () => {
    for (let step = 0; step < 20; step++) await writer.step()
    const { endOffset, records } = await source.read(states, 0)
    await sleep(200)
    return records.size < endOffset && endOffset > 1000
  }
  await until(isCompacted, `${name} has compacted`, 120_000)
  await source.deleteBefore(events, 0, (await source.offset(events, 0, -2)) + 7)
  await target.admin("PUT", `mirrors/${name}`, { brokers: [`127.0.0.1:${port}`], topics: ["*"] })
  return { name, source, writer, events, states }
}

type Mirror = Awaited<ReturnType<typeof mirrorOf>>

const expectEqual = async ({ events, name, source, states, writer }: Mirror, target: Broker) => {
  for (const transactionalId of ["first", "second"]) await source.insist(() => source.initProducer(transactionalId))
  const open = await source.insist(() => source.initProducer("left open"))
  for (const topic of [events, states]) await source.produceWithin(open, topic, 0, writer.plan())

  for (const partition of partitions) {
    // A killed Kafka forgets the deletions since its last checkpoint, which the mirror has already followed.
    await source.deleteBefore(events, partition, await target.insist(() => target.offset(events, partition, -2)))
    const log = await expectEqualLogs(source, target, events, partition)
    const stored = [...log.records].filter(([offset, { isMarker }]) => !isMarker && offset < log.stableOffset)
    expect(new Set(stored.map(([, { codec }]) => codec))).toEqual(new Set(codecs))
    expect(log.committedOffsets.length, "some transactions were aborted").toBeLessThan(stored.length)
    expect([log.startOffset > 0, log.stableOffset < log.endOffset]).toEqual([true, partition === 0])

    // Each side compacts at its own time, so a record that only one side has must be aborted or replaced.
    await caughtUp(source, target, states, partition)
    const [original, copy] = [await readStates(source, states, partition), await readStates(target, states, partition)]
    const differing = [...copy.records].filter(
      ([offset, { content }]) => (original.records.get(offset)?.content ?? content) !== content
    )
    expect(differing).toEqual([])
    expect(stateOf(copy)).toEqual(stateOf(original))
    const visibleIn = (log: Log, other: Log) => log.committedOffsets.filter((offset) => other.records.has(offset))
    expect(visibleIn(copy, original)).toEqual(visibleIn(original, copy))
    expect(copy.records.size).toBeLessThan(copy.endOffset)
  }
  expect((await target.admin("GET", `mirrors/${name}`)).topics).toMatchObject([{ state: "copying" }, { state: "copying" }])
}

it(`from Apache Kafka and from EffectMQ, every offset is equal after ${killsPerSide} kills on each side`, {
  timeout: 3_600_000
}, async () => {
  const [kafka, effectMq, target] = await Promise.all([startKafka(shortSessions), startEffectMq(), Broker.start()])
  onTestFinished(async () => void (await Promise.all([kafka.stop(), effectMq.stop(), target.remove()])))
  onTestFailed(() => console.log(target.process.output.slice(-5000)))
  const mirrors = await Promise.all([mirrorOf("kafka", kafka.port, target), mirrorOf("effectmq", effectMq.port, target)])

  let isWriting = true
  const written = mirrors.map(async ({ writer }) => {
    while (isWriting) await Promise.all([writer.step(), sleep(20)])
  })
  onTestFinished(() => void (isWriting = false))
  const copiedEnds = () =>
    target.insist(async () => {
      const ends: Array<number> = []
      for (const { events, states } of mirrors)
        ends.push((await target.offset(events, 0, -1)) + (await target.offset(states, 1, -1)))
      return ends
    })
  // Each kill meets mirrors that are copying.
  const bothCopy = async (round: number) => {
    const before = await copiedEnds()
    const haveGrown = async () => (await copiedEnds()).every((end, index) => end > before[index])
    await until(haveGrown, `both mirrors copy in round ${round}`, 90_000)
  }
  for (let round = 1; round <= killsPerSide; round++) {
    await bothCopy(round)
    await target.process.kill9()
    await target.process.start()
    await bothCopy(round)
    await Promise.all([kafka.restart(), effectMq.restart()])
  }
  isWriting = false
  await Promise.all(written)
  for (const mirror of mirrors) await expectEqual(mirror, target)
})
