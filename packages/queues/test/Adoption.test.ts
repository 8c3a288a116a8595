/**
 * The consumers of several nodes, while their sessions break and their queue gets new owners. See docs/architecture/amqp-queues.md#failover.
 */
import type { NodeLinkHandler } from "@effectmq/network/nodes/NodeTransport"
import { ManualShard } from "@effectmq/testing/fakes/ManualShard"
import * as Effect from "effect/Effect"
import { expect, it, vi } from "vitest"
import { QueueMemory } from "../src/scheduling/QueueMemory.js"
import { MessageQueue } from "../src/MessageQueue.js"
import type { ConsumeOptions, QueueDeclaration } from "../src/Queue.js"
import { QueueLink } from "../src/links/client/QueueLink.js"
import { QueueServer } from "../src/links/server/QueueServer.js"
import { plainSettings } from "../src/QueueSettings.js"
import { noStorage, type QueueStorage } from "../src/QueueStorage.js"
import { RemoteQueue } from "../src/links/client/RemoteQueue.js"
import { ShardLane } from "../src/storage/ShardLane.js"
import { Turns } from "../src/scheduling/Turns.js"
import { WritePressure } from "../src/scheduling/WritePressure.js"
import { LinkedWorld } from "./LinkedWorld.js"
import { idOf, messageOf, plainConsume, plainFormats, QueueWorld, TestConsumer } from "./QueueWorld.js"

class ClientNode {
  isReachable = true
  ends: Array<NodeLinkHandler> = []
  readonly link: QueueLink
  readonly queue: RemoteQueue
  readonly consumer = new TestConsumer()

  constructor(cluster: Cluster, origin: number, isResumable: boolean) {
    this.link = new QueueLink({
      turns: cluster.turns,
      pressure: new WritePressure(),
      hello: { name: 1, epoch: 1, linkId: isResumable ? `link ${origin}` : undefined },
      connect: (accept, failed) => {
        if (!this.isReachable) return failed()
        const ends: Array<NodeLinkHandler> = (this.ends = [])
        const to = (index: number) => ({
          peerNodeId: origin,
          peerAddress: "",
          saturated: false,
          send: (frame: Uint8Array) => void cluster.frames.push(() => this.ends === ends && ends[index].onFrame(frame)),
          close: () => {}
        })
        ends.push(cluster.server.accept(to(1)), accept(to(0)))
      }
    })
    this.queue = new RemoteQueue(cluster.declaration, "one", this.link)
  }

  /** The frames in flight are lost. */
  cut(isReachable = true): void {
    const { ends } = this
    this.isReachable = isReachable
    this.ends = []
    for (const end of ends) end.onClose("cut")
  }
}

class Cluster extends QueueWorld {
  readonly frames: Array<() => void> = []
  readonly declaration: QueueDeclaration
  server!: QueueServer
  owned!: MessageQueue
  /** Opens a queue of the same name in another virtual host. */
  openNamesake!: () => MessageQueue
  private readonly nodes: Array<ClientNode> = []
  private readonly shard = new ManualShard()
  private epoch = 0

  constructor(singleActiveConsumer = false, autoDelete = false) {
    super()
    const settings = { ...plainSettings, singleActiveConsumer }
    this.declaration = { name: "q", kind: "classic", durable: true, autoDelete, settings }
    this.failOver()
  }

  failOver(): void {
    this.elect()("one")
  }

  /** The new owner finds all stored messages, and no settlement. Returns how it opens the queue. */
  elect(): (id?: string) => void {
    for (const node of this.nodes) node.cut(node.isReachable)
    const { nodes, shard, time } = this
    const [epoch, turns] = [++this.epoch, new Turns(time)]
    const server = new QueueServer({
      time,
      open: (_, __, ___, done) => done(undefined),
      prepare: (_, __, done) => done(true),
      remove: (_, done) => done(),
      nodes: {
        epoch,
        ask: (done) => done([...nodes.keys()].filter((origin) => nodes[origin].link.ownerChanged(epoch))),
        isAlive: () => true,
        isOpen: () => true,
        ownQueue: (tenant) => (tenant === "t" ? server.queue("two") : undefined),
        whenSettled: (callback) => callback(true)
      }
    })
    const store = new ShardLane("q", {
      pressure: new WritePressure(),
      followsCrash: epoch > 1,
      flushLater: (writer) => turns.addWriter(writer),
      changed: () => {},
      run: (effect) => time.afterTick(() => Effect.runSync(effect)),
      after: (delayMs, task) => void time.after(delayMs, task)
    })
    store.open(shard)
    const count = shard.committedOffset()
    const lane: QueueStorage["lane"] = (_, owner) => ({
      store: Object.assign(store, { owner }),
      fromOffset: 0,
      count,
      bytes: 8 * count
    })
    turns.adoption = server.resumptions
    this.server = server
    const storage = { ...noStorage, priorities: [0], lane, tenant: "t", queueId: "one" }
    this.openNamesake = () => {
      const other = { ...noStorage, tenant: "other", queueId: "three" }
      return new MessageQueue(this.declaration, this, turns, new QueueMemory(), other, plainFormats)
    }
    return (id) => {
      this.owned = new MessageQueue(this.declaration, this, turns, new QueueMemory(), storage, plainFormats)
      if (id !== undefined) server.offer(id, this.owned)
    }
  }

  node(isResumable = true): ClientNode {
    const node = new ClientNode(this, this.nodes.length, isResumable)
    this.nodes.push(node)
    return node
  }

  async join(options: Partial<ConsumeOptions> = {}): Promise<ClientNode> {
    const node = this.node()
    node.queue.consume(node.consumer, { ...plainConsume, ...options })
    await this.run()
    return node
  }

  async publish(...ids: ReadonlyArray<number>): Promise<void> {
    for (const id of ids) this.owned.publish(messageOf(id), this, id)
    await this.run()
  }

  async step(): Promise<void> {
    await Promise.resolve()
    this.frames.shift()?.()
    this.time.endTick()
    this.shard.commit()
  }

  async run(ms = 200): Promise<void> {
    for (let left = ms; left >= 0; left -= 100) {
      for (let quiet = 0; quiet < 4; quiet = this.frames.length > 0 ? 0 : quiet + 1) await this.step()
      this.time.advance(100)
    }
  }
}

/** The first of two single active consumers holds the messages 1 and 2, and the message 3 is ready. */
const withStandby = async () => {
  const cluster = new Cluster(true)
  const [active, standby] = [await cluster.join({ prefetch: 2 }), await cluster.join()]
  await cluster.publish(1, 2, 3)
  return { active, cluster, standby }
}

it.each(["a broken session", "a new owner"])(
  "keeps the active consumer, its messages and its prefetch through %s",
  async (event) => {
    const { active, cluster, standby } = await withStandby()
    active.cut(false)
    if (event === "a new owner") cluster.failOver()
    await cluster.run(5000)
    active.isReachable = true
    await cluster.run(1000)
    expect([active.consumer.ids, standby.consumer.ids]).toEqual([[1, 2], []])
    active.queue.ack(active.consumer.take(1))
    await cluster.run()
    expect([active.consumer.ids, standby.consumer.ids]).toEqual([[1, 2, 3], []])
    expect(cluster.owned.counts()).toMatchObject({ ready: 0, unacknowledged: 2, consumers: 2 })
  }
)

it.each(["a broken session", "a new owner"])("repeats the settlements that were lost with %s", async (event) => {
  const { active, cluster } = await withStandby()
  active.queue.ack(active.consumer.take(1))
  active.queue.release(active.consumer.take(2), false)
  active.cut()
  if (event === "a new owner") cluster.failOver()
  await cluster.run()
  // The settlements are not confirmed yet, so this resumption repeats them again.
  active.cut()
  await cluster.run(2000)
  expect([active.consumer.ids, active.consumer.redelivered]).toEqual([[1, 2, 2, 3], [2]])
  expect(cluster.owned.totals().acknowledged).toBe(1)
  expect(active.link.deliveries.all()).toHaveLength(2)
})

it.each(["a broken session", "a new owner"])("puts a consumer that resumes late after %s behind the others", async (event) => {
  const { active: late, cluster, standby } = await withStandby()
  late.cut(false)
  if (event === "a new owner") cluster.failOver()
  await cluster.run(11_000)
  late.isReachable = true
  await cluster.run(1000)
  expect([...late.consumer.deliveryById.values()].map(({ isLost }) => isLost)).toEqual([true, true])
  for (const id of [1, 2]) late.queue.ack(late.consumer.take(id))
  await cluster.publish(4)
  expect([late.consumer.ids, standby.consumer.ids]).toEqual([
    [1, 2],
    [1, 2, 3, 4]
  ])
  expect(cluster.owned.counts()).toMatchObject({ unacknowledged: 4, consumers: 2 })

  // The next owner must find the new order, also if no consumer holds a message.
  for (const id of [1, 2, 3, 4]) standby.queue.ack(standby.consumer.take(id))
  cluster.failOver()
  await cluster.publish(5)
  expect([late.consumer.ids, standby.consumer.ids]).toEqual([
    [1, 2],
    [1, 2, 3, 4, 5]
  ])
})

it("adopts the consumers of a queue that is opened late and under a new id", async () => {
  const cluster = new Cluster()
  const { consumer, queue } = await cluster.join({ prefetch: 1 })
  await cluster.publish(1, 2)
  queue.tenant = "t"
  const open = cluster.elect()
  await cluster.run(1000)
  open((queue.id = "two"))
  queue.ack(consumer.take(1))
  await cluster.run(1000)
  expect(consumer.ids).toEqual([1, 2])
})

it.each([
  { when: "at once", waitMs: 200, settings: { messageTtlMs: 500 } },
  { when: "after it has loaded its messages", waitMs: 11_000, settings: {} }
])("adopts the deliveries of a queue that is opened, and offered $when", async ({ settings, waitMs }) => {
  const cluster = new Cluster()
  Object.assign(cluster.declaration.settings, settings)
  const { consumer, queue } = await cluster.join()
  await cluster.publish(1, 2)
  const open = cluster.elect()
  await cluster.run(1000)
  open()
  cluster.owned.wake()
  await cluster.run(waitMs)
  cluster.server.offer("one", cluster.owned)
  await cluster.run(1000)
  expect(consumer.ids).toEqual([1, 2])
  queue.ack(consumer.take(1))
  await cluster.run()
  expect(cluster.owned.counts()).toMatchObject({ ready: 0, unacknowledged: 1 })
})

/** A consumer holds the message 1, and the new owner has not opened its queue yet. */
const withClaim = async (isPlaced: boolean) => {
  const cluster = new Cluster()
  const { queue } = await cluster.join()
  await cluster.publish(1)
  if (!isPlaced) queue.tenant = "t"
  const open = cluster.elect()
  await cluster.run(1000)
  const consume = async (from: MessageQueue) => {
    const consumer = new TestConsumer()
    from.consume(consumer, plainConsume)
    await cluster.run()
    return consumer
  }
  return { cluster, consume, open, queue }
}

it.each([true, false])("holds back only the claimed one of two queues with the same name (placed: %s)", async (isPlaced) => {
  const { cluster, consume, open } = await withClaim(isPlaced)
  const namesake = cluster.openNamesake()
  namesake.publish(messageOf(2, { persistent: false }), cluster, 2)
  expect((await consume(namesake)).ids).toEqual([2])
  cluster.server.offer("three", namesake)
  open()
  expect((await consume(cluster.owned)).ids).toEqual([])
})

it("lets a queue deliver once its claims are given up", async () => {
  const { cluster, consume, open, queue } = await withClaim(true)
  open()
  const consumer = await consume(cluster.owned)
  expect(consumer.ids).toEqual([])
  queue.close("deleted")
  await cluster.run()
  expect(consumer.ids).toEqual([1])
})

it("keeps an auto-delete queue whose consumer has missed the answer to its subscription", async () => {
  const cluster = new Cluster(false, true)
  const node = cluster.node()
  node.queue.consume(node.consumer, plainConsume)
  while (cluster.owned.counts().consumers === 0) await cluster.step()
  // On a link with many queues, the new subscription arrives some frames after the resumption.
  vi.spyOn(node.queue, "attach").mockImplementationOnce(() => {})
  node.cut()
  await cluster.run()
  await cluster.publish(1)
  expect([cluster.endedQueues, node.consumer.ids]).toEqual([[], [1]])
})

it("gives up a delivery that a failover has lost, without a pass over all deliveries", async () => {
  const cluster = new Cluster()
  const { consumer, link } = await cluster.join()
  await cluster.publish(1)
  cluster.owned.publish(messageOf(2, { persistent: false }), cluster, 2)
  await cluster.run()
  cluster.failOver()
  await cluster.run()
  expect([1, 2].map((id) => consumer.deliveryById.get(id)?.isLost)).toEqual([false, true])
  const passes = vi.spyOn(link.deliveries, "all")
  link.session?.control({ is: "lost", ids: [1] }, undefined)
  expect([consumer.take(1).isLost, passes.mock.calls.length]).toEqual([true, 0])
})

it.each([true, false])("flags a repeated publish after a crash, on a link that is resumable: %s", async (isResumable) => {
  const cluster = new Cluster()
  const { consumer } = await cluster.join()
  cluster.failOver()
  const { queue } = cluster.node(isResumable)
  queue.publish(Object.assign(messageOf(1), { mayBeRepeat: true }), cluster, 1)
  queue.publish(messageOf(2), cluster, 2)
  await cluster.run()
  expect([consumer.ids, consumer.redelivered]).toEqual([[1, 2], [1]])
})

it("keeps the order of dead letters after a failure", async () => {
  const world = new LinkedWorld()
  const stored: Array<number> = []
  let failuresLeft = 1
  world.onLetter = ({ message, progress }, publisher, tag) => {
    const hasFailed = failuresLeft-- > 0
    if (progress !== undefined) progress.hasFailed = hasFailed
    if (!hasFailed) stored.push(idOf(message))
    publisher?.settled(tag, !hasFailed)
  }
  const queue = world.remote({ deadLetterExchange: "target", lengthMax: 0 })
  // The letter 2 is in flight when the first one fails, and the letter 3 arises afterwards.
  for (const id of [1, 2]) queue.publish(messageOf(id), world, id)
  await world.settle()
  queue.publish(messageOf(3), world, 3)
  await world.settle()
  expect([failuresLeft, stored]).toEqual([0, []])
  await world.settle(1000)
  expect(stored).toEqual([1, 2, 3])
})
