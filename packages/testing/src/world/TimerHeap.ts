/**
 * Timers by the moment they are due, and among equals by the order they were made in.
 */
export interface TimerOwner {
  refresh(timer: VirtualTimer): void
}

export class VirtualTimer {
  cancelled = false
  /** A refreshed timer keeps its place in the heap until it comes first, and then moves to this moment. */
  postponedToMs = 0
  isInHeap = false
  private isReferenced = true

  constructor(
    public dueMs: number,
    public sequence: number,
    readonly task: () => void,
    readonly waitMs: number,
    readonly repeats: boolean,
    private readonly owner: TimerOwner
  ) {}

  ref(): this {
    this.isReferenced = true
    return this
  }

  unref(): this {
    this.isReferenced = false
    return this
  }

  hasRef(): boolean {
    return this.isReferenced
  }

  refresh(): this {
    if (!this.cancelled) this.owner.refresh(this)
    return this
  }

  close(): this {
    this.cancelled = true
    return this
  }
}

const isBefore = (a: VirtualTimer, b: VirtualTimer): boolean =>
  a.dueMs < b.dueMs || (a.dueMs === b.dueMs && a.sequence < b.sequence)

export class TimerHeap {
  private heap: Array<VirtualTimer> = []

  /** The next one that was not cancelled. */
  first(): VirtualTimer | undefined {
    for (;;) {
      const first = this.heap[0]
      if (first === undefined || (!first.cancelled && first.postponedToMs <= first.dueMs)) return first
      this.pop()
      if (first.cancelled) continue
      first.dueMs = first.postponedToMs
      this.push(first)
    }
  }

  /** Whether a timer would keep a Node process alive. */
  get hasReferenced(): boolean {
    return this.heap.some((timer) => !timer.cancelled && timer.hasRef())
  }

  clear(): void {
    this.heap = []
  }

  push(timer: VirtualTimer): void {
    const { heap } = this
    timer.isInHeap = true
    let index = heap.push(timer) - 1
    while (index > 0) {
      const parent = (index - 1) >> 1
      if (isBefore(heap[parent] as VirtualTimer, timer)) break
      heap[index] = heap[parent] as VirtualTimer
      index = parent
    }
    heap[index] = timer
  }

  /** Takes the first one away. */
  pop(): void {
    const { heap } = this
    ;(heap[0] as VirtualTimer).isInHeap = false
    const last = heap.pop() as VirtualTimer
    if (heap.length === 0) return
    let index = 0
    for (;;) {
      let child = 2 * index + 1
      if (child >= heap.length) break
      const right = heap[child + 1]
      if (right !== undefined && isBefore(right, heap[child] as VirtualTimer)) child++
      if (isBefore(last, heap[child] as VirtualTimer)) break
      heap[index] = heap[child] as VirtualTimer
      index = child
    }
    heap[index] = last
  }
}
