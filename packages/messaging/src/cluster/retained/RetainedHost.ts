/**
 * A link on which another group writes and reads the retained messages of this one.
 */
import type { NodeStream } from "@effectmq/network/nodes/NodeStream"
import type { NodeLinkHandler } from "@effectmq/network/nodes/NodeTransport"
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import type { RetainedRead, RetainedHeader } from "@effectmq/schemas/rpc/RetainedMessages"
import type { StorageError } from "@effectmq/storage/StorageError"
import { Fifo } from "@effectmq/runtime/collections/Fifo"
import { appendMessage, readMessages } from "../../messages/MessageRecord.js"
import type { Retained } from "../../retained/Retained.js"
import type { Time } from "@effectmq/runtime/clock/Time"
import type { Written } from "./RetainedCaller.js"
import { decodeFrame, encodeFrame } from "./RetainedFrames.js"
import type { Page, RetainedPages } from "./RetainedPages.js"
import { uptimeMsOf, type WriteOrder } from "./WriteOrder.js"

export interface HostParts {
  readonly time: Time
  readonly pages: RetainedPages
  readonly order: WriteOrder
  readonly layoutId: string
  /** Opens the tenant if necessary. Callers are served in order. */
  withStore(tenant: string, use: (retained: Retained) => void): void
}

const builder = new RecordBatchBuilder()

const unlessEmpty = (indexes: ReadonlyArray<number>) => (indexes.length === 0 ? undefined : indexes)

export class RetainedHost implements NodeLinkHandler {
  /** Reads and pages that wait for room on the link. */
  private readonly waiting = new Fifo<() => void>()
  private none: Array<number> = []

  constructor(
    private readonly stream: NodeStream,
    private readonly parts: HostParts,
    private readonly hosts: Set<RetainedHost>
  ) {
    hosts.add(this)
    parts.order.watch()
  }

  say(header: RetainedHeader, batch?: Buffer): void {
    this.stream.send(encodeFrame(header, batch))
  }

  onFrame(frame: Uint8Array): void {
    const { batch, header } = decodeFrame(frame)
    const { parts, stream } = this
    if (header.is === "read") for (const read of header.reads) this.whenRoom(() => this.read(read))
    if (header.is !== "write" && header.is !== "merge") return
    const release = stream.hold()
    const arrivedAtMs = uptimeMsOf(parts.time)
    parts.withStore(header.tenant, (retained) => {
      release()
      if (!this.hosts.has(this)) return
      // One of the two groups has older metadata. The caller sends all its batches again, in order.
      if (header.layout !== parts.layoutId) return this.close("the groups disagree about the owners of retained messages")
      if (header.is === "write") return this.write(retained, header, batch, uptimeMsOf(parts.time) - arrivedAtMs)
      retained.merge(batch)
      retained.whenDurable((error) => this.written(header.number, error))
    })
  }

  onDrain(): void {
    while (this.waiting.size > 0 && !this.stream.saturated) this.waiting.shift()?.()
  }

  onClose(): void {
    this.hosts.delete(this)
    this.parts.order.watch()
    this.waiting.clear()
  }

  private close(reason: string): void {
    this.stream.close(reason)
    this.onClose()
  }

  /** `heldMs`: how long the batch has waited here for its tenant to open. */
  private write(
    retained: Retained,
    header: Extract<RetainedHeader, { readonly is: "write" }>,
    batch: Buffer,
    heldMs: number
  ): void {
    const { groupId, number, tenant, waitedMs } = header
    const origin = { groupId, waitedMs: waitedMs + heldMs }
    const refused: Array<number> = []
    const tooLarge: Array<number> = []
    let open = 1
    let failure: StorageError | undefined
    const done = (error: StorageError | undefined) => {
      failure ??= error
      if (--open === 0) this.written(number, failure, { refused: unlessEmpty(refused), tooLarge: unlessEmpty(tooLarge) })
    }
    readMessages(batch, undefined, (message, index) => {
      open++
      // An overtaken publish is answered once the later one is durable.
      if (!this.parts.order.admit(tenant, retained, message, origin)) return retained.whenDurable(done)
      const stored = (error: StorageError | undefined) => {
        if (error?.reason !== "too-large") return done(error)
        tooLarge.push(index)
        done(undefined)
      }
      if (!retained.replace(message, stored)) refused.push(index)
    })
    // Refusals are answered at once, and must be in the list by then.
    done(undefined)
  }

  private written(number: number, failure: StorageError | undefined, exceptions?: Pick<Written, "refused" | "tooLarge">): void {
    if (failure === undefined) return this.say({ is: "written", number, ...exceptions })
    const { isOutcomeUnknown, message, reason } = failure
    // The caller sends the batch again on its next link, which may lead to a new owner.
    if (isOutcomeUnknown === true || reason === "not-owner" || reason === "closed") return this.close(message)
    this.say({ is: "written", number, failure: { reason: reason === "full" ? reason : "io", message } })
  }

  private read([number, tenant, filter, position, version]: RetainedRead): void {
    const { pages } = this.parts
    const done = (page: Page) => this.answer(number, page)
    this.parts.withStore(tenant, (retained) => pages.read(retained, { tenant, filter, position, version }, false, done))
  }

  private answer(number: number, { hasMore, messages, version }: Page): void {
    if (messages.length === 0 && !hasMore) {
      if (this.none.push(number) === 1) this.parts.time.afterTick(() => this.say({ is: "none", numbers: this.none.splice(0) }))
      return
    }
    this.whenRoom(() => {
      for (const message of messages) appendMessage(builder, message)
      this.say({ is: "page", number, version, hasMore }, messages.length === 0 ? undefined : builder.finish())
    })
  }

  private whenRoom(task: () => void): void {
    if (this.stream.saturated) this.waiting.push(task)
    else task()
  }
}
