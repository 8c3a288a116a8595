/**
 * As much of AMQP 0.9.1 as the simulated clients use, on one channel.
 */
import { ByteReader } from "@effectmq/bytes/ByteReader"
import { type ClientSocket, Disconnected } from "../network/ClientSocket.js"
import type { Client } from "../cluster/Run.js"
import { type Bytes, concat, int8, int16, int32, int64, sized, text8 } from "./wire.js"

/** Class and method. */
const id = (classId: number, methodId: number) => (classId << 16) | methodId

const [connectionClose, channelClose] = [id(10, 50), id(20, 40)]
const [deliver, ack, commitOk] = [id(60, 60), id(60, 80), id(90, 21)]
const cancel = id(60, 30)
const notFound = 404
/** The password of every simulated user. */
export const password = "guest"
const noTable = int32(0)
const reserved = int16(0)

const field = (name: string, type: string, value: Bytes) => concat(text8(name), Buffer.from(type), value)
const clientProperties = sized(int32, field("capabilities", "F", sized(int32, field("consumer_cancel_notify", "t", int8(1)))))

type Table = Readonly<Record<string, string | number | boolean>>

const tableOf = (table: Table) =>
  sized(
    int32,
    Object.entries(table).map(([name, value]) =>
      typeof value === "string"
        ? field(name, "S", sized(int32, Buffer.from(value)))
        : typeof value === "number"
          ? field(name, "I", int32(value))
          : field(name, "t", int8(Number(value)))
    )
  )

const frame = (type: number, channel: number, ...payload: ReadonlyArray<Bytes>) =>
  concat(int8(type), int16(channel), sized(int32, payload), int8(0xce))

export type Event =
  | { readonly is: "delivery"; readonly tag: number; readonly body: string; readonly isRedelivered: boolean }
  | { readonly is: "committed" }

/** The broker says that a queue or exchange does not exist: it has closed the channel with 404, or has cancelled its consumer. */
export class Missing extends Disconnected {}

export class AmqpConnection {
  isPersistent = true

  private constructor(private readonly socket: ClientSocket) {}

  static async open(client: Client, virtualHost = "/", user = "guest"): Promise<AmqpConnection> {
    const socket = client.connect(5672, (bytes) => (bytes.length < 7 ? undefined : 8 + bytes.readUInt32BE(3)))
    const connection = new AmqpConnection(socket)
    socket.write(concat(Buffer.from("AMQP"), int8(0, 0, 9, 1)))
    await socket.next()
    await connection.call(
      id(10, 11),
      clientProperties,
      text8("PLAIN"),
      sized(int32, Buffer.from(`\0${user}\0${password}`)),
      text8("en_US")
    )
    connection.send(id(10, 31), int16(1), int32(131_072), int16(0))
    await connection.call(id(10, 40), text8(virtualHost), int8(0, 0))
    await connection.call(id(20, 10), int8(0))
    return connection
  }

  async declare(
    queue: string,
    type: string,
    { autoDelete = false, durable = true, isExclusive = false, more = {} as Table } = {}
  ): Promise<void> {
    const table = tableOf({ "x-queue-type": type, ...more })
    await this.call(
      id(50, 10),
      reserved,
      text8(queue),
      int8((durable ? 2 : 0) | (isExclusive ? 4 : 0) | (autoDelete ? 8 : 0)),
      table
    )
  }

  /** Declares an exchange, which is durable, direct and auto-delete unless the options say otherwise. */
  async declareExchange(
    exchange: string,
    { autoDelete = true, durable = true, more = {} as Table, type = "direct" } = {}
  ): Promise<void> {
    await this.call(
      id(40, 10),
      reserved,
      text8(exchange),
      text8(type),
      int8((durable ? 2 : 0) | (autoDelete ? 4 : 0)),
      tableOf(more)
    )
  }

  async deleteQueue(queue: string): Promise<void> {
    await this.call(id(50, 40), reserved, text8(queue), int8(0))
  }

  async bind(queue: string, exchange: string, key: string): Promise<void> {
    await this.call(id(50, 20), reserved, text8(queue), text8(exchange), text8(key), int8(0), noTable)
  }

  async selectConfirms(): Promise<void> {
    await this.call(id(85, 10), int8(0))
  }

  publish(key: string, text: string, exchange = "", headers?: Table, priority?: number): void {
    const body = Buffer.from(text)
    const properties = [
      int16(0x1000 | (headers === undefined ? 0 : 0x2000) | (priority === undefined ? 0 : 0x800)),
      headers === undefined ? [] : tableOf(headers),
      int8(this.isPersistent ? 2 : 1),
      priority === undefined ? [] : int8(priority)
    ]
    this.send(id(60, 40), reserved, text8(exchange), text8(key), int8(0))
    this.socket.write(concat(frame(2, 1, int16(60), reserved, int64(body.length), properties), frame(3, 1, body)))
  }

  async confirmed(): Promise<{ readonly tag: number; readonly isMultiple: boolean; readonly isAck: boolean }> {
    const { method, reader } = this.method(await this.socket.next())
    return { tag: reader.int64(), isMultiple: (reader.uint8() & 1) === 1, isAck: method === ack }
  }

  /** With `inTransactions`, acknowledgements count from `commit` on. */
  async consume(
    queue: string,
    inTransactions: boolean,
    { isExclusive = false, more = {} as Table, prefetch = 20 } = {}
  ): Promise<void> {
    if (inTransactions) await this.call(id(90, 10))
    await this.call(id(60, 10), int32(0), int16(prefetch), int8(0))
    await this.call(id(60, 20), reserved, text8(queue), text8("consumer"), int8(isExclusive ? 4 : 0), tableOf(more))
  }

  async cancel(): Promise<void> {
    await this.call(cancel, text8("consumer"), int8(0))
  }

  async close(what: "channel" | "connection"): Promise<void> {
    this.send(what === "channel" ? channelClose : connectionClose, int16(200), text8(""), int32(0))
    this.method(await this.socket.next())
  }

  acknowledge(tag: number): void {
    this.send(ack, int64(tag), int8(0))
  }

  commit(): void {
    this.send(id(90, 20))
  }

  async poll(waitMs: number): Promise<Event | undefined> {
    const first = await this.socket.poll(waitMs)
    if (first === undefined) return undefined
    const { method, reader } = this.method(first)
    if (method === commitOk) return { is: "committed" }
    if (method !== deliver) throw new Disconnected(`method ${method >> 16}.${method & 0xffff}`)
    reader.skip(reader.uint8())
    const [tag, isRedelivered] = [reader.int64(), reader.uint8() === 1]
    await this.socket.next()
    return { is: "delivery", tag, isRedelivered, body: (await this.socket.next()).subarray(7, -1).toString() }
  }

  private send(method: number, ...fields: ReadonlyArray<Bytes>): void {
    this.socket.write(frame(1, method >> 16 === 10 ? 0 : 1, int32(method), fields))
  }

  private async call(method: number, ...fields: ReadonlyArray<Bytes>): Promise<void> {
    this.send(method, fields)
    this.method(await this.socket.next())
  }

  private method(bytes: Buffer) {
    const reader = new ByteReader(bytes, 7)
    const method = reader.int32()
    if (method === cancel) throw new Missing("the consumer is cancelled")
    if (method === connectionClose || method === channelClose) {
      const code = reader.uint16()
      const text = `closed with ${code} ${reader.bytes(reader.uint8())}`
      // A queue that exists and is unavailable gives the same code.
      throw new (code === notFound && !text.includes("down or inaccessible") ? Missing : Disconnected)(text)
    }
    return { method, reader }
  }
}
