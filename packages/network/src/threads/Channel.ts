/**
 * One end of the ordered link between the main thread and a socket thread. It gathers the records of many connections in one buffer.
 *
 * | field of a record | bytes | meaning |
 * | --- | --- | --- |
 * | kind | 1 | data, a confirmation, or an event as JSON |
 * | id | 4 | the connection |
 * | length | 4 | the bytes that follow, or the bytes that are confirmed |
 *
 * Records and notes arrive in the order in which they were sent.
 */
import { Buffer } from "node:buffer"
import { copyBytes } from "@effectmq/bytes/CopyBytes"
import { Fifo } from "@effectmq/runtime/collections/Fifo"
import { copyChunk } from "../sockets/copyChunk.js"
import type { TcpHandle } from "../sockets/TcpHandles.js"
import type { Backlog } from "./Backlog.js"

const [dataRecord, confirmationRecord, eventRecord] = [0, 1, 2]
const headerBytes = 9

/** A full batch is posted at once, so that the other thread can work on it meanwhile. */
const batchRecordsMax = 256
const batchBytesMax = 64 * 1024

/** Node would handle a thousand messages of a port in one turn of the event loop. Work beyond this waits for the next turn. */
const unitsPerTurn = 1024

/** A unit of work is one record, or one kibibyte. */
const unitsOf = (recordCount: number, bytes: number): number => recordCount + (bytes >> 10)

export interface ChannelReceiver<Event, Note> {
  /** The receiver owns the chunk. */
  onData(id: number, chunk: Buffer): void
  onConfirmed(id: number, bytes: number): void
  onEvent(id: number, event: Event): void
  onNote(note: Note): void
}

/** The messages of one direction. */
export interface Direction {
  readonly event: unknown
  readonly note: object
}

export class Channel<Sent extends Direction, Received extends Direction> {
  private batch = Buffer.allocUnsafeSlow(2 * batchBytesMax)
  private batchBytes = 0
  private recordCount = 0
  private isFlushScheduled = false
  private readonly waiting = new Fifo<ArrayBuffer | Received["note"]>()
  private turnUnits = 0
  private isTurnScheduled = false

  /** @param schedule runs a function once the current work has sent its records */
  constructor(
    private readonly port: { postMessage(message: unknown, transferred: Array<ArrayBuffer>): void },
    private readonly backlog: Backlog,
    private readonly receiver: ChannelReceiver<Received["event"], Received["note"]>,
    private readonly schedule: (run: () => void) => void
  ) {}

  sendData(id: number, bytes: Uint8Array): void {
    this.append(dataRecord, id, bytes.length, bytes)
  }

  confirm(id: number, bytes: number): void {
    this.append(confirmationRecord, id, bytes, undefined)
  }

  sendEvent(id: number, event: Sent["event"]): void {
    const text = Buffer.from(JSON.stringify(event))
    this.append(eventRecord, id, text.length, text)
  }

  post(note: Sent["note"]): void {
    this.flush()
    this.port.postMessage(note, [])
  }

  /** Posts a note that contains a handle. Returns false if the handle stays here, because no file descriptor is free or the thread has ended. */
  transfer(note: Sent["note"] & { readonly handle: TcpHandle }): boolean {
    this.flush()
    // Node's types do not list handles among the objects that can be transferred.
    Reflect.apply(this.port.postMessage, this.port, [note, [note.handle]])
    return note.handle.fd < 0
  }

  /** The owner passes each message of the port to this function. */
  readonly receive = (message: ArrayBuffer | Received["note"]): void => {
    this.waiting.push(message)
    this.handleWaiting()
  }

  /** Handles the messages that wait for their turn, after the other thread has ended. */
  finish(): void {
    this.turnUnits = Number.NEGATIVE_INFINITY
    this.handleWaiting()
  }

  private append(kind: number, id: number, length: number, bytes: Uint8Array | undefined): void {
    const at = this.batchBytes
    const end = at + headerBytes + (bytes === undefined ? 0 : length)
    if (end > this.batch.length) this.batch = Buffer.concat([this.batch], end)
    const { batch } = this
    batch[at] = kind
    batch.writeInt32LE(id, at + 1)
    batch.writeInt32LE(length, at + 5)
    if (bytes !== undefined) copyBytes(batch, at + headerBytes, bytes, 0, length)
    this.batchBytes = end
    if (++this.recordCount >= batchRecordsMax || end >= batchBytesMax) return this.flush()
    if (!this.isFlushScheduled) this.schedule(this.scheduledFlush)
    this.isFlushScheduled = true
  }

  private readonly scheduledFlush = (): void => {
    this.isFlushScheduled = false
    this.flush()
  }

  private flush(): void {
    const { batchBytes, recordCount } = this
    if (recordCount === 0) return
    const memory = this.batch.buffer.slice(0, batchBytes)
    this.batchBytes = this.recordCount = 0
    this.backlog.noteSent(unitsOf(recordCount, batchBytes))
    this.port.postMessage(memory, [memory])
    this.backlog.waitIfFull()
  }

  private handleWaiting(): void {
    if (!this.isTurnScheduled) setImmediate(this.nextTurn)
    this.isTurnScheduled = true
    while (this.turnUnits < unitsPerTurn) {
      const message = this.waiting.shift()
      if (message === undefined) return
      if (message instanceof ArrayBuffer) this.handleBatch(Buffer.from(message))
      else this.receiver.onNote(message)
    }
  }

  private readonly nextTurn = (): void => {
    this.isTurnScheduled = false
    this.turnUnits = 0
    if (this.waiting.length > 0) this.handleWaiting()
  }

  private handleBatch(batch: Buffer): void {
    const { receiver } = this
    let recordCount = 0
    for (let at = 0; at < batch.length; recordCount++) {
      const kind = batch[at]
      const id = batch.readInt32LE(at + 1)
      const length = batch.readInt32LE(at + 5)
      const start = at + headerBytes
      at = kind === confirmationRecord ? start : start + length
      if (kind === dataRecord) receiver.onData(id, copyChunk(batch, start, length))
      else if (kind === confirmationRecord) receiver.onConfirmed(id, length)
      else receiver.onEvent(id, JSON.parse(batch.toString("utf8", start, at)))
    }
    const units = unitsOf(recordCount, batch.length)
    this.turnUnits += units
    this.backlog.noteHandled(units)
  }
}
