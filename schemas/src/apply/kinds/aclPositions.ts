/**
 * Gives ACL rules positions in the order of the file. As many rules as possible stay where they are, so they also keep their order
 * relative to the rules that the file does not have.
 */

/** Rules are evaluated by position, and then by id. */
interface Place {
  readonly position: number
  readonly id: string
}

const precedes = (a: Place, b: Place): boolean => a.position < b.position || (a.position === b.position && a.id < b.id)

/** The same room between rules as the broker leaves. */
const positionStep = 10

/** The indexes of a longest subsequence that is in order already, found by patience sorting. */
const indexesInOrder = (places: ReadonlyArray<Place | undefined>): ReadonlySet<number> => {
  type Link = { readonly at: number; readonly place: Place; readonly previous: Link | undefined }
  const ends: Array<Link> = []
  for (const [at, place] of places.entries()) {
    if (place === undefined) continue
    const length = ends.findLastIndex((end) => precedes(end.place, place)) + 1
    ends[length] = { at, place, previous: ends[length - 1] }
  }
  const indexes = new Set<number>()
  for (let link = ends.at(-1); link !== undefined; link = link.previous) indexes.add(link.at)
  return indexes
}

/** `position` is absent for a new rule. New rules at the end of the file follow `lastPosition`, the highest of the tenant. */
export const aclPositions = (
  rules: ReadonlyArray<{ readonly id: string; readonly position: number | undefined }>,
  lastPosition: number
): ReadonlyArray<number> => {
  const places = rules.map(({ id, position }) => (position === undefined ? undefined : { id, position }))
  const staying = indexesInOrder(places)
  const positions: Array<number> = []
  /** Places the rules up to the index `end` before the position `limit`. Without room, they pass it. */
  const fill = (end: number, limit: number | undefined) => {
    const count = end - positions.length
    const previous = positions.at(-1)
    const from =
      limit === undefined ? Math.max(previous ?? lastPosition, lastPosition) : (previous ?? limit - (count + 1) * positionStep)
    const step = limit === undefined ? positionStep : Math.max(1, Math.floor((limit - from) / (count + 1)))
    for (let nth = 1; nth <= count; nth++) positions.push(from + nth * step)
  }
  for (const [at, place] of places.entries()) {
    if (place === undefined || !staying.has(at)) continue
    fill(at, place.position)
    const isInOrder = at === 0 || precedes({ id: rules[at - 1].id, position: positions[at - 1] }, place)
    positions.push(isInOrder ? place.position : positions[at - 1] + 1)
  }
  fill(rules.length, undefined)
  return positions
}
