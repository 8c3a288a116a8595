/**
 * Applies a change to all connections of a server in steps, such as a loss of rights. A server calls `catchUp` before it handles a
 * connection's input, so the change takes effect at once for every request. Changes that come during a sweep share one further pass.
 */
import { runInSteps } from "@effectmq/runtime/scheduler/inSteps"

export class ConnectionSweep<C extends object> {
  /** The connections that were visited since the latest change; undefined while no sweep runs. */
  private visited: WeakSet<C> | undefined = undefined
  private readonly waiting: Array<() => void> = []

  constructor(
    private readonly connections: () => Iterable<C>,
    private readonly visit: (connection: C) => void
  ) {}

  /** Has every connection visited once more. A short sweep has ended when this returns. */
  start(): void {
    const isRunning = this.visited !== undefined
    this.visited = new WeakSet()
    if (!isRunning) runInSteps("network.connection-sweep", this.passes())
  }

  /** Returns whether a sweep still has to visit the connection. */
  isDue(connection: C): boolean {
    return this.visited !== undefined && !this.visited.has(connection)
  }

  /** Visits the connection now if a sweep still has to. */
  catchUp(connection: C): void {
    if (!this.isDue(connection)) return
    this.visited?.add(connection)
    this.visit(connection)
  }

  /** Calls back once no sweep runs. */
  whenDone(done: () => void): void {
    if (this.visited === undefined) done()
    else this.waiting.push(done)
  }

  private *passes(): Generator<void> {
    try {
      for (let pass: WeakSet<C> | undefined; pass !== this.visited;) {
        pass = this.visited
        for (const connection of this.connections()) yield this.catchUp(connection)
      }
    } finally {
      this.visited = undefined
      for (const done of this.waiting.splice(0)) done()
    }
  }
}
