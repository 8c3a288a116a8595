/**
 * A node whose metadata lags does not know a new user or a new right yet. It would suspend that user's new binding of `amq.topic`, and skip
 * messages that are acknowledged. So such a node catches up with the metadata before the binding is confirmed.
 */
import type { Binding } from "../exchanges/Binding.js"
import type { MayBind } from "./Binders.js"

export class BinderCatchUp {
  private needsCatchUp = false
  private isRunning = false
  private waiting: Array<() => void> = []

  /** `catchUp` calls back also if it fails, and has the bindings judged again. */
  constructor(
    private readonly mayBind: MayBind,
    private readonly catchUp: (done: () => void) => void
  ) {}

  /** For a binding that a client is creating. */
  note(binding: Binding): void {
    if (binding.binders?.some((binder) => this.mayBind(binder, binding)) === false) this.needsCatchUp = true
  }

  /** Calls back, in order, once the bindings that were noted are judged on current metadata. */
  whenCurrent(callback: () => void): void {
    this.waiting.push(callback)
    if (!this.isRunning) this.proceed()
  }

  private proceed(): void {
    const { needsCatchUp, waiting } = this
    this.waiting = []
    this.needsCatchUp = false
    this.isRunning = true
    const done = () => {
      for (const callback of waiting) callback()
      this.isRunning = false
      if (this.waiting.length > 0) this.proceed()
    }
    if (needsCatchUp) this.catchUp(done)
    else done()
  }
}
