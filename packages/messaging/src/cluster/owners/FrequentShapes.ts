/**
 * Finds the shapes whose filters come and go often, as the reply topics of short connections do, and holds a cover for each.
 * Few such filters exist at any moment, so all groups would otherwise learn each of them, or the coming and going of their cover.
 *
 * Invariant: a shape is held from its first filter above `perPeriodMax` until the end of a period in which it had no more than that.
 */
import type { Time } from "@effectmq/runtime/clock/Time"

export const frequencyPeriodMs = 1000
/** Further shapes of a period are not counted. */
export const countedShapesMax = 1024

export class FrequentShapes {
  private readonly usesByShape = new Map<string, { count: number; isHeld: boolean }>()
  private stopTimer: (() => void) | undefined

  constructor(
    private readonly time: Pick<Time, "after">,
    private readonly perPeriodMax: number,
    private readonly hold: (shape: string, by: 1 | -1) => void
  ) {}

  /** Counts a new filter of the shape, and returns whether the shape is frequent. */
  note(shape: string): boolean {
    const { usesByShape } = this
    if (usesByShape.size === 0) this.stopTimer = this.time.after(frequencyPeriodMs, this.endPeriod)
    if (usesByShape.size >= countedShapesMax && !usesByShape.has(shape)) return false
    const uses = usesByShape.getOrInsert(shape, { count: 0, isHeld: false })
    if (++uses.count <= this.perPeriodMax || uses.isHeld) return uses.isHeld
    uses.isHeld = true
    this.hold(shape, 1)
    return true
  }

  /** The held covers stay, because a group that has stopped must announce no more changes. */
  stop(): void {
    this.stopTimer?.()
  }

  private readonly endPeriod = (): void => {
    for (const [shape, uses] of this.usesByShape) {
      if (uses.count <= this.perPeriodMax) {
        this.usesByShape.delete(shape)
        if (uses.isHeld) this.hold(shape, -1)
      }
      uses.count = 0
    }
    if (this.usesByShape.size > 0) this.stopTimer = this.time.after(frequencyPeriodMs, this.endPeriod)
  }
}
