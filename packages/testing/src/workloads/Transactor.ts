/**
 * A transactional producer. Each transaction writes to several partitions and commits its own number as a group's offset; then it commits,
 * aborts, is taken over by a new instance, or is left to time out. Requests that a broken connection has held back arrive later.
 */
import { transactionalAttribute } from "@effectmq/schemas/record/RecordBatch"
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import type { SeededRandom } from "../world/SeededRandom.js"
import { Disconnected } from "../network/ClientSocket.js"
import type { KafkaClient, Partition } from "../clients/KafkaConnection.js"
import { type Producer, TransactionConnection } from "../clients/TransactionConnection.js"

/** What transactional clients need of a simulation. */
export interface TransactionRun {
  readonly random: SeededRandom
  readonly world: { sleep(ms: number): Promise<void> }
  readonly isWriting: boolean
  violation(text: string): void
  count(what: string): void
  client(name: string, attempt: (client: TransactionClient) => Promise<unknown>): void
}

export interface TransactionClient extends KafkaClient {
  succeeded(what: string): void
}

export interface Attempt {
  readonly number: number
  /** Keys of its records; complete once its commit was sent. */
  readonly keys: Array<string>
  commit: "not sent" | "sent" | "acknowledged"
  /** The group's stable offset while it ran. */
  found?: number
}

const timeoutMs = 12_000
/** INVALID_PRODUCER_EPOCH, PRODUCER_FENCED: the transaction has timed out, or an InitProducerId that was given up has arrived. */
const fencing = [47, 90]
/** INVALID_TXN_STATE, which a commit gets whose transaction has timed out. */
const invalidState = 48
/** Of leaders, coordinators, storage and offsets that are pending. */
const passing = [3, 5, 6, 7, 14, 15, 16, 19, 51, 56, 88]

class Fenced extends Error {}

type Step = (client: TransactionClient) => Promise<void>

export class Transactor {
  readonly attempts: Array<Attempt> = []
  /** The group's offset after the last transaction. */
  finalOffset: number | undefined
  private producer: Producer | undefined
  private readonly sequencesByIndex = new Map<number, number>()
  /** What is left of the transaction. A step whose connection breaks is repeated. */
  private steps: Array<Step> = []
  private readonly connectionsByRole = new Map<string, TransactionConnection>()
  private lateEnd: (() => Promise<unknown>) | undefined

  constructor(
    private readonly run: TransactionRun,
    readonly name: string,
    private readonly protocol: 1 | 2,
    private readonly partitions: ReadonlyArray<Partition>,
    ensureTopic: (client: TransactionClient) => Promise<void>
  ) {
    run.client(name, async (client) => {
      this.connectionsByRole.clear()
      this.lateEnd = undefined
      await ensureTopic(client)
      await this.work(client).catch((error) => {
        if (!(error instanceof Fenced)) throw error
        run.count("transactions fenced")
        this.producer = undefined
        this.steps = []
      })
    })
  }

  private async work(client: TransactionClient): Promise<void> {
    const { run } = this
    while (this.finalOffset === undefined) {
      if (this.steps.length === 0 && !run.isWriting) {
        this.finalOffset = await this.stableOffset(client)
        return
      }
      if (this.steps.length === 0) this.steps = this.plan(this.producer ?? (await this.init(client)))
      await this.steps[0](client)
      this.steps.shift()
    }
  }

  private async init(client: TransactionClient): Promise<Producer> {
    const { epoch, producerId } = this.check("InitProducerId", await (await this.coordinator(client)).init(this.name, timeoutMs))
    this.sequencesByIndex.clear()
    this.producer = { transactionalId: this.name, protocol: this.protocol, producerId, epoch }
    return this.producer
  }

  private plan(producer: Producer): Array<Step> {
    const { random, world } = this.run
    const attempt: Attempt = { number: this.attempts.length, keys: [], commit: "not sent" }
    this.attempts.push(attempt)
    const [first, ...writes] = Array.from({ length: random.int(2, 4) }, () =>
      this.writeStep(producer, attempt, random.pick(this.partitions))
    )
    const fate = random.weighted([
      [12, "commit"],
      [5, "abort"],
      [2, "crash"],
      [0.3, "hang"]
    ] as const)
    const forget: Step = async () => {
      this.producer = undefined
      if (fate === "hang") await world.sleep(timeoutMs + 2000)
    }
    const rest: Step = () => world.sleep(random.pick([0, 0, 200, 1000]))
    const ending = fate === "commit" || fate === "abort" ? this.endStep(producer, attempt, fate === "commit") : forget
    return [first, () => this.sendLateEnd(), ...writes, (client) => this.commitOffset(client, producer, attempt), ending, rest]
  }

  private batchOf({ epoch, producerId }: Producer, index: number, keys: ReadonlyArray<string>): Buffer {
    const builder = new RecordBatchBuilder({ sizeBytes: 256 })
    for (const key of keys) builder.append(Date.now(), key, Buffer.from("x"))
    const baseSequence = this.sequencesByIndex.get(index) ?? 0
    return builder.finish({ producerId, producerEpoch: epoch, baseSequence, attributes: transactionalAttribute })
  }

  private writeStep(producer: Producer, { keys, number }: Attempt, partition: Partition): Step {
    const { index } = partition
    const own = Array.from({ length: this.run.random.int(1, 2) }, (_, at) => `${this.name} ${number} ${keys.length + at}`)
    keys.push(...own)
    return async (client) => {
      if (this.protocol === 1)
        this.check("AddPartitionsToTxn", await (await this.coordinator(client)).addPartition(producer, partition))
      this.check(
        "Produce",
        await (await this.leader(client, partition)).write(producer, partition, this.batchOf(producer, index, own))
      )
      this.sequencesByIndex.set(index, (this.sequencesByIndex.get(index) ?? 0) + own.length)
    }
  }

  private async stableOffset(client: TransactionClient): Promise<number> {
    return this.check("OffsetFetch", await (await this.group(client)).stableOffset(this.name, this.partitions[0])).offset
  }

  private async commitOffset(client: TransactionClient, producer: Producer, attempt: Attempt): Promise<void> {
    const group = await this.group(client)
    // Once its own offset may be pending, the group has no stable one.
    const found = this.offered === attempt ? undefined : await this.stableOffset(client)
    if (this.protocol === 1) this.check("AddOffsetsToTxn", await (await this.coordinator(client)).addGroup(producer, this.name))
    this.offered = attempt
    this.check("TxnOffsetCommit", await group.commitWithin(producer, this.name, this.partitions[0], attempt.number))
    // Only now is it certain that the answer came from the coordinator, and not from one that was replaced.
    if (found !== undefined) attempt.found = found
  }

  private offered: Attempt | undefined

  private endStep(producer: Producer, attempt: Attempt, isCommit: boolean): Step {
    const { run } = this
    return async (client) => {
      const held = await this.coordinator(client)
      // The client gives this connection up with an EndTxn in it, and ends the transaction by another.
      const isHeld = run.random.chance(0.3)
      if (isHeld) {
        await held.coordinatorOfId(this.name)
        this.connectionsByRole.delete("coordinator")
      }
      if (isCommit) attempt.commit = "sent"
      const answer = await (await this.coordinator(client)).end(producer, isCommit)
      if (isCommit && answer.errorCode === invalidState) throw new Fenced()
      const { next } = this.check("EndTxn", answer)
      if (isCommit) attempt.commit = "acknowledged"
      client.succeeded(isCommit ? "transactions committed" : "transactions aborted")
      if (isHeld) this.lateEnd = () => held.end(producer, isCommit)
      const partition = run.random.pick(this.partitions)
      const late = this.batchOf(producer, partition.index, [`${this.name} late`])
      if (next.epoch !== producer.epoch) this.sequencesByIndex.clear()
      this.producer = next
      if (run.random.chance(0.2)) await this.sendLateBatch(client, producer, partition, late, next)
    }
  }

  /** A batch of the transaction that has ended. Until its marker is there, a partition may still take it: so only after an abort. */
  private async sendLateBatch(
    client: TransactionClient,
    producer: Producer,
    partition: Partition,
    batch: Buffer,
    next: Producer
  ) {
    if (this.attempts.at(-1)?.commit !== "not sent") return
    this.run.count("late batches")
    const sending = this.leader(client, partition).then((leader) => leader.write(producer, partition, batch))
    const answer = await sending.catch((error) => (error instanceof Disconnected ? undefined : Promise.reject(error)))
    if (answer === undefined) this.connectionsByRole.clear()
    // With protocol 1 it may have used a sequence, or may join the next transaction: a client goes on under a new epoch.
    if (next.epoch === producer.epoch && answer?.errorCode !== invalidState) this.producer = undefined
  }

  private async sendLateEnd(): Promise<void> {
    const { lateEnd } = this
    if (lateEnd === undefined) return
    this.lateEnd = undefined
    this.run.count("late ends")
    await lateEnd()
  }

  private check<A extends { readonly errorCode: number }>(request: string, answer: A): A {
    const { errorCode } = answer
    if (errorCode === 0) return answer
    if (fencing.includes(errorCode)) throw new Fenced()
    if (!passing.includes(errorCode))
      this.run.violation(`${this.name}: ${request} of transaction ${this.attempts.length - 1} gets error ${errorCode}`)
    throw new Disconnected(`${request}: error ${errorCode}`)
  }

  private async connected(client: TransactionClient, role: string, find: (any: TransactionConnection) => Promise<number>) {
    const { connectionsByRole } = this
    const any = connectionsByRole.get("any") ?? new TransactionConnection(client)
    connectionsByRole.set("any", any)
    const connection = connectionsByRole.get(role) ?? new TransactionConnection(client, await find(any))
    connectionsByRole.set(role, connection)
    return connection
  }

  private coordinator(client: TransactionClient): Promise<TransactionConnection> {
    return this.connected(
      client,
      "coordinator",
      async (any) => this.check("FindCoordinator", await any.coordinatorOfId(this.name)).nodeId
    )
  }

  private group(client: TransactionClient): Promise<TransactionConnection> {
    return this.connected(client, "group", (any) => any.coordinatorOf(this.name))
  }

  private leader(client: TransactionClient, partition: Partition): Promise<TransactionConnection> {
    return this.connected(client, `leader ${partition.index}`, async (any) => (await any.leaderOf(partition)).nodeId)
  }
}
