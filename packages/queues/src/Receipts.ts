/**
 * What publishers are told at the end of a turn, without an object for each. A refusal here is by a rule of the queue: a store that fails
 * tells its publishers itself.
 */
import type { Publisher } from "./Queue.js"

export class Receipts {
  private publishers: Array<Publisher> = []
  private tags: Array<number> = []
  private accepted: Array<boolean> = []

  add(publisher: Publisher | undefined, tag: number, accepted: boolean): void {
    if (publisher === undefined) return
    this.publishers.push(publisher)
    this.tags.push(tag)
    this.accepted.push(accepted)
  }

  send(): void {
    const { publishers, tags, accepted } = this
    if (publishers.length === 0) return
    this.publishers = []
    this.tags = []
    this.accepted = []
    for (let index = 0; index < publishers.length; index++) {
      ;(publishers[index] as Publisher).settled(tags[index] as number, accepted[index] as boolean, !accepted[index])
    }
  }
}
