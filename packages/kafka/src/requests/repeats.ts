/**
 * What a request names more than once.
 */

/** The first item of each key. */
export const distinct = <A>(items: ReadonlyArray<A>, keyOf: (item: A) => unknown): ReadonlyArray<A> => {
  const seen = new Set<unknown>()
  return items.filter((item) => seen.size < seen.add(keyOf(item)).size)
}

/** Tells whether another of the items has an item's key. */
export const repeatsIn = <A>(items: ReadonlyArray<A>, keyOf: (item: A) => unknown): ((item: A) => boolean) => {
  const isRepeatedByKey = new Map<unknown, boolean>()
  for (const key of items.map(keyOf)) isRepeatedByKey.set(key, isRepeatedByKey.has(key))
  return (item) => isRepeatedByKey.get(keyOf(item)) === true
}
