/**
 * The unsettled deliveries of a session, by delivery id.
 *
 * Ids count up and most deliveries are settled soon, so an entry is stored in a ring, at its id modulo the ring's size. An entry that is still
 * there when its slot is needed again moves to a map. A map for all entries would be rehashed every few hundred messages, which
 * is much work for the garbage collector.
 */
const slotsMin = 8
const slotsMax = 4096
/** A larger ring shrinks when it is nearly empty, so that an idle session keeps little memory. */
const idleSlotsMax = 256

const emptySlots = <E>(length: number): Array<E | undefined> => new Array<E | undefined>(length).fill(undefined)

export class DeliveryTable<E extends { readonly deliveryId: number }> {
  size = 0
  private slots = emptySlots<E>(slotsMin)
  private readonly displacedById = new Map<number, E>()

  /** The number of slots and displaced entries that `all` visits. */
  get capacity(): number {
    return this.slots.length + this.displacedById.size
  }

  /** The id of the entry must not be in the table. */
  add(entry: E): void {
    if (this.size++ >= this.slots.length && this.slots.length < slotsMax) this.resize(2 * this.slots.length)
    this.place(entry)
  }

  /** Removes the entry and returns it; undefined if the table does not have the id. */
  take(deliveryId: number): E | undefined {
    const { displacedById, slots } = this
    const at = deliveryId & (slots.length - 1)
    let entry = slots[at]
    if (entry?.deliveryId === deliveryId) slots[at] = undefined
    else {
      entry = displacedById.get(deliveryId)
      if (entry === undefined) return undefined
      displacedById.delete(deliveryId)
    }
    if (--this.size < slots.length >> 4 && slots.length > idleSlotsMax) this.resize(slots.length >> 1)
    return entry
  }

  /** The entries that pass the test, oldest first. Ids are serial numbers, which wrap at 2^32 [AMQP-1.0 2.8.10]. */
  all(test: (entry: E) => boolean): Array<E> {
    const found = [...this.displacedById.values()].filter(test)
    for (const entry of this.slots) if (entry !== undefined && test(entry)) found.push(entry)
    return found.sort((left, right) => (left.deliveryId - right.deliveryId) | 0)
  }

  private place(entry: E): void {
    const at = entry.deliveryId & (this.slots.length - 1)
    const displaced = this.slots[at]
    if (displaced !== undefined) this.displacedById.set(displaced.deliveryId, displaced)
    this.slots[at] = entry
  }

  private resize(length: number): void {
    const { slots } = this
    this.slots = emptySlots(length)
    for (const entry of slots) if (entry !== undefined) this.place(entry)
  }
}
