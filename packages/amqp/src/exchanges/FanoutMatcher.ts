/** `fanout`: every binding, whatever the key [AMQP 3.1.3.2]. */
import type { Binding } from "./Binding.js"
import type { Matcher, Routed } from "./Matcher.js"

export class FanoutMatcher implements Matcher {
  readonly byKeyOnly = true
  readonly ignoresKey = true
  private readonly bindings = new Set<Binding>()

  check(): void {}

  add(binding: Binding): void {
    this.bindings.add(binding)
  }

  remove(binding: Binding): void {
    this.bindings.delete(binding)
  }

  match(_: Routed, found: (binding: Binding) => void): void {
    this.bindings.forEach(found)
  }
}
