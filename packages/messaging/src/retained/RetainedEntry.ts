/**
 * One retained message, and how those that a filter matches are gone through.
 */
import type { Message } from "../messages/Message.js"

export interface RetainedEntry {
  readonly message: Message
  /** In the retained shard; -1 until it is appended, at the end of the tick or by `flush`. */
  offset: number
  /** Rises with every message that is kept. */
  readonly sequence: number
}

/** What a filter matched when it was asked for, given out piece by piece. */
export interface RetainedCursor {
  readonly done: boolean
  /**
   * The next entry; undefined where none was found in about so many steps, or none is left. What was replaced or removed since
   * is left out: whoever asked has subscribed, and sees that as it happens.
   */
  next(stepsMax: number): RetainedEntry | undefined
}

/** A cursor over the retained messages of a cluster. The `offset` of its entries is their time of publishing. */
export interface RemoteCursor extends RetainedCursor {
  /** With `until`, where a restart goes on. */
  readonly position: number
  readonly until: number
  /** Returns false if `next` can go on. Otherwise `ready` is called once: when it can, or after some seconds. A later call replaces the waiter. */
  wait(ready: () => void): boolean
}
