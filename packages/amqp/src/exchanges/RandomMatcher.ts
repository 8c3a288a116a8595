/** `x-random` and `x-local-random`: each message takes one of the bindings, whichever. */
import type { Binding } from "./Binding.js"
import { BindingSet, type Matcher, type Routed } from "./Matcher.js"

export class RandomMatcher implements Matcher {
  readonly byKeyOnly = false
  private readonly bindings = new BindingSet()

  constructor(private readonly random: () => number) {}

  check(): void {}

  add(binding: Binding): void {
    this.bindings.add(binding)
  }

  remove(binding: Binding): void {
    this.bindings.remove(binding)
  }

  match(_: Routed, found: (binding: Binding) => void, isLive?: (binding: Binding) => boolean): void {
    const binding = this.bindings.choose((count) => Math.floor(this.random() * count), isLive)
    if (binding !== undefined) found(binding)
  }
}
