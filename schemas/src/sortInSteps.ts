/**
 * A stable sort for long lists, as a job for the helpers in `Ticks`.
 */
const runLength = 256

/** The items must not change while the job runs. */
export function* sortInSteps<A>(items: ReadonlyArray<A>, compare: (left: A, right: A) => number): Generator<undefined, Array<A>> {
  let from: Array<A> = []
  for (let at = 0; at < items.length; at += runLength) {
    from.push(...items.slice(at, at + runLength).sort(compare))
    yield
  }
  let to = from.slice()
  for (let width = runLength; width < from.length; width *= 2) {
    for (let start = 0; start < from.length; start += 2 * width) {
      const [middle, end] = [Math.min(start + width, from.length), Math.min(start + 2 * width, from.length)]
      const isInOrder = middle === end || compare(from[middle - 1] as A, from[middle] as A) <= 0
      for (let at = start, left = start, right = middle; at < end; at++) {
        const isLeft = left < middle && (isInOrder || right === end || compare(from[left] as A, from[right] as A) <= 0)
        to[at] = from[isLeft ? left++ : right++] as A
        if (at % 2048 === 0) yield
      }
    }
    ;[from, to] = [to, from]
  }
  return from
}
