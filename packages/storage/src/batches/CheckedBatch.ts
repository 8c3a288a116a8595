/**
 * Saves a shard from validating a batch whose checksum this process has just computed or verified. Only speed depends on it.
 *
 * The claim holds for one synchronous call. A shard that holds the append back for later validates the batch as usual.
 */
let checked: Uint8Array | undefined

/** Runs `append`, during which shards accept this batch as valid. Never use it for bytes from the network or the disk that were not verified. */
export const withChecked = <A>(batch: Uint8Array, append: () => A): A => {
  checked = batch
  try {
    return append()
  } finally {
    checked = undefined
  }
}

export const isChecked = (batch: Uint8Array): boolean => batch === checked
