/**
 * Lets reads of segments wait while the process has no memory to spare for them. Hundreds of sessions may each ask for a large record in one
 * turn, and a read that has begun cannot be stopped.
 *
 * Without spare memory, a mebibyte or one read passes each time the memory is checked, because reading may be what frees the memory.
 */
import type { Allowance } from "@effectmq/runtime/memory/Allowance"
import { perBudget } from "@effectmq/runtime/memory/MemoryBudget"
import type { Pace } from "@effectmq/runtime/memory/Pace"
import { noteAllocated } from "@effectmq/runtime/memory/allocations"
import { Fifo } from "@effectmq/runtime/collections/Fifo"

const progressBytes = 1024 * 1024

class ReadTurns {
  /** What may still begin until the next check, although it does not fit. */
  private grantedBytes = 0
  private readonly waiting = new Fifo<{ readonly bytes: number; readonly begin: () => void }>()

  constructor(
    private readonly reading: Allowance,
    private readonly checks: Pace
  ) {}

  /** `read` allocates and fills so many bytes. It must not wait for another read. */
  async run<A>(bytes: number, read: () => Promise<A>): Promise<A> {
    if (this.waiting.length > 0 || !this.admit(bytes)) {
      this.checks.whenFree(this.checked)
      await new Promise<void>((begin) => this.waiting.push({ bytes, begin }))
    }
    try {
      return await read()
    } finally {
      this.reading.release(bytes)
      noteAllocated(bytes)
      this.beginWaiting()
    }
  }

  /** Counts the read as begun if it may begin. */
  private admit(bytes: number): boolean {
    if (bytes > this.reading.freeBytes && this.grantedBytes <= 0) return false
    this.grantedBytes = Math.max(0, this.grantedBytes - bytes)
    this.reading.take(bytes)
    return true
  }

  private beginWaiting(): void {
    const { waiting } = this
    for (let next = waiting.peek(); next !== undefined && this.admit(next.bytes); next = waiting.peek()) waiting.shift()?.begin()
  }

  private readonly checked = (): void => {
    this.grantedBytes = progressBytes - this.reading.bytes
    this.beginWaiting()
    if (this.waiting.length > 0) this.checks.whenFree(this.checked)
  }
}

export const readTurnsOf = perBudget(({ intake, of }) => new ReadTurns(of.segmentReads, intake))
