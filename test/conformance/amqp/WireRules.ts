/**
 * More rules, as in `Rules`: what a client library hides, frame by frame.
 */
import { createConnection, type Socket } from "node:net"
import { emptyTable, tableOf, text, writeTable } from "@effectmq/amqp/codec/FieldTable"
import { beginFrame, endFrame, FrameSplitter, FrameType } from "@effectmq/amqp/amqp091/codec/Frames"
import { readMethod, writeMethod } from "@effectmq/amqp/amqp091/codec/MethodCodec"
import type { FieldsOf, Method, MethodName } from "@effectmq/amqp/codec/Methods"
import { ByteReader } from "@effectmq/bytes/ByteReader"
import { ByteWriter } from "@effectmq/bytes/ByteWriter"
import { expect } from "vitest"
import { until } from "../../support/Until.js"
import { type Rule, send } from "./Rules.js"

const frameOf = <Name extends MethodName>(channel: number, name: Name, fields: FieldsOf<Name>): Buffer => {
  const writer = new ByteWriter()
  const at = beginFrame(writer, FrameType.method, channel)
  writeMethod(writer, name, fields)
  endFrame(writer, at)
  return writer.copy()
}

const openChannel = (channel: number) => frameOf(channel, "channel.open", { outOfBand: "" })

class Wire {
  readonly socket: Socket
  readonly methods: Array<Method> = []
  heartbeats = 0

  /** Logs in by AMQPLAIN and opens channel 1. */
  static async open(url: string, heartbeat = 0): Promise<Wire> {
    const wire = new Wire(Number(new URL(url).port))
    const secret = new ByteWriter()
    writeTable(secret, tableOf({ LOGIN: text("guest"), PASSWORD: text("guest") }))
    const login = { clientProperties: emptyTable, mechanism: "AMQPLAIN", response: secret.copy().subarray(4), locale: "en_US" }
    await wire.ask(Buffer.from("AMQP\0\0\x09\x01", "latin1"))
    expect(await wire.ask(frameOf(0, "connection.start-ok", login))).toMatchObject({
      channelMax: 2047,
      frameMax: 131_072,
      heartbeat: 60
    })
    const tuned = frameOf(0, "connection.tune-ok", { channelMax: 10, frameMax: 8192, heartbeat })
    const open = frameOf(0, "connection.open", { virtualHost: "/", capabilities: "", insist: false })
    await wire.ask(Buffer.concat([tuned, open, openChannel(1)]), 2)
    return wire
  }

  constructor(port: number) {
    const frame = (type: number, _channel: number, bytes: Buffer, start: number, end: number) => {
      if (type === FrameType.heartbeat) this.heartbeats++
      if (type === FrameType.method) this.methods.push(readMethod(new ByteReader(bytes, start, end)))
      return end + 1
    }
    const splitter = new FrameSplitter({ frame }, 4096)
    this.socket = createConnection({ port, host: "127.0.0.1" })
    this.socket.on("data", (chunk: Buffer) => splitter.feed(chunk)).on("error", () => {})
  }

  /** The last of so many answers. */
  async ask(bytes: Buffer, count = 1): Promise<Method | undefined> {
    this.socket.write(bytes)
    await until(() => this.methods.length >= count, "an answer")
    return this.methods.splice(0, count).at(-1)
  }
}

export const wireRules: Readonly<Record<string, Rule>> = {
  "a client gets heartbeats, and is dropped when it sends none": async ({ url }) => {
    const wire = await Wire.open(url, 1)
    await until(() => wire.socket.closed, "the connection is closed")
    expect(wire.heartbeats).toBeGreaterThan(0)
  },
  "update-secret is answered; transactions and confirms exclude each other": async ({ url }) => {
    const wire = await Wire.open(url)
    const update = frameOf(0, "connection.update-secret", { newSecret: Buffer.from("guest"), reason: "" })
    expect(await wire.ask(update)).toMatchObject({ name: "connection.update-secret-ok" })
    await wire.ask(frameOf(1, "tx.select", {}))
    const refused = await wire.ask(frameOf(1, "confirm.select", { nowait: false }))
    expect(refused).toMatchObject({ name: "channel.close", replyCode: 406, classId: 85, methodId: 10 })
    wire.socket.destroy()
  },
  "in a transaction an ack waits for the commit, and recover does not": async ({ channel, confirms, name, url }) => {
    const { queue } = await channel.assertQueue(name())
    await send(confirms, queue, "1")
    const wire = await Wire.open(url)
    const get = () => wire.ask(frameOf(1, "basic.get", { ticket: 0, queue, noAck: false }))
    await wire.ask(frameOf(1, "tx.select", {}))
    await get()
    for (const [end, left] of [
      ["tx.rollback", "basic.get-ok"],
      ["tx.commit", "basic.get-empty"]
    ] as const) {
      await wire.ask(Buffer.concat([frameOf(1, "basic.ack", { deliveryTag: 0, multiple: true }), frameOf(1, end, {})]))
      await wire.ask(frameOf(1, "basic.recover", { requeue: true }))
      expect(await get()).toMatchObject({ name: left })
    }
    wire.socket.destroy()
  },
  "broken frames and what is not implemented end the connection, each with its code": async ({ url }) => {
    const attempts: ReadonlyArray<readonly [replyCode: number, bytes: Buffer]> = [
      [501, Buffer.from([8, 0, 0, 0, 0, 0, 0, 0])],
      [501, Buffer.concat([Buffer.from([3, 0, 1, 0, 0, 0x40, 0]), Buffer.alloc(0x4001, 0xce)])],
      [501, Buffer.from([0, 0, 1, 0, 0, 0, 1, 0, 0xce])],
      [504, openChannel(1)],
      [504, frameOf(2, "tx.select", {})],
      [505, Buffer.from([8, 0, 1, 0, 0, 0, 0, 0xce])],
      [505, Buffer.from([3, 0, 1, 0, 0, 0, 1, 0, 0xce])],
      [540, frameOf(1, "channel.flow", { active: false })],
      [540, frameOf(1, "basic.recover", { requeue: false })],
      [540, frameOf(1, "basic.qos", { prefetchSize: 1, prefetchCount: 0, global: false })]
    ]
    for (const [replyCode, bytes] of attempts) {
      const wire = await Wire.open(url)
      expect(await wire.ask(bytes), bytes.toString("hex", 0, 16)).toMatchObject({ name: "connection.close", replyCode })
      wire.socket.destroy()
    }
  }
}
