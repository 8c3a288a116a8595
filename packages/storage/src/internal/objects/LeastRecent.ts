/**
 * Values by name, up to a bound on their bytes: what was used longest ago goes first.
 *
 * A linked list keeps the order of use. The order of a Map would do too, but finding its first key takes longer with each deleted one.
 */
interface Held<A> {
  readonly name: string
  readonly value: A
  readonly bytes: number
  older: Held<A> | undefined
  newer: Held<A> | undefined
}

/** What an entry costs beside its bytes, about. */
const entryBytes = 256

export class LeastRecent<A> {
  private readonly held = new Map<string, Held<A>>()
  private oldest: Held<A> | undefined
  private newest: Held<A> | undefined
  private bytes = 0

  constructor(
    private readonly bytesMax: () => number,
    private readonly dropped?: (name: string) => void
  ) {}

  get(name: string): A | undefined {
    const found = this.held.get(name)
    if (found === undefined) return undefined
    this.unlink(found)
    this.link(found)
    return found.value
  }

  names(): ReadonlyArray<string> {
    return [...this.held.keys()]
  }

  has(name: string): boolean {
    return this.held.has(name)
  }

  set(name: string, value: A, valueBytes: number): void {
    this.delete(name)
    const added: Held<A> = { name, value, bytes: valueBytes + entryBytes, older: undefined, newer: undefined }
    this.held.set(name, added)
    this.link(added)
    this.bytes += added.bytes
    const bytesMax = this.bytesMax()
    while (this.bytes > bytesMax && this.oldest !== undefined) {
      const oldest = this.oldest.name
      this.delete(oldest)
      this.dropped?.(oldest)
    }
  }

  delete(name: string): void {
    const found = this.held.get(name)
    if (found === undefined) return
    this.held.delete(name)
    this.unlink(found)
    this.bytes -= found.bytes
  }

  private link(entry: Held<A>): void {
    entry.older = this.newest
    entry.newer = undefined
    if (this.newest === undefined) this.oldest = entry
    else this.newest.newer = entry
    this.newest = entry
  }

  private unlink({ newer, older }: Held<A>): void {
    if (older === undefined) this.oldest = newer
    else older.newer = newer
    if (newer === undefined) this.newest = older
    else newer.older = older
  }
}
