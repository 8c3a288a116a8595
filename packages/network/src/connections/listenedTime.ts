/** A scan that comes later than this finds input that nobody has read yet. */
const stepMaxMs = 1000

/**
 * A clock for deadlines of peers, asked once a scan, that leaves out the time in which this process stood still: a suspended
 * machine, a long collection of garbage, a tick with thousands of clients. What peers sent meanwhile is read behind the scan,
 * and must not count as their silence.
 */
export const listenedTime = (nowMs: () => number): (() => number) => {
  let last = nowMs()
  let listened = last
  return () => {
    const now = nowMs()
    listened += Math.min(now - last, stepMaxMs)
    last = now
    return listened
  }
}
