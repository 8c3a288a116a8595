/**
 * Stands at the home for a mirror whose link has broken, or that has not connected since a move. The mirror is routing messages, so changes are not confirmed without it.
 */
import type { FromHome, UserCounts } from "@effectmq/schemas/rpc/HostLink"
import type { AmqpMessage } from "../messages/AmqpMessage.js"
import type { DefinitionChange } from "../topology/Definition.js"
import type { HostedQueue } from "../topology/Topology.js"
import { waitingBytesOf, waitingRepliesBytesMax } from "./HomeCalls.js"
import type { MirrorClient } from "./PlacingHost.js"

export type MirrorNotice = Extract<FromHome, { is: "counts" | "consumed" }>

/** A mirror as its home sees it. */
export interface Mirror {
  /** Whether it serves clients, and has yet to report their counts to this home. */
  readonly isResuming: boolean
  /** Whether the end of its link could lose or repeat a message. */
  readonly isBusy: boolean
  readonly countsByUser: ReadonlyMap<string, UserCounts>
  changed(change: DefinitionChange, hosted?: HostedQueue): void
  setBehind(isBehind: boolean): void
  notify(notice: MirrorNotice): void
  announceMove(): void
  /** Calls back when it has all changes so far, or is dropped. */
  whenApplied(callback: () => void): void
  /** Returns false if there is no room for the message. */
  reply(message: AmqpMessage): boolean
  close(reason: string): void
}

/** A mirror that has not taken a change or its seat by then is dropped, and its clients connect again. */
export const applyMsMax = 10_000

export class MirrorSeat implements Mirror {
  readonly isResuming = true
  readonly isBusy = false
  /** False only while the mirror is known to have every change. */
  mayLackChanges = true
  countsByUser = new Map<string, UserCounts>()
  readonly callbacks: Array<() => void> = []
  readonly replies: Array<AmqpMessage> = []
  private replyBytes = 0

  constructor(
    readonly mirrorId: string,
    readonly ownersByNumber: Map<number, MirrorClient>,
    private readonly vacate: () => void
  ) {}

  changed(): void {
    this.mayLackChanges = true
  }

  // A seat needs no notices, because its mirror gets the whole state when it connects.
  setBehind(): void {}
  notify(): void {}
  announceMove(): void {}

  whenApplied(callback: () => void): void {
    if (this.mayLackChanges) this.callbacks.push(callback)
    else callback()
  }

  reply(message: AmqpMessage): boolean {
    if (this.replyBytes > waitingRepliesBytesMax) return false
    this.replyBytes += waitingBytesOf(message)
    this.replies.push(message.compact())
    return true
  }

  close(): void {
    this.vacate()
    for (const callback of this.callbacks.splice(0)) callback()
  }
}
