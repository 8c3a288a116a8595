/**
 * A connection or channel that is opened on first use, and opened again after it was discarded.
 */
export class Reopening<T> {
  private current: Promise<T> | undefined

  /** `open` gets a function that discards the instance, to call when that is lost. */
  constructor(
    private readonly open: (discard: () => void) => Promise<T>,
    private readonly release: (instance: T) => Promise<void>
  ) {}

  get(): Promise<T> {
    if (this.current !== undefined) return this.current
    const discard = () => void this.discard(opening)
    const opening: Promise<T> = this.open(discard)
    opening.catch(discard)
    this.current = opening
    return opening
  }

  /** Has no effect if a newer instance has taken the place of the given one. */
  async discard(instance: Promise<T> | undefined = this.current): Promise<void> {
    if (instance === undefined || instance !== this.current) return
    this.current = undefined
    await instance.then(this.release).catch(() => {})
  }
}
