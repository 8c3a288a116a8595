/**
 * Values by name, up to a bound on their bytes: what was used longest ago goes first.
 */
interface Held<A> {
  readonly value: A
  readonly bytes: number
}

/** What an entry costs beside its bytes, about. */
const entryBytes = 256

export class LeastRecent<A> {
  private readonly held = new Map<string, Held<A>>()
  /** Stays before the oldest name. A new iterator would first have to skip the places of all deleted names. */
  private readonly oldest = this.held.keys()
  private bytes = 0

  constructor(
    private readonly bytesMax: () => number,
    private readonly dropped?: (name: string) => void
  ) {}

  get(name: string): A | undefined {
    const found = this.held.get(name)
    if (found === undefined) return undefined
    this.held.delete(name)
    this.held.set(name, found)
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
    const bytes = valueBytes + entryBytes
    this.held.set(name, { value, bytes })
    this.bytes += bytes
    const bytesMax = this.bytesMax()
    while (this.bytes > bytesMax && this.held.size > 0) {
      const oldest = this.oldest.next().value as string
      this.delete(oldest)
      this.dropped?.(oldest)
    }
  }

  delete(name: string): void {
    const found = this.held.get(name)
    if (found === undefined) return
    this.held.delete(name)
    this.bytes -= found.bytes
  }
}
