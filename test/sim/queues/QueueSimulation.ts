/**
 * A queue of AMQP on a disk that fails, tears writes, fills up and loses what was not synced: publishers, two consumers and a driver that
 * kills the process, all drawn from one seed.
 *
 * Nothing confirmed is lost, nothing comes back whose settling is durable, nothing is given out twice at a time, and a queue with a single
 * active consumer has no other.
 */
import { type AmqpMessage, framedMessage } from "@effectmq/amqp/messages/AmqpMessage"
import { NodeQueues } from "@effectmq/amqp/queue/NodeQueues"
import type { Consumer, Delivery, Publisher, Queue, QueueDeclaration, QueueHost, Subscription } from "@effectmq/queues/Queue"
import { plainSettings } from "@effectmq/queues/QueueSettings"
import { Disk } from "@effectmq/storage/disk/Disk"
import * as FileEngine from "@effectmq/storage/FileEngine"
import { ShardEngine } from "@effectmq/storage/ShardEngine"
import { type Fault, SimulatedDisk } from "@effectmq/storage/disk/SimulatedDisk"
import { SeededRandom } from "@effectmq/testing/world/SeededRandom"
import { VirtualHost } from "@effectmq/testing/world/VirtualHost"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Layer from "effect/Layer"
import * as References from "effect/References"
import * as Scope from "effect/Scope"

const startMs = 1_700_000_000_000
const livesMax = 5
const stepsMax = 80
/** Far more than starting or reading takes, in simulated time. */
const patienceMs = 30_000
const files = { directory: "/data", walFileBytes: 65_536, segmentBytes: 8192, compactSegmentBytes: 4096 }
const noProperties = Buffer.alloc(2)
const faultKinds: ReadonlyArray<Fault> = [
  { kind: "crash" },
  { kind: "torn" },
  { kind: "error", code: "ENOSPC" },
  { kind: "partial", code: "ENOSPC" }
]

const messageOf = (id: number, priority: number, bodySize: number): AmqpMessage => {
  const body = Buffer.alloc(Math.max(8, bodySize))
  body.writeDoubleBE(id)
  return framedMessage("x", "key", noProperties, body, { persistent: true, priority, expirationMs: -1, publishedAtMs: 0 })
}

class Taker implements Consumer {
  readonly heldById = new Map<number, Delivery>()
  subscription: Subscription | undefined

  constructor(private readonly onDelivery: (taker: Taker, id: number) => void) {}

  hasRoom(): boolean {
    return true
  }

  deliver(message: AmqpMessage, _redelivered: boolean, delivery: Delivery | undefined): void {
    const id = message.body.readDoubleBE()
    this.onDelivery(this, id)
    this.heldById.set(id, delivery as Delivery)
  }

  cancelled(): void {}
}

class Simulation implements Publisher, QueueHost {
  readonly faults: Array<string> = []
  readonly trace: Array<string> = []
  readonly stats = { published: 0, confirmed: 0, settled: 0, crashes: 0, simulatedMs: 0 }
  private readonly random: SeededRandom
  readonly host: VirtualHost
  private disk: SimulatedDisk
  private readonly declaration: QueueDeclaration
  private readonly confirmed = new Set<number>()
  private readonly settledIds = new Set<number>()
  /** Since the last start: what was settled before it may be ready again. */
  private settledNow = new Set<number>()
  /** Settled, and a restart knows. */
  private readonly durable = new Set<number>()
  private takers: Array<Taker> = []
  private active: Taker | undefined

  constructor(seed: number) {
    this.random = new SeededRandom(seed)
    this.disk = new SimulatedDisk(new SeededRandom(seed, 1).next)
    this.host = new VirtualHost({ startMs, random: new SeededRandom(seed, 2).next })
    this.host.halted = () => this.disk.crashed
    const singleActiveConsumer = this.random.chance(0.5)
    const settings = { ...plainSettings, singleActiveConsumer, priorityMax: this.random.chance(0.5) ? 2 : 0 }
    const kind = this.random.chance(0.5) ? "quorum" : "classic"
    this.declaration = { name: "orders", kind, durable: true, autoDelete: false, settings }
  }

  deadLetter(): void {}
  ended(): void {}

  settled(id: number, accepted: boolean): void {
    if (!accepted) return
    this.confirmed.add(id)
    this.stats.confirmed++
  }

  private readonly delivered = (taker: Taker, id: number): void => {
    if (this.takers.some(({ heldById }) => heldById.has(id))) this.faults.push(`message ${id} is given out twice`)
    if (this.durable.has(id)) this.faults.push(`message ${id} comes back although its settling was durable`)
    this.settledIds.delete(id)
    this.settledNow.delete(id)
    if (!this.declaration.settings.singleActiveConsumer) return
    this.active ??= taker
    if (this.active !== taker) this.faults.push(`message ${id} goes to a second consumer while the first is there`)
  }

  async run(): Promise<void> {
    const uninstall = this.host.install()
    try {
      for (let life = 0; life < livesMax && this.faults.length === 0; life++) {
        const queue = await this.start()
        if (queue !== undefined) {
          if (life === livesMax - 1) await this.drain(queue)
          else await this.live(queue)
        } else if (!this.disk.crashed) this.faults.push("the queue does not open")
        this.crash()
      }
    } catch (error) {
      this.faults.push(`it threw ${(error as Error).stack ?? String(error)}`)
    } finally {
      uninstall()
      this.host.kill()
    }
    this.stats.simulatedMs = this.host.nowMs - startMs
  }

  private crash(): void {
    const unsynced = this.random.chance(0.5) ? "lost" : "kept"
    this.trace.push(`${this.host.nowMs - startMs} the process ends, what was not synced is ${unsynced}`)
    this.host.kill()
    this.disk.crash()
    this.disk = this.disk.restarted(unsynced)
    this.takers = []
    this.active = undefined
    this.settledNow = new Set()
    this.stats.crashes++
  }

  /** undefined where the machine stopped meanwhile. */
  private async start(): Promise<Queue | undefined> {
    const scope = Effect.runSync(Scope.make())
    const layer = FileEngine.layerDisk(files).pipe(Layer.provide(Layer.succeed(Disk, this.disk)))
    const run = (effect: Effect.Effect<void>) =>
      void Effect.runFork(Effect.provideService(effect, References.MinimumLogLevel, "None"))
    const opening = Effect.gen({ self: this }, function* () {
      const engine = Context.get(yield* Layer.buildWithScope(layer, scope), ShardEngine)
      // So little memory that most messages are read from the store.
      const queues = yield* NodeQueues.open({ engine, run, memoryBytesMax: 1000 })
      return yield* queues.open("default", this.declaration, this)
    })
    let exit: Exit.Exit<Queue, unknown> | undefined
    void Effect.runPromiseExit(opening).then((result) => {
      exit = result
    })
    await this.until(() => exit !== undefined)
    const opened = exit as Exit.Exit<Queue, unknown> | undefined
    return opened !== undefined && Exit.isSuccess(opened) ? opened.value : undefined
  }

  private async until(condition: () => boolean): Promise<boolean> {
    const untilMs = this.host.nowMs + patienceMs
    while (!condition() && this.host.nowMs < untilMs && !this.disk.crashed) {
      if ((await this.host.run(20)) === 0) await this.host.advance(0.5)
    }
    return condition()
  }

  private consume(queue: Queue, prefetch: number): Taker {
    const taker = new Taker(this.delivered)
    taker.subscription = queue.consume(taker, { noAck: false, exclusive: false, prefetch, priority: 0 })
    this.takers.push(taker)
    return taker
  }

  private async live(queue: Queue): Promise<void> {
    const { random } = this
    for (let count = 0; count < 2; count++) this.consume(queue, random.int(1, 30))
    const fault = faultKinds[random.int(0, faultKinds.length - 1)] as Fault
    this.disk.failAt(this.disk.calls + random.int(1, 100), fault)
    for (let step = 0; step < stepsMax && !this.disk.crashed && this.faults.length === 0; step++) {
      for (let count = random.int(0, 6); count > 0; count--) {
        const id = ++this.stats.published
        queue.publish(messageOf(id, random.int(-1, 2), random.int(8, 200)), this, id)
      }
      for (const taker of this.takers) this.answer(queue, taker)
      if (random.chance(0.1)) this.note(queue)
      if (random.chance(0.05)) this.leave(queue)
      if (random.chance(0.3)) await this.host.advance(random.int(1, 40))
      else await this.host.run(random.int(1, 40))
    }
  }

  /** A consumer acknowledges some of what it holds, and gives some back. */
  private answer(queue: Queue, { heldById }: Taker): void {
    for (const [id, delivery] of [...heldById]) {
      if (this.random.chance(0.5)) continue
      heldById.delete(id)
      if (this.random.chance(0.2)) queue.release(delivery, false)
      else {
        queue.ack(delivery)
        this.settledIds.add(id)
        this.settledNow.add(id)
        this.stats.settled++
      }
    }
  }

  private note(queue: Queue): void {
    const before = [...this.settledNow]
    queue.whenSettled((isDurable) => {
      if (isDurable) for (const id of before) this.durable.add(id)
    })
  }

  /** A consumer leaves and gives back what it holds; another comes. */
  private leave(queue: Queue): void {
    const taker = this.takers.shift() as Taker
    taker.subscription?.cancel()
    if (this.active === taker) this.active = undefined
    for (const delivery of taker.heldById.values()) queue.release(delivery, false)
    this.consume(queue, this.random.int(1, 30))
  }

  /** Everything is taken out: whatever was confirmed and not settled is there. */
  private async drain(queue: Queue): Promise<void> {
    const { heldById } = this.consume(queue, 0)
    if (!(await this.until(() => queue.counts().ready === 0)))
      this.faults.push(`${queue.counts().ready} messages are not given out`)
    const lost = [...this.confirmed].filter((id) => !heldById.has(id) && !this.settledIds.has(id))
    if (lost.length > 0) this.faults.push(`confirmed and lost: ${lost.join(" ")}`)
  }
}

export const simulateQueue = async (seed: number) => {
  const simulation = new Simulation(seed)
  await simulation.run()
  const { faults, host, stats, trace } = simulation
  return { seed, faults, trace, traceHash: host.traceHash, stats }
}
