/**
 * Marks the writes that reproduce another log: those of a cluster mirror, and those of a partition that moves. Only they may change a
 * read-only topic. The mark holds for one synchronous call.
 */
let depth = 0

/** `write` calls `appendStored` or `trim` of a shard. */
export const asCopy = <A>(write: () => A): A => {
  depth++
  try {
    return write()
  } finally {
    depth--
  }
}

export const isCopy = (): boolean => depth > 0
