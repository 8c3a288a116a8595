/**
 * A start with so many stored queues that they are opened on demand.
 */
import { apply } from "@effectmq/metadata/core/image/apply"
import { emptyImage } from "@effectmq/metadata/core/image/Image"
import type { Queue } from "@effectmq/queues/Queue"
import { deletedHosts, deletedHostsName, hostDigestOf } from "@effectmq/schemas/metadata/DeletedHosts"
import { purgeQueue } from "@effectmq/queues/Queue"
import * as MemoryEngine from "@effectmq/storage/MemoryEngine"
import { plainOptions, run, start } from "@effectmq/testing/engines/EngineHarness"
import { ManualTime } from "@effectmq/testing/fakes/ManualTime"
import * as Effect from "effect/Effect"
import * as Latch from "effect/Latch"
import { expect, it, onTestFinished, vi } from "vitest"
import { emptyTable } from "../src/codec/FieldTable.js"
import { wasHostDeleted } from "../src/queue/wasHostDeleted.js"
import { NodeQueues } from "../src/queue/NodeQueues.js"
import { declarationOf } from "../src/queue/QueueArguments.js"
import { messageOf, plainConsume, QueueWorld, TestConsumer } from "./QueueWorld.js"

const count = 1100
const declarations = Array.from({ length: count }, (_, at) =>
  declarationOf({ name: `q${at}`, durable: true, autoDelete: false, arguments: emptyTable })
)
const fork = (effect: Effect.Effect<void>) => void Effect.runFork(effect)

/** Each queue has the message with its number. The background opens nothing until the test lets time pass. */
const restarted = async () => {
  const { close, engine } = await start(MemoryEngine.layer())
  onTestFinished(close)
  const world = new QueueWorld()
  const before = await run(NodeQueues.open({ engine, run: fork }))
  for (const [at, declaration] of declarations.entries())
    (await run(before.open("default", declaration, world))).publish(messageOf(at), world, at)
  await vi.waitUntil(() => world.accepted.length === count)
  await run(before.close)

  const time = new ManualTime()
  const nodeQueues = await run(NodeQueues.open({ engine, run: fork, time }))
  const queues = declarations.map((declaration) => nodeQueues.openAtOnce("default", declaration, world) as Queue)
  const until = (condition: () => boolean) =>
    vi.waitUntil(
      () => {
        time.endTick()
        return condition()
      },
      { interval: 1, timeout: 20_000 }
    )
  const openCount = () => queues.filter(({ fault }) => fault === undefined).length
  const shardCount = async () => (await run(engine.list)).filter(({ topic }) => topic.startsWith("__amqp.")).length
  return { engine, nodeQueues, openCount, queues, shardCount, time, until }
}

it("opens only the queues that are used, and keeps the order of stored and new messages", async () => {
  const { openCount, queues, until } = await restarted()
  expect(openCount()).toBe(0)
  const consumer = new TestConsumer()
  queues[700]?.publish(messageOf(9999), undefined, 0)
  queues[700]?.consume(consumer, plainConsume)
  await until(() => consumer.ids.length === 2)
  expect(consumer.ids).toEqual([700, 9999])

  const answers: Array<number | undefined> = []
  queues[800]?.whenCurrent?.(() => answers.push(queues[800]?.counts().ready))
  purgeQueue(queues[900] as Queue, (purged) => answers.push(purged))
  await until(() => answers.length === 2)
  expect([answers, openCount()]).toEqual([[1, 1], 3])
})

it("opens the others in the background, with all their messages, and removes one that was deleted before", async () => {
  const { nodeQueues, openCount, queues, shardCount, time, until } = await restarted()
  await run((queues[5] as Queue).remove().done)
  // Neither a declaration by a node with old metadata nor the record of an earlier deletion may take the shards of a waiting queue.
  await run(nodeQueues.prepare("default", "q6"))
  await run(nodeQueues.discard("default", "q7"))
  time.advance(100)
  time.advance(100)
  await until(() => openCount() === count - 1)
  expect(queues.flatMap((queue, at) => (queue.counts().ready === 1 ? [] : [at]))).toEqual([5])
  expect(await shardCount()).toBe(count - 1)
})

it("the background slows down while the queues that it has opened wait for their first messages", async () => {
  const { engine, openCount, queues, time, until } = await restarted()
  const readsMayEnd = Latch.makeUnsafe()
  for (const id of await run(engine.list)) {
    const shard = await run(engine.open(id, plainOptions))
    const read = shard.read.bind(shard)
    shard.read = (...given) => readsMayEnd.whenOpen(read(...given))
  }
  time.advance(100)
  time.advance(100)
  await until(() => openCount() > 250)
  let ticks = 0
  await until(() => ++ticks === 100)
  const waitingCount = openCount()
  expect(waitingCount).toBeLessThan(600)
  queues.at(-1)?.whenCurrent?.(() => {})
  await until(() => openCount() === waitingCount + 1)
  time.advance(100)
  await until(() => openCount() === waitingCount + 26)
  await run(readsMayEnd.open)
  time.advance(100)
  await until(() => {
    time.advance(1)
    return openCount() === count
  })
})

it("a start frees the shards of a deleted virtual host, but not those that the metadata merely lack", async () => {
  const { close, engine } = await start(MemoryEngine.layer())
  onTestFinished(close)
  const world = new QueueWorld()
  const before = await run(NodeQueues.open({ engine, run: fork }))
  for (const tenant of ["deleted", "newer", "unknown"])
    (await run(before.open(tenant, declarations[0], world))).publish(messageOf(1), world, 1)
  await vi.waitUntil(() => world.accepted.length === 3)
  await run(before.close)

  const value = JSON.stringify([
    [hostDigestOf("deleted"), Date.now() + 600_000],
    [hostDigestOf("newer"), Date.now() - 600_000]
  ])
  const image = apply(
    emptyImage,
    {
      _tag: "DefinitionPut",
      tenant: "default",
      kind: deletedHosts.kind,
      name: deletedHostsName,
      revision: 1,
      value
    },
    1
  )
  await run(NodeQueues.open({ engine, run: fork, wasDeleted: wasHostDeleted(image) }))
  const tenants = async () =>
    (await run(engine.list)).flatMap(({ tenant, topic }) => (topic.startsWith("__amqp.") ? [tenant] : [])).sort()
  await expect.poll(tenants).toEqual(["newer", "unknown"])
})
