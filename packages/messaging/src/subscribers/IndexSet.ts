/**
 * A set of array indexes that finds the next one in logarithmic time, however sparse it is. It is a tree of bit sets: a bit of the level
 * above is set if the word with that index has a bit set.
 */
export class IndexSet {
  size = 0
  private readonly words: Array<number> = [0]
  /** undefined while there is only one word. */
  private above: IndexSet | undefined = undefined

  has(index: number): boolean {
    return ((this.words[index >> 5] ?? 0) & (1 << index)) !== 0
  }

  set(index: number, isIncluded: boolean): void {
    if (this.has(index) === isIncluded) return
    const { words } = this
    const at = index >> 5
    if (at > 0 && this.above === undefined) {
      this.above = new IndexSet()
      this.above.set(0, words[0] !== 0)
    }
    while (words.length <= at) words.push(0)
    words[at] ^= 1 << index
    this.size += isIncluded ? 1 : -1
    this.above?.set(at, words[at] !== 0)
  }

  /** Returns the lowest index that is not below `from`, or -1. */
  next(from: number): number {
    const at = from >> 5
    const rest = (this.words[at] ?? 0) & (-1 << from)
    if (rest !== 0) return 32 * at + lowestBit(rest)
    const later = this.above?.next(at + 1) ?? -1
    return later === -1 ? -1 : 32 * later + lowestBit(this.words[later])
  }
}

const lowestBit = (word: number): number => 31 - Math.clz32(word & -word)
