/**
 * The two performatives that come with every message, transfer [AMQP-1.0 2.7.5] and disposition [2.7.6], read and written without objects.
 */
import type { ByteReader } from "@effectmq/bytes/ByteReader"
import { BytesError } from "@effectmq/bytes/BytesError"
import { putInt32 } from "@effectmq/bytes/putInt32"
import { type Composite, compositeOf } from "./Composite.js"
import { FieldCursor } from "./FieldCursor.js"
import { descriptorCodes } from "./generated/Composites.js"

export const accepted: Composite<"accepted"> = { kind: "accepted" }

const cursor = new FieldCursor()

const readState = (): Composite | undefined => {
  if (cursor.isEmptyComposite(descriptorCodes.accepted)) return accepted
  const value = cursor.value()
  if (value.type === "null") return undefined
  const state = compositeOf(value)
  if (state === undefined) throw new BytesError("the delivery state is not known")
  return state
}

/** One object, used again for every frame. Numbers that are not given are -1. */
export class TransferFields {
  handle = 0
  deliveryId = -1
  messageFormat = -1
  settled = false
  more = false
  rcvSettleMode = -1
  state: Composite | undefined = undefined
  resume = false
  aborted = false

  /** From behind the descriptor; leaves the reader at the payload. @throws BytesError */
  read(reader: ByteReader): this {
    cursor.open(reader)
    this.handle = cursor.uint()
    if (this.handle < 0) throw new BytesError("transfer lacks handle")
    this.deliveryId = cursor.uint()
    cursor.skip()
    this.messageFormat = cursor.uint()
    this.settled = cursor.flag()
    this.more = cursor.flag()
    this.rcvSettleMode = cursor.uint()
    this.state = readState()
    this.resume = cursor.flag()
    this.aborted = cursor.flag()
    return this
  }
}

export class DispositionFields {
  isReceiver = false
  first = 0
  last = 0
  settled = false
  state: Composite | undefined = undefined

  /** From behind the descriptor. @throws BytesError */
  read(reader: ByteReader): this {
    cursor.open(reader)
    this.isReceiver = cursor.flag()
    this.first = cursor.uint()
    if (this.first < 0) throw new BytesError("disposition lacks first")
    const last = cursor.uint()
    this.last = last < 0 ? this.first : last
    this.settled = cursor.flag()
    this.state = readState()
    return this
  }
}

/** The part of a connection that frames are written to. */
export interface FrameOutput {
  buffer: Buffer
  length: number
  reserve(size: number): void
}

/** Of a transfer frame up to its payload. */
export const transferHeadBytes = 33

/** The delivery's id is also its tag. Room must be reserved. */
export const putTransferHead = (
  target: Buffer,
  at: number,
  channel: number,
  handle: number,
  deliveryId: number,
  settled: boolean,
  more: boolean,
  payloadBytes: number
): void => {
  putInt32(target, at, transferHeadBytes + payloadBytes)
  putInt32(target, at + 4, 0x02000000 | channel)
  putInt32(target, at + 8, 0x005314c0)
  putInt32(target, at + 12, 0x14067000)
  putInt32(target, at + 15, handle)
  target[at + 19] = 0x70
  putInt32(target, at + 20, deliveryId)
  target[at + 24] = 0xa0
  target[at + 25] = 4
  putInt32(target, at + 26, deliveryId)
  target[at + 30] = 0x43
  target[at + 31] = settled ? 0x41 : 0x42
  target[at + 32] = more ? 0x41 : 0x42
}

const acceptedBytes = 30

/** A receiver's disposition that accepts and settles a range. */
export const writeAccepted = (output: FrameOutput, channel: number, first: number, last: number): void => {
  output.reserve(acceptedBytes)
  const { buffer, length: at } = output
  putInt32(buffer, at, acceptedBytes)
  putInt32(buffer, at + 4, 0x02000000 | channel)
  putInt32(buffer, at + 8, 0x005315c0)
  putInt32(buffer, at + 12, 0x11054170)
  putInt32(buffer, at + 16, first)
  buffer[at + 20] = 0x70
  putInt32(buffer, at + 21, last)
  buffer[at + 25] = 0x41
  putInt32(buffer, at + 26, 0x00532445)
  output.length = at + acceptedBytes
}
