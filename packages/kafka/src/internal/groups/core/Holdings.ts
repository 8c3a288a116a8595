/**
 * A member's partitions, each with the member epoch in which it was assigned. A member may hold 100,000, and two sorted arrays are built
 * several times faster than a Map.
 */
import { type PartitionKey, positionAmong } from "./PartitionKey.js"

export class Holdings {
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
    const [kept, lost] = [emptyLists(), emptyLists()]
    for (let at = 0; at < this.size; at++) {
      const lists = isLost(this.keys[at]) ? lost : kept
      lists.keys.push(this.keys[at])
      lists.sinceEpochs.push(this.sinceEpochs[at])
    }
    if (lost.keys.length === 0) return [this, noHoldings]
    return [new Holdings(kept.keys, kept.sinceEpochs), new Holdings(lost.keys, lost.sinceEpochs)]
  }

  /** The two must have no key in common. */
  union(other: Holdings): Holdings {
    if (other.size === 0) return this
    if (this.size === 0) return other
    const { keys, sinceEpochs } = emptyLists()
    for (let own = 0, others = 0; own < this.size || others < other.size; ) {
      const isOwn = others === other.size || (own < this.size && this.keys[own] < other.keys[others])
      keys.push(isOwn ? this.keys[own] : other.keys[others])
      sinceEpochs.push(isOwn ? this.sinceEpochs[own++] : other.sinceEpochs[others++])
    }
    return new Holdings(keys, sinceEpochs)
  }
}

const emptyLists = () => ({ keys: [] as Array<PartitionKey>, sinceEpochs: [] as Array<number> })

export const noHoldings = new Holdings([], [])
