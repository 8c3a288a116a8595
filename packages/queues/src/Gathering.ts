/** A message that several queues take: its publisher is told when the last has said so, and refused where one refused. */
import type { Publisher } from "./Queue.js"

export class Gathering implements Publisher {
  private accepted = true

  constructor(
    private open: number,
    private readonly publisher: Publisher,
    private readonly tag: number
  ) {}

  settled(_: number, accepted: boolean): void {
    if (!accepted) this.accepted = false
    if (--this.open === 0) this.publisher.settled(this.tag, this.accepted)
  }
}
