/**
 * This group's writes and reads of retained messages in one other group. They wait while there is no link, and are sent again on a new one.
 *
 * Invariant: writes arrive in order, and before the reads that were made after them.
 */
import type { NodeLink, NodeLinkHandler } from "@effectmq/network/nodes/NodeTransport"
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import type { RetainedRead, RetainedHeader } from "@effectmq/schemas/rpc/RetainedMessages"
import type { Message } from "../../messages/Message.js"
import { appendMessage, readMessages } from "../../messages/MessageRecord.js"
import type { Time } from "@effectmq/runtime/clock/Time"
import { decodeFrame, encodeFrame } from "./RetainedFrames.js"
import type { Page, PageRequest } from "./RetainedPages.js"
import { uptimeMsOf } from "./WriteOrder.js"

export type State = Extract<RetainedHeader, { readonly is: "state" }>
export type Written = Extract<RetainedHeader, { readonly is: "written" }>

export interface RemoteWrite {
  readonly message: Message
  /** The uptime at which a late publish was due. */
  readonly dueAtMs?: number | undefined
}

export interface CallerEvents<Write> {
  /** The calling group. */
  readonly groupId: number
  stated(groupId: number, state: State): void
  written(writes: ReadonlyArray<Write>, answer: Written): void
}

interface Sent {
  /** `frameOf` adds the other fields of a `write` when it is sent. */
  readonly header: { readonly is: "write" | "merge"; readonly number: number; readonly tenant: string; readonly layout: string }
  readonly batch: Buffer
  /** The uptime at the end of the tick in which its publishes were made, or at which the last of them was due. */
  readonly atMs: number
  readonly answered: (answer: Written) => void
}

interface Read {
  readonly read: RetainedRead
  readonly done: (page: Page) => void
}

const batchBytesMax = 256 * 1024
/** A batch has one time, so late publishes share a batch only if they were due at about the same time. */
const batchSpanMs = 100
/** Bounds the pages that are on their way here. */
const unansweredReadsMax = 512
const noPage: Page = { messages: [], version: "", hasMore: false }

export class RetainedCaller<Write extends RemoteWrite> {
  /** The size of the writes that are not answered. */
  waitingBytes = 0
  private link: NodeLink | undefined
  private layout = ""
  private lastNumber = 0
  private readonly gatheredByTenant = new Map<string, Array<Write>>()
  private readonly builder = new RecordBatchBuilder()
  private readonly batchesByNumber = new Map<number, Sent>()
  private unsentBatches: Array<Sent> = []
  private readonly readsByNumber = new Map<number, Read>()
  private unsentReads: Array<Read> = []
  private isScheduled = false

  constructor(
    readonly groupId: number,
    private readonly time: Time,
    private readonly events: CallerEvents<Write>
  ) {}

  /** Forgets all writes and reads. Their owners make them again in the new layout. */
  reset(layout: string): void {
    this.layout = layout
    this.waitingBytes = 0
    this.gatheredByTenant.clear()
    this.batchesByNumber.clear()
    this.readsByNumber.clear()
    this.unsentBatches = []
    this.unsentReads = []
  }

  /** The other group reports its state again on the next link. */
  reconnect(): void {
    this.link?.close("this group was offline")
    this.link = undefined
  }

  write(tenant: string, write: Write): void {
    if (this.gatheredByTenant.get(tenant)?.push(write) === undefined) this.gatheredByTenant.set(tenant, [write])
    this.schedule()
  }

  /** Calls back only once the batch is durable there. Otherwise the handover stays incomplete, and this group keeps its messages. */
  merge(tenant: string, batch: Buffer, done: () => void): void {
    this.add("merge", tenant, batch, uptimeMsOf(this.time), ({ failure }) => failure === undefined && done())
    this.schedule()
  }

  read({ filter, position, tenant, version }: PageRequest, done: (page: Page) => void): void {
    const read: Read = { read: [++this.lastNumber, tenant, filter, position, version], done }
    this.readsByNumber.set(this.lastNumber, read)
    this.unsentReads.push(read)
    this.schedule()
  }

  connected(link: NodeLink): NodeLinkHandler {
    this.link?.close("there is a newer link")
    this.link = link
    this.unsentBatches = [...this.batchesByNumber.values()]
    this.unsentReads = [...this.readsByNumber.values()]
    this.schedule()
    return {
      onFrame: (frame) => {
        if (this.link === link) this.receive(frame)
      },
      onDrain: () => this.schedule(),
      onClose: () => {
        if (this.link === link) this.link = undefined
      }
    }
  }

  private schedule(): void {
    if (this.isScheduled) return
    this.isScheduled = true
    this.time.afterTick(this.flush)
  }

  private readonly flush = (): void => {
    const { link } = this
    this.isScheduled = false
    for (const [tenant, writes] of this.gatheredByTenant) this.addWrites(tenant, writes)
    this.gatheredByTenant.clear()
    if (link === undefined) return
    while (this.unsentBatches.length > 0 && !link.saturated) link.send(this.frameOf(this.unsentBatches.shift() as Sent))
    const room = unansweredReadsMax - (this.readsByNumber.size - this.unsentReads.length)
    if (link.saturated || room <= 0 || this.unsentReads.length === 0) return
    const reads = this.unsentReads.splice(0, room).map(({ read }) => read)
    link.send(encodeFrame({ is: "read", reads, mayPostpone: true }))
  }

  private addWrites(tenant: string, writes: ReadonlyArray<Write>): void {
    const { builder } = this
    const nowMs = uptimeMsOf(this.time)
    const timeOf = (at: number) => (writes[at] as Write).dueAtMs ?? nowMs
    for (let from = 0, at = 0, atMs = Number.NEGATIVE_INFINITY; at < writes.length;) {
      atMs = Math.max(atMs, timeOf(at))
      appendMessage(builder, (writes[at++] as Write).message)
      if (builder.sizeBytes < batchBytesMax && at < writes.length && Math.abs(timeOf(at) - timeOf(from)) <= batchSpanMs) continue
      const part = writes.slice(from, (from = at))
      this.add("write", tenant, builder.finish(), atMs, (answer) => this.events.written(part, answer))
      atMs = Number.NEGATIVE_INFINITY
    }
  }

  private add(is: "write" | "merge", tenant: string, batch: Buffer, atMs: number, answered: Sent["answered"]): void {
    const header = { is, number: ++this.lastNumber, tenant, layout: this.layout }
    const sent = { header, batch, atMs, answered }
    this.batchesByNumber.set(this.lastNumber, sent)
    this.unsentBatches.push(sent)
    this.waitingBytes += batch.length
  }

  private frameOf({ atMs, batch, header }: Sent): Buffer {
    if (header.is === "merge") return encodeFrame({ ...header, is: "merge" }, batch)
    const waitedMs = Math.floor(uptimeMsOf(this.time) - atMs)
    return encodeFrame(
      { ...header, is: "write", groupId: this.events.groupId, waitedMs, readsTooLarge: true, readsRefusedRemovals: true },
      batch
    )
  }

  private receive(frame: Uint8Array): void {
    const { batch, header } = decodeFrame(frame)
    if (header.is === "state") this.events.stated(this.groupId, header)
    else if (header.is === "none") for (const number of header.numbers) this.answerRead(number, noPage)
    else if (header.is === "page") {
      const messages: Array<Message> = []
      if (batch.length > 0) readMessages(batch, undefined, (message) => void messages.push(message))
      this.answerRead(header.number, { messages, version: header.version, hasMore: header.hasMore })
    } else if (header.is === "written") {
      const sent = this.batchesByNumber.get(header.number)
      this.batchesByNumber.delete(header.number)
      this.waitingBytes -= sent?.batch.length ?? 0
      sent?.answered(header)
    }
  }

  private answerRead(number: number, page: Page): void {
    const read = this.readsByNumber.get(number)
    this.readsByNumber.delete(number)
    if (this.unsentReads.length > 0) this.schedule()
    read?.done(page)
  }
}
