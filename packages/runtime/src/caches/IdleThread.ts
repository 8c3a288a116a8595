/**
 * Ends a worker thread that has had no work for half a minute, or sooner if the caches are emptied.
 */
import { type ProcessCache, registerCache } from "./ProcessCaches.js"

const idleMsMax = 30_000

export class IdleThread implements ProcessCache {
  /** It reports no bytes, because those of caches count as a part of the main heap. */
  readonly bytes = 0
  private timer: NodeJS.Timeout | undefined
  private isDispensable = false

  /** Memory pressure spares the thread for `graceMs` after its latest work, which suits a thread that takes long to start. */
  constructor(
    private readonly end: () => unknown,
    private readonly graceMs = 0
  ) {
    registerCache(this)
  }

  /** Keeps the thread until the next `release`. */
  keep(): void {
    clearTimeout(this.timer)
    this.isDispensable = false
  }

  release(): void {
    this.keep()
    if (this.graceMs === 0) this.becomeDispensable()
    else this.timer = setTimeout(() => this.becomeDispensable(), this.graceMs).unref()
  }

  clear(): void {
    if (!this.isDispensable) return
    this.keep()
    this.end()
  }

  private becomeDispensable(): void {
    this.isDispensable = true
    this.timer = setTimeout(() => this.clear(), idleMsMax - this.graceMs).unref()
  }
}
