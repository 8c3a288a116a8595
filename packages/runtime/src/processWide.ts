/**
 * A value that exists once in a process. A module may be loaded twice, from a bundle and from the package, and its copies must still
 * share one clock and one scheduler.
 */
export const processWide = <A>(name: string, make: () => A): A => {
  const key = Symbol.for(name)
  if (!(key in globalThis)) Reflect.set(globalThis, key, make())
  return Reflect.get(globalThis, key)
}
