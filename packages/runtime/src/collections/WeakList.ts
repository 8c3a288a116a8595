/**
 * Objects that can be listed for as long as something else keeps them alive.
 */
export class WeakList<A extends object> {
  private readonly references = new Set<WeakRef<A>>()
  private readonly finalizer = new FinalizationRegistry<WeakRef<A>>((reference) => this.references.delete(reference))

  add(value: A): void {
    const reference = new WeakRef(value)
    this.references.add(reference)
    this.finalizer.register(value, reference)
  }

  values(): ReadonlyArray<A> {
    return [...this.references].flatMap((reference) => reference.deref() ?? [])
  }
}
