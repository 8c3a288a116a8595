/**
 * How far each producer's transactions have got, as the participants on this node have heard. It stops the two calls that a delay makes
 * wrong: a write that was approved before its transaction ended, which would hang, and a marker that would end the transaction after its own.
 *
 * It is kept in memory only. A call that is older than this node's lead of the participant is refused by the leader's epoch.
 */

/** A call is under way for seconds. The producer that was heard of longest ago goes first. */
const producersMax = 100_000

export class TransactionFence {
  /** Twice the serial once a transaction has begun; one more once it has ended. */
  private readonly stepsByProducer = new Map<number, number>()

  /** The coordinator has approved a write of that transaction. False where it has ended since. */
  admitsWrite(producerId: number, serial: number): boolean {
    return this.reach(producerId, 2 * serial)
  }

  /** False where a later transaction has begun, which it does only after this marker was stored everywhere. */
  admitsMarker(producerId: number, serial: number): boolean {
    return this.reach(producerId, 2 * serial + 1)
  }

  private reach(producerId: number, step: number): boolean {
    const { stepsByProducer } = this
    if ((stepsByProducer.get(producerId) ?? 0) > step) return false
    stepsByProducer.delete(producerId)
    stepsByProducer.set(producerId, step)
    if (stepsByProducer.size > producersMax) stepsByProducer.delete(stepsByProducer.keys().next().value as number)
    return true
  }
}
