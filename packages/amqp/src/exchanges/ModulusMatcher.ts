/**
 * `x-modulus-hash`: each message takes one of the destinations, by its routing key alone; what a binding's key says does not count. Where one
 * comes or goes most keys move: that is how this type shares out, unlike `x-consistent-hash`.
 */
import type { Binding } from "./Binding.js"
import { hashOf } from "./HashMatcher.js"
import { BindingSet, type Matcher, type Routed } from "./Matcher.js"

const nameOf = ({ destination, destinationKind }: Binding): string => `${destinationKind}/${destination}`

/** One binding of each destination, in the order of their names: the same after a restart. */
const destinationsOf = (bindings: ReadonlyArray<Binding>): ReadonlyArray<Binding> => {
  const byName = new Map(bindings.map((binding) => [nameOf(binding), binding]))
  return [...byName].sort(([left], [right]) => (left < right ? -1 : 1)).map(([, binding]) => binding)
}

export class ModulusMatcher implements Matcher {
  readonly byKeyOnly = true
  private readonly bindings = new BindingSet(destinationsOf)

  check(): void {}

  add(binding: Binding): void {
    this.bindings.add(binding)
  }

  remove(binding: Binding): void {
    this.bindings.remove(binding)
  }

  match({ routingKey }: Routed, found: (binding: Binding) => void, isLive?: (binding: Binding) => boolean): void {
    const binding = this.bindings.choose((count) => hashOf(routingKey) % count, isLive)
    if (binding !== undefined) found(binding)
  }
}
