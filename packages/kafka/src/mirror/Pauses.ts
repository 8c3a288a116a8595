/**
 * The pauses of a mirror's loops, which a change of the metadata or the end of the mirror cuts short.
 */
export class Pauses {
  private readonly waking = new Set<() => void>()

  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => {
      const wake = () => {
        clearTimeout(timer)
        this.waking.delete(wake)
        resolve()
      }
      const timer = setTimeout(wake, ms)
      this.waking.add(wake)
    })
  }

  wakeAll(): void {
    for (const wake of [...this.waking]) wake()
  }
}
