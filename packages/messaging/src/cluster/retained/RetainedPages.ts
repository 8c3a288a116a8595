/**
 * Answers reads of this group's retained messages, a page at a time, in the order of `orderKeyOf`.
 *
 * A filter that covers a small part of the topic tree is searched for each page. Any other filter needs one of `RetainedSearches`.
 *
 * Invariant: few reads wait here for a long search, and only until the next tick. The others are postponed: they get an empty page and ask again.
 * Small reads therefore never wait behind large ones, here or in the window of `RetainedCaller`, and a reader that has gone leaves no state.
 */
import type { WhenOwned } from "@effectmq/cluster/ownership/Ownership"
import type { Slices } from "../../scheduling/Slices.js"
import { makeSlicesOf } from "../../scheduling/makeSlices.js"
import { hasWildcard, isNodeFigure } from "../../topics/core/TopicFilter.js"
import type { Message } from "../../messages/Message.js"
import type { Retained } from "../../retained/Retained.js"
import type { Time } from "@effectmq/runtime/clock/Time"
import { OrderedTopics } from "./OrderedTopics.js"
import { orderKeyOf } from "./RetainedLayout.js"
import { RetainedSearches } from "./RetainedSearches.js"

export interface PageRequest {
  readonly tenant: string
  readonly filter: string
  /** The lowest order key that is wanted. */
  readonly position: number
  /** That of the previous page, or "". */
  readonly version: string
}

export interface Page {
  readonly messages: ReadonlyArray<Message>
  readonly version: string
  readonly hasMore: boolean
}

/** The search is not complete. The reader asks again later, with the page's version. */
export const isPostponed = ({ hasMore, messages }: Page): boolean => hasMore && messages.length === 0

interface Read {
  /** The tenant and the filter. */
  readonly name: string
  readonly retained: Retained
  readonly request: PageRequest
  /** Messages with a higher sequence number reach the subscriber live. */
  readonly upTo: number
  readonly isLocal: boolean
  readonly done: (page: Page) => void
}

const pageBytesMax = 64 * 1024
/** What a message costs a reader beside its own size. */
const messageBytes = 128
/** A search that ends within so many steps through the topic tree is short. */
const shortVisitsMax = 1024
const shortSearchesPerTurn = 64
/** Well below `unansweredReadsMax` of `RetainedCaller`. */
const waitingReadsMax = 128

export class RetainedPages {
  private readonly searches: RetainedSearches
  private readonly shortSearches: Slices
  private waiting: Array<Read> = []

  constructor(
    private readonly start: string,
    time: Time,
    resultBytesMax?: number,
    private readonly whenOwned: WhenOwned = (callback) => callback()
  ) {
    this.searches = new RetainedSearches(time, (name) => this.serveWaiting(name), resultBytesMax)
    this.shortSearches = makeSlicesOf("messaging.retained-pages", time, shortSearchesPerTurn)
  }

  /** `isLocal`: the reader is a client of this group, and gets this node's figures below `$SYS/` too. */
  read(retained: Retained, request: PageRequest, isLocal: boolean, answer: (page: Page) => void): void {
    const { filter, position, tenant, version } = request
    const isFirst = !version.startsWith(`${this.start}:`)
    const upTo = isFirst ? retained.sequence : Number(version.slice(this.start.length + 1))
    // A former owner would answer with messages that its successor has replaced. Later pages are of the same version, and need no proof.
    const done = isFirst ? (page: Page) => this.whenOwned(() => answer(page)) : answer
    const read: Read = { name: `${tenant}\0${filter}`, retained, request, upTo, isLocal, done }
    if (!hasWildcard(filter) || !retained.matchesAny(filter))
      return done(this.pageOf(read, orderKeyOf(filter) >= position ? [filter] : []))
    if (this.searches.has(read.name)) return this.serveLong(read)
    this.shortSearches.run({
      step: () => {
        const topics = this.searches.has(read.name) ? undefined : searchShort(retained, filter)
        if (topics === undefined) this.serveLong(read)
        else done(this.pageOf(read, topics.from(position)))
        return false
      }
    })
  }

  tick(): void {
    this.searches.tick()
    for (const read of this.waiting.splice(0)) this.postpone(read)
  }

  private serveLong(read: Read): void {
    const { name, request, retained, upTo } = read
    const result = this.searches.request(name, retained, request.filter, upTo)
    if (result !== undefined) {
      const page = this.pageOf(read, result.topics.from(request.position))
      if (!page.hasMore) this.searches.finished(result)
      read.done(page)
    } else if (this.waiting.length < waitingReadsMax) this.waiting.push(read)
    else this.postpone(read)
  }

  private serveWaiting(name: string): void {
    const reads = this.waiting.filter((read) => read.name === name)
    this.waiting = this.waiting.filter((read) => read.name !== name)
    for (const read of reads) this.serveLong(read)
  }

  private postpone(read: Read): void {
    read.done({ ...this.pageOf(read, []), hasMore: true })
  }

  private pageOf({ isLocal, retained, upTo }: Read, topics: Iterable<string>): Page {
    const version = `${this.start}:${upTo}`
    const messages: Array<Message> = []
    let bytes = 0
    let lastTopic = ""
    for (const topic of topics) {
      const entry = retained.get(topic)
      if (entry === undefined || entry.sequence > upTo || (!isLocal && isNodeFigure(topic))) continue
      // The next page begins at a higher key, so topics with the same key stay together.
      if (bytes >= pageBytesMax && orderKeyOf(topic) !== orderKeyOf(lastTopic)) return { messages, version, hasMore: true }
      const { message } = entry
      messages.push(message)
      bytes += message.sizeBytes + messageBytes
      lastTopic = topic
    }
    return { messages, version, hasMore: false }
  }
}

/** undefined if the search is long. */
const searchShort = (retained: Retained, filter: string): OrderedTopics | undefined => {
  const cursor = retained.find(filter)
  const found: Array<string> = []
  for (let visits = 0; !cursor.done; visits++) {
    if (visits === shortVisitsMax) return undefined
    const entry = cursor.next(1)
    if (entry !== undefined) found.push(entry.message.topic)
  }
  const topics = new OrderedTopics()
  for (const topic of found) topics.add(topic)
  return topics
}
