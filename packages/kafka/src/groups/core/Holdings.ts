/**
 * A member's partitions, each with the member epoch in which it was assigned. A member may hold 100,000, and two sorted arrays are built
 * several times faster than a Map.
 */
import { type PartitionKey, positionAmong } from "./PartitionKey.js"

export class Holdings {
  /** The lost part of a split remembers the whole, so that a revocation does not merge the two parts again. */
  #split: { readonly kept: Holdings; readonly whole: Holdings } | undefined

  /** `keys` must be sorted and distinct. */
  constructor(
    readonly keys: ReadonlyArray<PartitionKey>,
    readonly sinceEpochs: ReadonlyArray<number>
  ) {}

  /** `keys` must be sorted and distinct. */
  static since(epoch: number, keys: ReadonlyArray<PartitionKey>): Holdings {
    return new Holdings(keys, new Array<number>(keys.length).fill(epoch))
  }

  /** For distinct keys in any order. */
  static sorting(keys: ReadonlyArray<PartitionKey>, sinceEpochs: ReadonlyArray<number>): Holdings {
    if (keys.every((key, at) => at === 0 || keys[at - 1] < key)) return new Holdings(keys, sinceEpochs)
    const order = keys.map((_, at) => at).sort((left, right) => keys[left] - keys[right])
    return new Holdings(
      order.map((at) => keys[at]),
      order.map((at) => sinceEpochs[at])
    )
  }

  get size(): number {
    return this.keys.length
  }

  has(key: PartitionKey): boolean {
    return this.sinceEpochOf(key) !== undefined
  }

  sinceEpochOf(key: PartitionKey): number | undefined {
    const at = positionAmong(this.keys, key)
    return this.keys[at] === key ? this.sinceEpochs[at] : undefined
  }

  /** `isLost` is called once for each key, in rising order. If nothing is lost, `kept` is this object. */
  split(isLost: (key: PartitionKey) => boolean): readonly [kept: Holdings, lost: Holdings] {
    const { keys, sinceEpochs } = this
    const firstLost = keys.findIndex(isLost)
    if (firstLost < 0) return [this, noHoldings]
    // Overwriting a copy is several times faster than growing an array.
    const [keptKeys, keptEpochs, lostKeys, lostEpochs] = [
      keys.slice(),
      sinceEpochs.slice(),
      keys.slice(firstLost),
      sinceEpochs.slice(firstLost)
    ]
    let keptCount = firstLost
    let lostCount = 1
    for (let at = firstLost + 1; at < keys.length; at++) {
      if (isLost(keys[at])) {
        lostKeys[lostCount] = keys[at]
        lostEpochs[lostCount++] = sinceEpochs[at]
      } else {
        keptKeys[keptCount] = keys[at]
        keptEpochs[keptCount++] = sinceEpochs[at]
      }
    }
    const kept = new Holdings(keptKeys.slice(0, keptCount), keptEpochs.slice(0, keptCount))
    const lost = new Holdings(lostKeys.slice(0, lostCount), lostEpochs.slice(0, lostCount))
    lost.#split = { kept, whole: this }
    return [kept, lost]
  }

  /** The two must have no key in common. */
  union(other: Holdings): Holdings {
    if (other.size === 0) return this
    if (other.#split?.kept === this) return other.#split.whole
    if (this.size === 0) return other
    const [left, right] = [this.keys, other.keys]
    const [keys, sinceEpochs] = [left.concat(right), this.sinceEpochs.concat(other.sinceEpochs)]
    // Once the left keys are used up, the remaining right ones are in their places.
    for (let own = 0, others = 0; own < left.length;) {
      const at = own + others
      if (others === right.length || left[own] < right[others]) {
        keys[at] = left[own]
        sinceEpochs[at] = this.sinceEpochs[own++]
      } else {
        keys[at] = right[others]
        sinceEpochs[at] = other.sinceEpochs[others++]
      }
    }
    return new Holdings(keys, sinceEpochs)
  }
}

export const noHoldings = new Holdings([], [])
