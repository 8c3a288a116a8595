/** A scan that comes later than this finds input that nobody has read yet. */
const stepMaxMs = 1000

/**
 * A clock for deadlines of peers, asked once a scan, that leaves out the time in which this process stood still: a suspended
 * machine, a long collection of garbage, a tick with thousands of clients. What peers sent meanwhile is read behind the scan,
 * and must not count as their silence. The clock also stands still while `isBehind` says that input may be waiting in another thread.
 */
export const listenedTime = (nowMs: () => number, isBehind?: () => boolean): (() => number) => {
  let last = nowMs()
  let listened = last
  return () => {
    const now = nowMs()
    if (isBehind?.() !== true) listened += Math.min(now - last, stepMaxMs)
    last = now
    return listened
  }
}
