/** A message that several queues take: its publisher is told when the last has said so, and refused where one refused. */
import type { Publisher } from "../Queue.js"

export interface GatheringPublisher extends Publisher {
  /** One of the queues has refused the message by a rule. The common answer does not say so, because other queues may have the message. */
  refusedByRule?(): void
}

export class Gathering implements GatheringPublisher {
  private accepted = true

  constructor(
    private open: number,
    private readonly publisher: GatheringPublisher,
    private readonly tag: number
  ) {}

  settled(_: number, accepted: boolean, isByRule?: boolean): void {
    if (!accepted && isByRule === true) this.refusedByRule()
    if (!accepted) this.accepted = false
    if (--this.open === 0) this.publisher.settled(this.tag, this.accepted)
  }

  refusedByRule(): void {
    this.publisher.refusedByRule?.()
  }
}
