/**
 * Gives ACL rules positions in the order of the file.
 *
 * Rules only move towards the front, and the caller writes them from the first to the last. The first rule that applies to a request is
 * then either written already, like all rules that precede it in the file, or still behind all rules that preceded it before. So at each
 * step the request is decided as by the file or as before.
 */

/** Rules are evaluated by position, and then by id. */
interface Place {
  readonly position: number
  readonly id: string
}

export const precedes = (a: Place, b: Place): boolean => a.position < b.position || (a.position === b.position && a.id < b.id)

/** The same room between rules as the broker leaves. */
const positionStep = 10

/** Merges the stored rules that the file does not have into its rules. Each follows all rules that it has followed so far. */
export const withUnlisted = <A extends { readonly id: string }>(
  listed: ReadonlyArray<A>,
  stored: ReadonlyArray<A>
): ReadonlyArray<A> => {
  const indexesById = new Map(listed.map(({ id }, at) => [id, at]))
  const merged: Array<A> = []
  let mergedCount = 0
  for (const rule of stored) {
    const at = indexesById.get(rule.id)
    if (at === undefined) merged.push(rule)
    else while (mergedCount <= at) merged.push(listed[mergedCount++])
  }
  return merged.concat(listed.slice(mergedCount))
}

/** `rules` has all rules of the tenant in their new order. `position` is absent for a new rule. */
export const aclPositions = (
  rules: ReadonlyArray<{ readonly id: string; readonly position: number | undefined }>
): ReadonlyArray<number> => {
  const lastStored = rules.findLastIndex(({ position }) => position !== undefined)
  const lastPosition = rules[lastStored]?.position ?? 0
  const positions = rules.map(({ position }, at) => position ?? lastPosition + (at - lastStored) * positionStep)
  let settled = lastStored
  while (settled > 0) {
    const next = { id: rules[settled].id, position: positions[settled] }
    let staying = settled - 1
    while (staying >= 0 && !precedes({ id: rules[staying].id, position: rules[staying].position ?? Infinity }, next)) staying--
    const count = settled - staying - 1
    const step = staying < 0 ? positionStep : Math.max(1, Math.floor((next.position - positions[staying]) / (count + 1)))
    for (let nth = 1; nth <= count; nth++) positions[settled - nth] = next.position - nth * step
    // Without enough room, the rules have passed the one that was to stay, so it is checked again.
    settled -= Math.max(1, count)
  }
  return positions
}
