/**
 * The bindings of one key, in the order in which they were added. Most keys have one, which then needs no set.
 */
import type { Binding } from "./Binding.js"

export type FewBindings = Binding | Set<Binding> | undefined

export const withBinding = (few: FewBindings, binding: Binding): Binding | Set<Binding> =>
  few === undefined ? binding : few instanceof Set ? few.add(binding) : new Set([few, binding])

export const withoutBinding = (few: FewBindings, binding: Binding): FewBindings => {
  if (!(few instanceof Set)) return few === binding ? undefined : few
  few.delete(binding)
  return few.size === 0 ? undefined : few
}

export const eachBinding = (few: FewBindings, found: (binding: Binding) => void): void => {
  if (few instanceof Set) for (const binding of few) found(binding)
  else if (few !== undefined) found(few)
}
