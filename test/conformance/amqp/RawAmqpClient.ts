/**
 * An AMQP client that sends any frames it is given, and keeps all that it gets.
 */
import { createConnection, type Socket } from "node:net"
import { type Properties, readProperties, writeProperties } from "@effectmq/amqp/codec/ContentHeader"
import { bool, emptyTable, table, tableOf } from "@effectmq/amqp/codec/FieldTable"
import { FrameSplitter, FrameType } from "@effectmq/amqp/amqp091/codec/Frames"
import { readMethod, writeMethod } from "@effectmq/amqp/amqp091/codec/MethodCodec"
import { type FieldsOf, type MethodName, methods } from "@effectmq/amqp/codec/Methods"
import { ByteReader } from "@effectmq/bytes/ByteReader"
import { ByteWriter } from "@effectmq/bytes/ByteWriter"

/** A method with its channel and, once that has come, its content. */
export interface Received {
  readonly name: MethodName
  readonly channel: number
  properties?: Properties
  body?: string
  readonly [field: string]: unknown
}

export const frameOf = (type: number, channel: number, payload: Buffer): Buffer => {
  const head = Buffer.alloc(7, type)
  head.writeUInt16BE(channel, 1)
  head.writeUInt32BE(payload.length, 3)
  return Buffer.concat([head, payload, Buffer.of(0xce)])
}

const zeroByType = {
  bit: false,
  shortstr: "",
  longstr: Buffer.alloc(0),
  table: emptyTable,
  octet: 0,
  short: 0,
  long: 0,
  longlong: 0
}

/** Fields that are not given are zero or empty. */
export const methodFrame = <Name extends MethodName>(
  channel: number,
  name: Name,
  given: Partial<FieldsOf<Name>> = {}
): Buffer => {
  const zeros = Object.entries(methods[name].fields).map(([field, type]) => [field, zeroByType[type as keyof typeof zeroByType]])
  const writer = new ByteWriter({ sizeBytes: 128 })
  writeMethod(writer, name, { ...Object.fromEntries(zeros), ...given })
  return frameOf(FrameType.method, channel, writer.view())
}

export const headerFrame = (channel: number, bodySize: number, properties: Properties = {}): Buffer => {
  const head = Buffer.alloc(12)
  head.writeUInt16BE(60)
  head.writeBigUInt64BE(BigInt(bodySize), 4)
  return frameOf(FrameType.header, channel, Buffer.concat([head, writeProperties(properties)]))
}

export const publishFrames = (
  channel: number,
  fields: Partial<FieldsOf<"basic.publish">>,
  body: string,
  properties: Properties = {}
): Buffer => {
  const parts = body === "" ? [] : [frameOf(FrameType.body, channel, Buffer.from(body))]
  const header = headerFrame(channel, Buffer.byteLength(body), properties)
  return Buffer.concat([methodFrame(channel, "basic.publish", fields), header, ...parts])
}

const withContent: ReadonlySet<string> = new Set(["basic.deliver", "basic.get-ok", "basic.return"])

export class RawAmqpClient {
  readonly socket: Socket
  readonly received: Array<Received> = []
  isClosed = false
  private readonly unfinished = new Map<number, { readonly method: Received; left: number }>()
  private wake = () => {}

  /** With channel 1 open. */
  static async open(port: number, virtualHost = "/", login = "\0guest\0guest"): Promise<RawAmqpClient> {
    const client = new RawAmqpClient(port)
    const clientProperties = tableOf({ capabilities: table({ consumer_cancel_notify: bool(true), "basic.nack": bool(true) }) })
    client.send(Buffer.from("AMQP\0\0\x09\x01", "latin1"))
    await client.take("connection.start")
    client.send(methodFrame(0, "connection.start-ok", { clientProperties, mechanism: "PLAIN", response: Buffer.from(login) }))
    await client.take("connection.tune")
    client.send(methodFrame(0, "connection.tune-ok", { channelMax: 2047, frameMax: 131_072 }))
    await client.call(0, "connection.open", { virtualHost })
    await client.call(1, "channel.open")
    return client
  }

  constructor(port: number) {
    const splitter = new FrameSplitter({ frame: (...frame) => this.frame(...frame) }, 2 ** 20)
    this.socket = createConnection({ port, host: "127.0.0.1", noDelay: true }).on("error", () => {})
    this.socket.on("data", (chunk: Buffer) => {
      splitter.feed(chunk)
      this.wake()
    })
    this.socket.on("close", () => {
      this.isClosed = true
      this.wake()
    })
  }

  send(...frames: ReadonlyArray<Buffer>): void {
    this.socket.write(Buffer.concat(frames))
  }

  /** Also returns when the connection has ended. One caller at a time. */
  async waitFor(isDone: () => boolean): Promise<void> {
    while (!isDone() && !this.isClosed) await new Promise<void>((resolve) => (this.wake = resolve))
  }

  /** Takes out the first method of one of these names. A close stands for any. */
  async take(...names: ReadonlyArray<string>): Promise<Received> {
    const find = () => this.received.findIndex(({ name }) => names.includes(name) || name.endsWith(".close"))
    await this.waitFor(() => find() >= 0)
    if (find() < 0) throw new Error(`the connection has ended before ${names.join(" or ")}`)
    return this.received.splice(find(), 1)[0] as Received
  }

  call<Name extends MethodName>(channel: number, name: Name, fields: Partial<FieldsOf<Name>> = {}): Promise<Received> {
    this.send(methodFrame(channel, name, fields))
    return this.take(`${name}-ok`, `${name}-empty`)
  }

  private frame(type: number, channel: number, bytes: Buffer, start: number, end: number): number {
    const open = this.unfinished.get(channel)
    if (type === FrameType.method) {
      const method: Received = { ...readMethod(new ByteReader(bytes, start, end)), channel }
      if (withContent.has(method.name)) this.unfinished.set(channel, { method, left: 0 })
      else this.received.push(method)
    } else if (open !== undefined) {
      if (type === FrameType.header) {
        open.left = bytes.readUInt32BE(start + 8)
        Object.assign(open.method, { properties: readProperties(bytes.subarray(start + 12, end)), body: "" })
      } else {
        open.left -= end - start
        open.method.body += bytes.toString("latin1", start, end)
      }
      if (open.left === 0 && this.unfinished.delete(channel)) this.received.push(open.method)
    }
    return end + 1
  }
}
