/**
 * As much of AMQP 1.0 as the simulated clients use, on one session. It offers what `AmqpConnection` does, with delivery ids as tags.
 */
import { ByteReader } from "@effectmq/bytes/ByteReader"
import type { Event } from "./AmqpConnection.js"
import { type ClientSocket, Disconnected } from "../network/ClientSocket.js"
import type { Client } from "../cluster/Run.js"
import { type Bytes, concat, int8, int32, sized, text8 } from "./wire.js"

const code = { open: 0x10, begin: 0x11, attach: 0x12, flow: 0x13, transfer: 0x14, disposition: 0x15, detach: 0x16, close: 0x18 }
const [nil, yes, no] = [int8(0x40), int8(0x41), int8(0x42)]
const uint = (value: number) => [int8(0x70), int32(value)]
const string = (text: string) => [int8(0xa1), text8(text)]
const binary = (bytes: Bytes) => [int8(0xa0), sized(int8, bytes)]
const composite = (descriptor: number, ...fields: ReadonlyArray<Bytes>) =>
  concat(int8(0, 0x53, descriptor, 0xd0), sized(int32, int32(fields.length), fields))
const frame = (type: number, ...body: ReadonlyArray<Bytes>) => concat(int32(8 + concat(body).length), int8(2, type, 0, 0), body)
const header = (protocol: number) => concat(Buffer.from("AMQP"), int8(protocol, 1, 0, 0))

const [publishing, consuming, coordinating] = [0, 1, 2]
const window = 1_000_000
const acceptedCode = 0x24

/** A described value is its descriptor and its value; a list or a map is its elements. */
type Decoded = number | boolean | Buffer | undefined | ReadonlyArray<Decoded>

const decode = (reader: ByteReader): Decoded => {
  const format = reader.uint8()
  if (format === 0) return [decode(reader), decode(reader)]
  if (format < 0x50) return [undefined, true, false, 0, 0, []][format - 0x40]
  const size = () => ((format & 0x10) === 0 ? reader.uint8() : reader.uint32())
  if (format < 0xa0) return reader.bytes(1 << ((format >> 4) - 5)).reduce((sum, byte) => sum * 256 + byte, 0)
  if (format < 0xc0 || format >= 0xe0) return reader.bytes(size())
  size()
  return Array.from({ length: size() }, () => decode(reader))
}

type Described = readonly [number, ReadonlyArray<Decoded>]

export class Amqp10Connection {
  private sentCount = 0
  private receivedCount = 0
  private transactionId: Buffer | undefined = undefined
  /** Frames that came while another was waited for. */
  private readonly early: Array<Buffer> = []
  /** Of the last disposition, those that are still to be told. */
  private untold = { from: 1, to: 0, isAck: false }
  private committedCount = 0
  private credit = 0

  private constructor(private readonly socket: ClientSocket) {}

  static async open(client: Client): Promise<Amqp10Connection> {
    const socket = client.connect(5672, (bytes) => (bytes.length < 8 ? undefined : bytes[0] === 0x41 ? 8 : bytes.readUInt32BE(0)))
    const connection = new Amqp10Connection(socket)
    const init = composite(0x41, [int8(0xa3), text8("PLAIN")], binary(Buffer.from("\0guest\0guest")))
    socket.write(concat(header(3), frame(1, init), header(0)))
    connection.send(code.open, string("simulated"))
    connection.send(code.begin, nil, uint(0), uint(window), uint(window))
    await connection.waitFor(code.begin)
    return connection
  }

  /** Attaches to the anonymous terminus. Its first credit is enough for a connection's life. */
  async selectConfirms(): Promise<void> {
    await this.attachSender(publishing, composite(0x29))
  }

  publish(queue: string, text: string): void {
    const properties = composite(0x73, nil, nil, string(`/queues/${queue}`))
    this.transfer(publishing, composite(0x70, yes), properties, int8(0, 0x53, 0x75), binary(Buffer.from(text)))
  }

  async confirmed(): Promise<{ readonly tag: number; readonly isMultiple: boolean; readonly isAck: boolean }> {
    if (this.untold.from > this.untold.to) {
      const [, first, last, , state] = await this.waitFor(code.disposition)
      this.untold = { from: first as number, to: (last ?? first) as number, isAck: (state as Described)[0] === acceptedCode }
    }
    return { tag: ++this.untold.from, isMultiple: false, isAck: this.untold.isAck }
  }

  /** With `inTransactions`, acknowledgements count from `commit` on. */
  async consume(queue: string, inTransactions: boolean, { prefetch = 20 } = {}): Promise<void> {
    this.credit = prefetch
    if (inTransactions) {
      await this.attachSender(coordinating, composite(0x30))
      await this.declare()
    }
    this.send(code.attach, string("consumer"), uint(consuming), yes, nil, nil, composite(0x28, string(`/queues/${queue}`)))
    await this.waitFor(code.attach)
    this.giveCredit()
  }

  acknowledge(tag: number): void {
    const { transactionId } = this
    const accepted = composite(acceptedCode)
    this.send(
      code.disposition,
      yes,
      uint(tag),
      nil,
      yes,
      transactionId ? composite(0x34, binary(transactionId), accepted) : accepted
    )
    this.giveCredit()
  }

  async commit(): Promise<void> {
    this.transfer(coordinating, int8(0, 0x53, 0x77), composite(0x32, binary(this.transactionId as Buffer), no))
    if (((await this.waitFor(code.disposition))[4] as Described)[0] !== acceptedCode)
      throw new Disconnected("the commit has failed")
    this.committedCount++
    await this.declare()
  }

  async poll(waitMs: number): Promise<Event | undefined> {
    if (this.committedCount > 0) {
      this.committedCount--
      return { is: "committed" }
    }
    for (;;) {
      const bytes = this.early.shift() ?? (await this.socket.poll(waitMs))
      // An empty frame keeps an idle connection open.
      if (bytes === undefined) return void this.socket.write(frame(0))
      const { fields, kind, reader } = this.read(bytes)
      if (kind !== code.transfer) continue
      this.receivedCount++
      const sections: Array<Described> = []
      while (reader.remaining > 0) sections.push(decode(reader) as Described)
      const isRedelivered = sections[0]?.[1][3] !== true
      return { is: "delivery", tag: fields[1] as number, isRedelivered, body: String(sections.at(-1)?.[1]) }
    }
  }

  private async declare(): Promise<void> {
    this.transfer(coordinating, int8(0, 0x53, 0x77), composite(0x31))
    this.transactionId = ((await this.waitFor(code.disposition))[4] as Described)[1][0] as Buffer
  }

  private async attachSender(handle: number, target: Bytes): Promise<void> {
    this.send(code.attach, string(`sender${handle}`), uint(handle), no, nil, nil, nil, target, nil, nil, uint(0))
    await this.waitFor(code.attach)
    await this.waitFor(code.flow)
  }

  private giveCredit(): void {
    const { receivedCount, sentCount } = this
    const session = [uint(receivedCount), uint(window), uint(sentCount), uint(window)]
    this.send(code.flow, ...session, uint(consuming), uint(receivedCount), uint(this.credit))
  }

  private transfer(handle: number, ...message: ReadonlyArray<Bytes>): void {
    const id = this.sentCount++
    this.socket.write(frame(0, composite(code.transfer, uint(handle), uint(id), binary(int32(id)), uint(0)), message))
  }

  private send(kind: number, ...fields: ReadonlyArray<Bytes>): void {
    this.socket.write(frame(0, composite(kind, ...fields)))
  }

  private async waitFor(wanted: number): Promise<ReadonlyArray<Decoded>> {
    for (;;) {
      const bytes = await this.socket.next()
      const { fields, kind } = this.read(bytes)
      if (kind === wanted) return fields
      if (kind === code.transfer) this.early.push(bytes)
    }
  }

  private read(bytes: Buffer) {
    const reader = new ByteReader(bytes, 8)
    const [kind, fields] = reader.remaining === 0 ? [0, []] : (decode(reader) as Described)
    if (kind >= code.detach && kind <= code.close) throw new Disconnected(`closed with ${fields.at(-1)}`)
    return { kind, fields, reader }
  }
}
