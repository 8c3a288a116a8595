/**
 * Divides the room under a channel-wide prefetch among the consumers that wait for it.
 *
 * Queues deliver in their own order, and the one whose message was just acknowledged comes first: without this it would take all the room.
 * So room is given out in rounds of one tick. Those who have waited longest enter the round, and each gets an equal share.
 */
export class SharedPrefetch<Consumer> {
  /** Deliveries to each in this round. */
  private readonly takenByConsumer = new Map<Consumer, number>()
  private share = 0

  constructor(
    private readonly ports: {
      readonly resume: (consumer: Consumer) => void
      /** Runs the task after the turns of the queues that were resumed. */
      readonly afterTick: (task: () => void) => void
      /** Room may be left over. */
      readonly roundEnded: () => void
    }
  ) {}

  /** Moves as many of `waiting` into the round as `room` allows. */
  offer(waiting: Set<Consumer>, room: number): void {
    const { ports, takenByConsumer } = this
    const isNew = takenByConsumer.size === 0
    for (const consumer of waiting) {
      if (takenByConsumer.size >= room) break
      if (takenByConsumer.has(consumer)) continue
      waiting.delete(consumer)
      takenByConsumer.set(consumer, 0)
      ports.resume(consumer)
    }
    if (takenByConsumer.size === 0) return
    this.share = Math.max(1, Math.floor(room / takenByConsumer.size))
    if (isNew) ports.afterTick(this.endRound)
  }

  allows(consumer: Consumer): boolean {
    return this.takenByConsumer.size === 0 || (this.takenByConsumer.get(consumer) ?? this.share) < this.share
  }

  delivered(consumer: Consumer): void {
    const taken = this.takenByConsumer.get(consumer)
    if (taken !== undefined) this.takenByConsumer.set(consumer, taken + 1)
  }

  private readonly endRound = (): void => {
    this.takenByConsumer.clear()
    this.ports.roundEnded()
  }
}
