/**
 * Runs asynchronous tasks one at a time, in the order of their arrival. A task that fails does not affect the next one.
 */
export class Turns {
  private last: Promise<unknown> = Promise.resolve()

  take<A>(run: () => A | Promise<A>): Promise<A> {
    const result = this.last.then(run)
    this.last = result.catch(() => {})
    return result
  }
}
