/**
 * Numbers that stand for objects. Code that only asks whether a snapshot is still the same keeps its number, because the snapshot itself would
 * keep everything alive that has been deleted since.
 */
const identitiesByObject = new WeakMap<object, number>()
let count = 0

/** The number is positive, and no other object has it. */
export const objectIdOf = (object: object): number => {
  const known = identitiesByObject.get(object)
  if (known !== undefined) return known
  identitiesByObject.set(object, ++count)
  return count
}
