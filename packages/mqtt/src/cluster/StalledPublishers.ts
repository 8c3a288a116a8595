/**
 * A node that is cut off cannot acknowledge, but it answers pings. So it disconnects publishers that wait in vain: they find their sessions on another node.
 */
import { ReasonCode } from "../codec/ReasonCode.js"

export interface Publisher {
  readonly answers: { readonly oldestOwed: number | undefined }
  end(reasonCode: number, reasonString: string): void
}

export const stalledLookMs = 1000
/** Longer than an election. */
const looksMax = 3

export class StalledPublishers {
  private waiting = new Map<Publisher, { readonly token: number; readonly looks: number }>()

  /** `publishers`: none while the node hears a leader. */
  look(publishers: Iterable<Publisher>): void {
    const before = this.waiting
    this.waiting = new Map()
    for (const publisher of publishers) {
      const token = publisher.answers.oldestOwed
      if (token === undefined) continue
      const known = before.get(publisher)
      const looks = known?.token === token ? known.looks + 1 : 1
      if (looks < looksMax) this.waiting.set(publisher, { token, looks })
      else publisher.end(ReasonCode.serverUnavailable, "this node is cut off from its cluster")
    }
  }
}
