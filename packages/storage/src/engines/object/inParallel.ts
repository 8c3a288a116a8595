/**
 * Runs work for each item, with a limit on how many run at once.
 */

/** After a failure no further item is started. The first error is thrown once all running work has ended. */
export const inParallel = async <A>(
  items: ReadonlyArray<A>,
  countMax: number,
  run: (item: A) => Promise<unknown>
): Promise<void> => {
  const errors: Array<unknown> = []
  let next = 0
  const work = async () => {
    while (next < items.length && errors.length === 0) await run(items[next++]).catch((error) => errors.push(error))
  }
  await Promise.all(Array.from({ length: Math.min(countMax, items.length) }, work))
  if (errors.length > 0) throw errors[0]
}
