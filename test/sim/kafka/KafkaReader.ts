/**
 * Reads the topic from its beginning on as a consumer of a group does: commits where it is, and goes on from there with every new
 * connection.
 */
import type { MemoryClient, MemoryNetworkService } from "@effectmq/network/MemoryNetwork"
import { batchEndOffset, batchSizeBytes } from "@effectmq/schemas/record/RecordBatch"
import { forEachRecord } from "@effectmq/schemas/record/RecordCursor"
import * as Wire from "./KafkaWire.js"

export interface ReadRecord {
  readonly offset: number
  readonly producer: string
  readonly value: number
}

type Asked = "offset" | "records" | "commit"

export class KafkaReader {
  /** By offset; what is read twice must be the same. */
  readonly recordsByOffset = new Map<number, ReadRecord>()
  private client: MemoryClient | undefined
  private left: Buffer = Buffer.alloc(0)
  private asked: Asked | undefined
  private position = 0
  private committing = 0
  /** Where the group may be: what was acknowledged last, and every commit since then that was not answered. */
  private possible = new Set([0])

  constructor(
    private readonly group: string,
    private readonly fault: (text: string) => void
  ) {}

  disconnect(): void {
    if (this.client?.closed() === false) this.client.reset()
    this.client = undefined
    this.left = Buffer.alloc(0)
    this.asked = undefined
  }

  step(network: MemoryNetworkService | undefined, commits: boolean): void {
    if (this.client?.closed() === true) this.disconnect()
    if (network === undefined) return
    if (this.client === undefined) {
      this.client = network.connect(9092)
      this.ask("offset", Wire.fetchOffset(0, this.group))
    }
    const { answers, rest } = Wire.frames(Buffer.concat([this.left, this.client.take()]))
    this.left = rest
    for (const answer of answers) {
      answer.skip(4)
      const { asked } = this
      this.asked = undefined
      if (asked === "offset") this.begin(Wire.readOffset(answer))
      else if (asked === "records") this.take(Wire.readFetched(answer))
      else if (Wire.readCommitted(answer).errorCode === 0) this.possible = new Set([this.committing])
    }
    if (this.asked !== undefined || this.client === undefined) return
    if (commits && this.position !== this.committing) {
      this.committing = this.position
      this.possible.add(this.position)
      this.ask("commit", Wire.commitOffset(0, this.group, this.position))
    } else this.ask("records", Wire.fetch(0, this.position, 2000))
  }

  private ask(asked: Asked, request: Buffer): void {
    this.asked = asked
    this.client?.write(request)
  }

  private begin({ errorCode, offset }: ReturnType<typeof Wire.readOffset>): void {
    if (errorCode !== 0) return this.disconnect()
    const from = Math.max(0, offset)
    if (!this.possible.has(from)) {
      this.fault(`${this.group} goes on at ${offset}, and had committed ${[...this.possible].join(" or ")}`)
    }
    this.committing = from
    this.position = from
  }

  private take({ errorCode, records }: ReturnType<typeof Wire.readFetched>): void {
    if (errorCode !== 0) return this.disconnect()
    for (let at = 0; at + 12 <= records.length && at + batchSizeBytes(records, at) <= records.length;) {
      forEachRecord(records, ({ key, offset, value }) => this.read({ offset, producer: String(key), value: Number(value) }), at)
      this.position = Math.max(this.position, batchEndOffset(records, at))
      at += batchSizeBytes(records, at)
    }
  }

  private read(record: ReadRecord): void {
    const before = this.recordsByOffset.get(record.offset)
    if (before !== undefined && (before.producer !== record.producer || before.value !== record.value)) {
      this.fault(`offset ${record.offset} was ${before.producer} ${before.value}, and is ${record.producer} ${record.value}`)
    }
    this.recordsByOffset.set(record.offset, record)
  }
}
