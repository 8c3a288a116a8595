/**
 * Divides a pass over the lag of all groups into slices of topics. A slice reads the ends of its partitions and the offsets of their groups
 * at about the same time, so the pass can rest between two slices without changing any result.
 */
import type { Group } from "../Group.js"

export interface LagSlice {
  readonly names: ReadonlySet<string>
  /** The groups that have offsets in one of these topics. */
  readonly groups: ReadonlyArray<Group>
}

const partitionsPerSlice = 1000
const topicsPerStep = 256

/** The job yields where its caller may pause. */
export function* lagSlices(groups: ReadonlyArray<Group>): Generator<void, ReadonlyArray<LagSlice>> {
  type Slice = { readonly names: Set<string>; readonly groups: Array<Group>; partitions: number }
  const slices: Array<Slice> = []
  const sliceByName = new Map<string, Slice>()
  const add = (name: string, partitions: number): Slice => {
    if ((slices.at(-1)?.partitions ?? partitionsPerSlice) >= partitionsPerSlice)
      slices.push({ names: new Set(), groups: [], partitions: 0 })
    const slice = slices[slices.length - 1]
    slice.names.add(name)
    slice.partitions += partitions
    sliceByName.set(name, slice)
    return slice
  }
  let count = 0
  for (const group of groups) {
    for (const [name, committedByPartition] of group.offsets.topics()) {
      const slice = sliceByName.get(name) ?? add(name, committedByPartition.size)
      if (slice.groups.at(-1) !== group) slice.groups.push(group)
      if (++count % topicsPerStep === 0) yield
    }
  }
  return slices
}
