/**
 * Lets programs of earlier releases mark one synchronous write as a copy. The broker passes `CopyOptions` instead.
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
