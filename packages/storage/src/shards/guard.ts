/**
 * Runs a callback of a shard's user. One that throws is a bug of its owner: the error goes to the process's handler and harms nobody else.
 */
export const guard = (run: () => void): void => {
  try {
    run()
  } catch (error) {
    setImmediate(() => {
      throw error
    })
  }
}
