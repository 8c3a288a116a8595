/**
 * One run of Kafka clients against a node that crashes, drawn from one seed: idempotent and transactional producers, and groups that read and commit. Then
 * faults stop and all is read once more: what was acknowledged is there, once, in order and where it was said to be.
 */
import { SimulatedDisk } from "@effectmq/storage/disk/SimulatedDisk"
import { SeededRandom } from "@effectmq/testing/world/SeededRandom"
import { VirtualHost } from "@effectmq/testing/world/VirtualHost"
import { SlowDisk } from "@effectmq/testing/disk/SlowDisk"
import { transactionWorkload } from "../../../packages/testing/src/workloads/transactionWorkload.js"
import { type FileOptions, type KafkaNode, startKafkaNode } from "./KafkaNode.js"
import { KafkaProducer } from "./KafkaProducer.js"
import { KafkaReader } from "./KafkaReader.js"
import { SteppedClients } from "./SteppedClients.js"

const startMs = 1_700_000_000_000
const stepsMax = 400
/** In which a healthy node has long answered everything. */
const healMs = 120_000

type Fault = "none" | "kill" | "powerLoss" | "crashAtCall" | "restart" | "diskFull" | "cut"

class KafkaSimulation {
  private readonly random: SeededRandom
  private readonly latencies: SeededRandom
  private readonly host: VirtualHost
  private readonly faults: Array<string> = []
  private readonly trace: Array<string> = []
  private readonly producers: ReadonlyArray<KafkaProducer>
  private readonly readers: ReadonlyArray<KafkaReader>
  private readonly stepped: SteppedClients
  private readonly transactions: ReturnType<typeof transactionWorkload>
  private readonly file: FileOptions
  private readonly latencyMaxMs: number
  private disk: SimulatedDisk
  private node: KafkaNode | undefined
  private crashes = 0

  constructor(private readonly seed: number) {
    this.random = new SeededRandom(seed)
    this.latencies = new SeededRandom(seed, 2)
    this.disk = new SimulatedDisk(new SeededRandom(seed, 3).next)
    this.host = new VirtualHost({ startMs, random: new SeededRandom(seed, 4).next })
    this.host.halted = () => this.disk.crashed
    const plan = new SeededRandom(seed, 1)
    const fault = (text: string) => this.fault(text)
    this.producers = Array.from({ length: plan.int(1, 3) }, (_, at) => new KafkaProducer(`p${at}`, fault))
    this.readers = Array.from({ length: 2 }, (_, at) => new KafkaReader(`g${at}`, fault))
    this.stepped = new SteppedClients(new SeededRandom(seed, 5), fault)
    this.transactions = transactionWorkload(this.stepped, true)
    this.latencyMaxMs = plan.pick([0, 2, 20])
    this.file = {
      walFileBytes: plan.pick([32, 64]) * 1024,
      walFilesMax: plan.pick([2, 4]),
      segmentBytes: plan.pick([1, 8, 64]) * 1024,
      compactSegmentBytes: plan.pick([1, 8]) * 1024,
      cleanIntervalMs: plan.pick([700, 3000])
    }
  }

  async run() {
    const uninstall = this.host.install()
    try {
      await this.start()
      for (let step = 0; step < stepsMax && this.faults.length === 0; step++) await this.step()
      if (this.faults.length === 0) await this.finish()
      if (this.faults.length === 0) this.judge()
    } catch (error) {
      this.fault(`the node threw ${(error as Error).stack ?? String(error)}`)
    } finally {
      uninstall()
      this.host.kill()
    }
    const acknowledged = this.producers.reduce((sum, { offsetsByValue }) => sum + offsetsByValue.size, 0)
    return {
      seed: this.seed,
      faults: this.faults,
      trace: this.trace,
      traceHash: this.host.traceHash,
      stats: {
        ...this.stepped.counts,
        acknowledged,
        crashes: this.crashes,
        simulatedMs: this.host.nowMs - startMs,
        tasks: this.host.tasksRun
      }
    }
  }

  private note(line: string): void {
    this.trace.push(`${((this.host.nowMs - startMs) / 1000).toFixed(4).padStart(9)} ${line}`)
  }

  private fault(text: string): void {
    this.note(`FAULT ${text}`)
    this.faults.push(text)
  }

  private async start(): Promise<void> {
    for (;;) {
      const disk = new SlowDisk(this.disk, this.host, this.latencies, () => this.latencyMaxMs)
      const started = await startKafkaNode(this.host, disk, this.file)
      if (started !== "halted") {
        if ("failure" in started) return this.fault(`the node does not start: ${started.failure}`)
        this.node = started
        this.note("node started")
        return
      }
      this.down("lost")
    }
  }

  private down(unsynced: "lost" | "kept"): void {
    this.note(unsynced === "lost" ? "power loss" : "kill -9")
    this.crashes++
    this.host.kill()
    this.node = undefined
    for (const client of [...this.producers, ...this.readers]) client.disconnect()
    this.disk.crash()
    this.disk = this.disk.restarted(unsynced)
    this.host.skip(this.random.pick([0, 10, 2500]))
  }

  private async step(): Promise<void> {
    const { random } = this
    const fault = random.weighted<Fault>([
      [60, "none"],
      [1, "kill"],
      [1, "powerLoss"],
      [1, "crashAtCall"],
      [0.5, "restart"],
      [0.5, "diskFull"],
      [2, "cut"]
    ])
    if (fault === "kill" || fault === "powerLoss") {
      this.down(fault === "kill" ? "kept" : "lost")
      await this.start()
    } else if (fault === "crashAtCall") {
      this.disk.failAt(this.disk.calls + random.int(1, 30), { kind: random.pick(["crash", "torn"] as const) })
    } else if (fault === "restart") {
      await this.restart()
    } else if (fault === "diskFull") {
      this.disk.full = !this.disk.full
      this.note(this.disk.full ? "disk full" : "disk has room")
    } else if (fault === "cut") {
      random.pick([...this.producers, ...this.readers]).disconnect()
    }
    await this.work(() => random.int(0, 3))
  }

  private async restart(): Promise<void> {
    this.note("stop")
    const stopped = (await this.node?.stop()) ?? true
    if (this.host.halted()) return
    if (!stopped) this.fault("the node does not stop")
    this.host.kill()
    this.disk = this.disk.restarted("kept")
    this.node = undefined
    for (const client of [...this.producers, ...this.readers]) client.disconnect()
    await this.start()
  }

  private async work(more: () => number): Promise<void> {
    if (this.random.chance(0.5)) await this.host.run(this.random.int(1, 40))
    else await this.host.advance(this.random.pick([0.5, 2, 10, 50]))
    if (this.host.halted()) {
      this.down("lost")
      await this.start()
    }
    for (const producer of this.producers) producer.step(this.node?.network, this.host.nowMs, more())
    for (const reader of this.readers) reader.step(this.node?.network, this.random.chance(0.3))
    // A transaction is a dozen requests, one after the other.
    for (let round = 0; round < 3 && !this.host.halted(); round++) {
      this.stepped.step(this.node?.network, this.host.nowMs)
      await this.host.advance(1)
    }
  }

  private async finish(): Promise<void> {
    this.note("--- faults stop")
    if (this.disk.faultPlanned) this.down("kept")
    if (this.node === undefined) await this.start()
    this.disk.full = false
    this.stepped.isWriting = false
    const untilMs = this.host.nowMs + healMs
    const count = () => this.producers.reduce((sum, producer) => sum + producer.count, 0)
    const probe = new KafkaReader("probe", (text) => this.fault(text))
    const isDone = () =>
      this.producers.every(({ isIdle }) => isIdle) &&
      probe.recordsByOffset.size >= count() &&
      this.transactions.missing().length === 0
    while (!isDone() && this.faults.length === 0) {
      if (this.host.nowMs > untilMs) {
        return this.fault(
          `it does not come to rest: ${probe.recordsByOffset.size} of ${count()} records are there; ${this.transactions.missing().join("; ")}`
        )
      }
      await this.work(() => 0)
      await this.host.advance(10)
      probe.step(this.node?.network, false)
    }
    // Whatever is there twice comes behind.
    for (let round = 0; round < 50; round++) {
      await this.host.advance(20)
      probe.step(this.node?.network, false)
    }
    this.probe = probe
  }

  private probe: KafkaReader | undefined

  private judge(): void {
    this.transactions.judge()
    const records = [...(this.probe?.recordsByOffset.values() ?? [])].sort((a, b) => a.offset - b.offset)
    for (const { count, name, offsetsByValue } of this.producers) {
      const own = records.filter(({ producer }) => producer === name)
      const wrong = own.findIndex(({ value }, index) => value !== index)
      if (wrong >= 0) this.fault(`${name}: ${own[wrong]?.value} comes as number ${wrong}`)
      if (own.length !== count) this.fault(`${name}: ${own.length} records of ${count}`)
      for (const [value, offset] of offsetsByValue) {
        if (own[value]?.offset !== offset)
          this.fault(`${name}: ${value} was acknowledged at ${offset}, and is at ${own[value]?.offset}`)
      }
    }
    for (const reader of this.readers) {
      for (const { offset, producer, value } of reader.recordsByOffset.values()) {
        const there = this.probe?.recordsByOffset.get(offset)
        if (there?.producer !== producer || there.value !== value)
          this.fault(`${producer} ${value} was read at ${offset}, and is not there`)
      }
    }
  }
}

export const simulateKafka = (seed: number) => new KafkaSimulation(seed).run()
