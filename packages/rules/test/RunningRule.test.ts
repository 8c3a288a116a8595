import { sourceIdOf } from "@effectmq/eventsource/deduplication/SourceId"
import type { Content, PublishDone, QueueConsumer } from "@effectmq/messaging/publisher/BrokerPublisher"
import { noBudget } from "@effectmq/runtime/memory/MemoryBudget"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import { expect, it, onTestFinished, vi } from "vitest"
import { CompiledRule } from "../src/core/CompiledRule.js"
import { StoredInput } from "../src/core/Inputs.js"
import { Tally } from "../src/jobs/core/Tally.js"
import type { LogRecord, Outcomes } from "../src/Connector.js"
import { EventQueue } from "../src/evaluation/EventQueue.js"
import type { Job } from "../src/jobs/Job.js"
import { outputIdsIn, sharedRunOf } from "../src/evaluation/outputIds.js"
import { type Origin, RunningRule } from "../src/evaluation/RunningRule.js"

const hostWith = (bytesMax: number) => ({
  budget: noBudget,
  currentSettings: () => ({ "limits.rules.outputBytesMax": bytesMax, "limits.rules.eventBytesMax": bytesMax })
})

/** A `Job.submit` whose publish succeeds once `store` has. */
const submitTo =
  (store: (content: Content) => unknown) => (_to: unknown, content: Content, _sender: unknown, done: PublishDone) =>
    void Promise.resolve(store(content)).then(() => done(undefined))

/** The source ids of the outputs for one record. The rule has an action for each of `topics`. */
const sourceIdsOf = async (
  run: string,
  logId: string,
  offset: number,
  timestampMs: number,
  topics = ["out", "out"],
  fields = "*"
) => {
  const sourceIds: Array<string | undefined> = []
  const submit = submitTo(({ sourceId }) => sourceIds.push(sourceId))
  const job = {
    host: hostWith(1024 * 1024),
    settings: { run },
    tally: new Tally(),
    environment: {},
    chainOf: () => [],
    submit
  } as unknown as Job
  const actions = topics.map((topic) => ({ to: "topic", topic }) as const)
  const rule = new RunningRule(job, new CompiledRule({ sql: `SELECT ${fields} FROM "$topics/in"`, actions, run }))
  const record = { topic: "in", partition: 0, offset, timestampMs, value: Buffer.from("{}"), headers: [] } as unknown as LogRecord
  const batch = { name: "in", logId, partition: 0, from: offset, sharedIdsFrom: 0, records: [record] }
  const { sink } = rule.connector([], () => false)
  if (sink !== undefined) await Effect.runPromise(sink.send(batch, { skipped: () => undefined } as unknown as Outcomes))
  return sourceIds
}

it("the outputs for a record that is read again have the same source ids, and all other outputs have their own", async () => {
  const first = await sourceIdsOf("a", "1", 0, 5)
  expect(await sourceIdsOf("a", "1", 0, 5)).toEqual(first)
  const others = [
    sourceIdsOf("b", "1", 0, 5),
    sourceIdsOf("a", "2", 0, 5),
    sourceIdsOf("a", "1", 1, 5),
    sourceIdsOf("a", "1", 0, 6)
  ]
  expect(new Set([...first, ...(await Promise.all(others)).flat()]).size).toBe(10)
})

it("an edit keeps the source ids of unchanged actions, and gives no other output their ids", async () => {
  const before = await sourceIdsOf("a", "1", 0, 5, ["missing", "out"])
  const after = await sourceIdsOf("a", "1", 0, 5, ["out", "new"])
  const otherQuery = await sourceIdsOf("a", "1", 0, 5, ["missing", "out"], "topic")
  expect([...after, ...otherQuery].map((sourceId) => before.indexOf(sourceId))).toEqual([1, -1, -1, -1])
})

it("outputs beyond limits.rules.outputBytesMax are refused", async () => {
  const job = { host: hostWith(1), settings: {}, tally: new Tally() } as unknown as Job
  const rule = new RunningRule(job, new CompiledRule({ sql: 'SELECT * FROM "in"', actions: [], run: "a" }))
  const act = () => rule.act({} as never, [], { letter: {}, chain: [] } as unknown as Origin)
  const first = act()
  expect(rule.isCongested()).toBe(true)
  await expect(act()).rejects.toThrow("see limits.rules.outputBytesMax")
  await first
  await act()
})

it("a message with several refused outputs becomes one dead letter, with the reason of the first output", async () => {
  const answers: Array<PublishDone> = []
  const submit = (_to: unknown, _content: Content, _sender: unknown, done: PublishDone) => void answers.push(done)
  const reject = vi.fn(async () => {})
  const job = { host: hostWith(1e6), settings: { run: "a" }, tally: new Tally(), submit, reject } as unknown as Job
  const actions = ["x", "y", "z"].map((topic) => ({ to: "topic", topic }) as const)
  const rule = new RunningRule(job, new CompiledRule({ sql: 'SELECT * FROM "in"', actions, run: "a" }))
  const letter = { key: undefined, value: undefined, headers: [] }
  const origin = { letter, source: "in", chain: [], isAccepted: true, isAbandoned: () => false }
  const acted = rule.act(rule.frameOf(new StoredInput(undefined, [], {})), [{}], origin)
  answers[2]({ code: "denied", reason: "no right" })
  answers[1]({ code: "invalid", reason: "too large" })
  expect(reject).not.toHaveBeenCalled()
  answers[0](undefined)
  await acted
  expect(reject.mock.calls).toEqual([expect.arrayContaining(["topic y: too large"])])
  expect(job.tally.sent).toBe(1)
})

it("events beyond limits.rules.eventBytesMax are skipped, and the rule's errors name the setting", async () => {
  const job = { host: hostWith(1), tally: new Tally(), note: vi.fn(), refusalToRead: () => undefined }
  const compiled = { query: { sources: [{ is: "outcome", event: "acked" }] } }
  const evaluate = vi.fn()
  const queue = new EventQueue("outcome", "the events")
  queue.set("rule", { job, compiled, frameOf: () => ({}), evaluate } as unknown as RunningRule)
  for (let count = 0; count < 3; count++) queue.add("acked", () => ({ name: "acked", sizeBytes: 1, input: () => ({}) }) as never)
  await vi.waitFor(() => expect(evaluate).toHaveBeenCalledOnce())
  expect([job.tally.skipped, job.note.mock.calls]).toEqual([2, [[expect.stringContaining("see limits.rules.eventBytesMax")]]])
})

it.each([1, 3])("the backlogs of %i queues wait for room, and no message is published twice", async (queueCount) => {
  const acknowledged: Array<number> = []
  const published: Array<string> = []
  const consume = (_tenant: string, _queue: string, { deliver }: QueueConsumer) => {
    for (let at = 0; at < 20; at++) {
      const content = { payload: Buffer.from(`{"at":${at}}`), headers: [], isDurable: true }
      deliver({ exchange: "", routingKey: "in", content, acknowledge: () => void acknowledged.push(at) })
    }
    return () => {}
  }
  const job = {
    host: { ...hostWith(1), publisher: { exchanges: { consume } } },
    settings: { run: "a" },
    tally: new Tally(),
    environment: {},
    chainOf: () => [],
    refusalOfQueue: () => undefined,
    submit: submitTo(({ payload }) => published.push(String(payload)))
  } as unknown as Job
  const actions = [{ to: "topic", topic: "out" }] as const
  const rule = new RunningRule(job, new CompiledRule({ sql: 'SELECT payload.at AS at FROM "$queues/in"', actions, run: "a" }))
  const feeding = Effect.runFork(rule.connector(Array(queueCount).fill("in"), () => false).feed?.(() => {}) ?? Effect.void)
  await vi.waitUntil(() => acknowledged.length === 20 * queueCount || feeding.pollUnsafe() !== undefined)
  expect(published).toEqual(Array.from({ length: 20 * queueCount }, (_, at) => `{"at":${Math.floor(at / queueCount)}}`))
  await Effect.runPromise(Fiber.interrupt(feeding))
})

/** A rule with a queue, whose outputs stay under way until the test finishes them. */
const slowRule = (bytesMax: number) => {
  const limit = { bytesMax }
  const published: Array<{ readonly payload: string; readonly finish: () => void }> = []
  const consumers: Array<QueueConsumer> = []
  const consume = (_tenant: string, _queue: string, consumer: QueueConsumer) => {
    consumers.push(consumer)
    return () => {}
  }
  const job = {
    host: {
      budget: noBudget,
      currentSettings: () => hostWith(limit.bytesMax).currentSettings(),
      publisher: { exchanges: { consume } }
    },
    settings: { run: "a" },
    tally: new Tally(),
    environment: {},
    chainOf: () => [],
    refusalOfQueue: () => undefined,
    submit: submitTo(({ payload }) => new Promise<void>((finish) => published.push({ payload: String(payload), finish })))
  } as unknown as Job
  const actions = [{ to: "topic", topic: "out" }] as const
  const rule = new RunningRule(job, new CompiledRule({ sql: 'SELECT payload.at AS at FROM "$queues/in"', actions, run: "a" }))
  /** Each call consumes the queue anew, and gets one message. */
  const feed = (at: number) => {
    const feeding = Effect.runFork(rule.connector(["in"], () => false).feed?.(() => {}) ?? Effect.void)
    onTestFinished(() => void Effect.runFork(Fiber.interrupt(feeding)))
    const content = { payload: Buffer.from(`{"at":${at}}`), headers: [], isDurable: true }
    return vi
      .waitUntil(() => consumers.shift(), { interval: 1 })
      .then((consumer) => {
        consumer.deliver({ exchange: "", routingKey: "in", content, acknowledge: () => {} })
        return consumer
      })
  }
  const payloads = async () => {
    await new Promise((resolve) => setImmediate(resolve))
    return published.map(({ payload }) => JSON.parse(payload).at)
  }
  return { feed, limit, payloads, published, rule }
}

it("a message that has returned to its queue stops waiting for room, and is not published", async () => {
  const { feed, payloads, published, rule } = slowRule(1)
  await feed(0)
  for (let count = 0; count < 5; count++) (await feed(1)).ended("the queue has moved")
  await feed(1)
  expect(rule["outputs"]["waiters"]).toHaveLength(1)
  for (let at = 0; at < (await payloads()).length; at++) published[at]?.finish()
  expect(await payloads()).toEqual([0, 1])
})

it("a raised limits.rules.outputBytesMax applies although messages wait for room", async () => {
  const { feed, limit, payloads } = slowRule(1)
  await feed(0)
  await feed(1)
  limit.bytesMax = 1_000_000
  await feed(2)
  expect(await payloads()).toEqual([0, 1, 2])
})

it("a message does not overtake one that has just been given room", async () => {
  const { payloads, rule } = slowRule(10_000)
  const origin = { letter: {}, chain: [], waitsForRoom: true, isAbandoned: () => false } as unknown as Origin
  const act = (at: number) => void rule.act(rule.frameOf(new StoredInput(undefined, [], {})), [{ at }], origin)
  rule["outputs"].tryTake(20_000)
  act(0)
  // This is how a message continues after jq.
  rule["outputs"].release(20_000)
  act(1)
  expect(await payloads()).toEqual([0, 1])
})

it("a second site derives the ids from the shared run, and older records keep the ids of earlier releases", () => {
  const record = { offset: 7, timestampMs: 5 } as LogRecord
  const idOf = (ownRun: string, sharedIdsFrom: number, run?: string) =>
    outputIdsIn({ name: "in", logId: "1", partition: 0, from: 0, records: [], sharedIdsFrom, run }, ownRun)(record)("key")
  expect(idOf("b", 0, sharedRunOf("a"))).toBe(idOf("a", 7))
  expect(idOf("b", 0)).not.toBe(idOf("a", 7))
  expect(idOf("a", 8)).toBe(sourceIdOf("rule", "a/1/in/0/7/5/", "key"))
})

it("a record that takes the offset of a lost one is no repeat, even if only its key differs", () => {
  const idsOf = outputIdsIn({ name: "in", logId: "1", partition: 0, from: 0, records: [], sharedIdsFrom: 0 }, "run")
  const idOf = (key: string) => idsOf({ offset: 7, timestampMs: 5, key: Buffer.from(key) } as unknown as LogRecord)("output")
  expect(idOf("a")).not.toBe(idOf("b"))
})

it("messages leave jq in their order, whatever the number of their calls and the size of their results", async () => {
  const payloads: Array<string> = []
  const submit = submitTo(({ payload }) => payloads.push(String(payload)))
  const job = { host: hostWith(1e8), tenant: "default", tally: new Tally(), environment: {}, submit } as unknown as Job
  const sql = `FOREACH payload DO strlen(first(jq('"x" * .', item))) AS n FROM "in"`
  const actions = [{ to: "mqtt", topic: "out", payload: "${n}" }] as const
  const rule = new RunningRule(job, new CompiledRule({ sql, actions, run: "r" }))
  const origin = { letter: {}, chain: [], isAbandoned: () => false } as unknown as Origin
  const messages = [[1, 2, 3], [4], [], [100_000, 5], [6], [7, 8], [9]]
  await Promise.all(
    messages.map((sizes) => {
      const frame = rule.frameOf(new StoredInput(Buffer.from(JSON.stringify(sizes)), [], {}))
      return rule.act(frame, rule.evaluate(frame) ?? [], origin)
    })
  )
  expect(payloads).toEqual(messages.flat().map(String))
})
