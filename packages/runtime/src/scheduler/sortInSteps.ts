/**
 * A stable sort for long lists, as a job for the drivers in `inSteps`. A list that consists of a few sorted lists takes linear time.
 */
const blockLength = 256

/** The items must not change while the job runs. */
export function* sortInSteps<A>(items: ReadonlyArray<A>, compare: (left: A, right: A) => number): Generator<undefined, Array<A>> {
  let from = items.slice()
  let runStarts = [0]
  for (let start = 0; start < from.length; start += blockLength) {
    const block = from.slice(start, start + blockLength).sort(compare)
    for (let at = 0; at < block.length; at++) from[start + at] = block[at] as A
    if (start > 0 && compare(from[start - 1] as A, from[start] as A) > 0) runStarts.push(start)
    yield
  }
  if (runStarts.length === 1) return from
  let to = from.slice()
  while (runStarts.length > 1) {
    for (let run = 0; run < runStarts.length; run += 2) {
      const [start = 0, middle = from.length, end = from.length] = runStarts.slice(run, run + 3)
      for (let at = start, left = start, right = middle; at < end; at++) {
        const isLeft = left < middle && (right === end || compare(from[left] as A, from[right] as A) <= 0)
        to[at] = from[isLeft ? left++ : right++] as A
        if (at % 2048 === 0) yield
      }
    }
    runStarts = runStarts.filter((_, run) => run % 2 === 0)
    ;[from, to] = [to, from]
  }
  return from
}
