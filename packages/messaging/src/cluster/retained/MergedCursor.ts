/**
 * The retained messages that match a filter, read in pages from the groups that may have them, and merged in the order of `orderKeyOf`.
 *
 * Invariants
 * - `position` is all that is needed to go on, so pages can be dropped at any time, and a restart or a new layout repeats nothing.
 * - The first page is asked for only after every group routes by the subscription. A message that it lacks reaches the subscriber live.
 */
import type { Message } from "../../messages/Message.js"
import type { RemoteCursor, RetainedEntry } from "../../retained/RetainedEntry.js"
import { orderKeyOf } from "./RetainedLayout.js"
import { isPostponed, type Page, type PageRequest } from "./RetainedPages.js"

/** A time, and the count of retained messages that had gone to this group's subscribers. */
export interface Moment {
  readonly mark: number
  readonly atMs: number
}

export interface CursorHost {
  /** Changes whenever the groups that have to be asked may change. */
  readonly plan: number
  whenRouted(filter: string, done: () => void): void
  /** undefined if it is better to wait. The host calls `wake` later. */
  groupsFor(filter: string): ReadonlyArray<number> | undefined
  read(groupId: number, request: PageRequest, done: (page: Page) => void): void
  /** Whether the subscriber has got this message or a newer one of its topic live. */
  isSuperseded(message: Message, since: Moment): boolean
  isExpired(message: Message): boolean
  /** The cursor holds pages or waits, and its pages have grown by so many bytes. */
  used(cursor: MergedCursor, bytes: number): void
  released(cursor: MergedCursor): void
}

interface Source {
  readonly groupId: number
  messages: ReadonlyArray<Message>
  /** The index of the next message, and its order key. */
  at: number
  key: number
  bytes: number
  hasMore: boolean
  isReading: boolean
  /** The group is still searching. The read counts as open until `resume`. */
  isPostponed: boolean
  version: string
}

const none: ReadonlyArray<Message> = []

export class MergedCursor implements RemoteCursor {
  /** In a stored range, 0 marks the position as an order key. */
  readonly until = 0
  done = false
  /** The host counts its ticks here, and `used` resets it. */
  idleTicks = 0
  /** The host counts its ticks here too, and only `wait` resets it. */
  waitTicks = 0
  bytes = 0
  private sources: ReadonlyArray<Source> | undefined
  private plan = -1
  private routing: "needed" | "awaited" | "done" = "needed"
  private waiter: (() => void) | undefined

  constructor(
    private readonly host: CursorHost,
    private readonly tenant: string,
    private readonly filter: string,
    public position: number,
    private readonly since: Moment
  ) {}

  get isWaiting(): boolean {
    return this.waiter !== undefined
  }

  next(): RetainedEntry | undefined {
    if (!this.prepare()) return undefined
    const sources = this.sources as ReadonlyArray<Source>
    let first: Source | undefined
    for (const source of sources) if (source.at < source.messages.length && source.key < (first?.key ?? Infinity)) first = source
    if (first === undefined) {
      this.done = true
      this.dropPages()
      return undefined
    }
    let message = first.messages[first.at] as Message
    this.position = first.key + 1
    // Several groups have a topic while it is handed over.
    for (const source of sources) {
      const other = source.messages[source.at]
      if (other?.topic !== message.topic) continue
      if (other.publishedAtMs > message.publishedAtMs) message = other
      const following = source.messages[++source.at]
      if (following !== undefined) source.key = orderKeyOf(following.topic)
    }
    if (this.host.isSuperseded(message, this.since) || this.host.isExpired(message)) return undefined
    return { message, offset: message.publishedAtMs, sequence: 0 }
  }

  wait(ready: () => void): boolean {
    if (this.done || this.prepare()) return false
    this.waiter = ready
    this.waitTicks = 0
    this.host.used(this, 0)
    return true
  }

  /** Goes on, and calls the waiter if the next message is here or `isForced`. */
  wake(isForced = false): void {
    const { waiter } = this
    if (waiter === undefined || !(this.prepare() || isForced)) return
    this.waiter = undefined
    waiter()
  }

  /** Allows the postponed reads again. They are repeated only if a reader waits or calls `next`, so an abandoned cursor stops asking. */
  resume(): void {
    if (this.sources?.some((source) => source.isPostponed) !== true) return
    for (const source of this.sources) if (source.isPostponed) source.isReading = source.isPostponed = false
    this.wake()
  }

  /** Frees the pages. They are read again when they are needed. */
  dropPages(): void {
    for (const source of this.sources ?? []) {
      if (source.at < source.messages.length) source.hasMore = true
      this.setPage(source, none)
    }
    if (this.waiter === undefined) this.host.released(this)
  }

  /** Returns whether every group has a message here or has none left. Otherwise it asks for what is missing. */
  private prepare(): boolean {
    const { host } = this
    if (this.plan !== host.plan) {
      for (const source of this.sources ?? []) this.setPage(source, none)
      this.plan = host.plan
      this.sources = undefined
    }
    if (this.sources === undefined) this.begin()
    const { sources } = this
    if (sources === undefined || sources.some(({ isReading }) => isReading)) return false
    for (const source of sources) if (source.hasMore && source.at === source.messages.length) this.read(source)
    return !sources.some(({ isReading }) => isReading)
  }

  private begin(): void {
    const { host } = this
    if (this.routing === "needed") {
      this.routing = "awaited"
      host.whenRouted(this.filter, () => {
        this.routing = "done"
        this.wake()
      })
    }
    const groupIds = this.routing === "done" ? host.groupsFor(this.filter) : undefined
    if (groupIds === undefined) return host.used(this, 0)
    this.sources ??= groupIds.map((groupId) => ({
      groupId,
      messages: none,
      at: 0,
      key: 0,
      bytes: 0,
      hasMore: true,
      isReading: false,
      isPostponed: false,
      version: ""
    }))
  }

  private read(source: Source): void {
    const { filter, host, position, sources, tenant } = this
    let isAsked = false
    source.isReading = true
    host.used(this, 0)
    host.read(source.groupId, { tenant, filter, position, version: source.version }, (page) => {
      if (this.sources !== sources) return
      source.isReading = source.isPostponed = isPostponed(page)
      source.hasMore = page.hasMore
      source.version = page.version
      this.setPage(source, page.messages)
      if (isAsked) this.wake()
    })
    isAsked = true
  }

  private setPage(source: Source, messages: ReadonlyArray<Message>): void {
    const grown = messages.reduce((sum, { sizeBytes }) => sum + sizeBytes + 128, 0) - source.bytes
    source.messages = messages
    source.at = 0
    source.key = messages[0] === undefined ? 0 : orderKeyOf(messages[0].topic)
    source.bytes += grown
    this.bytes += grown
    if (grown !== 0) this.host.used(this, grown)
  }
}
