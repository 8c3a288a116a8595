/**
 * Module hooks that divide the byte thresholds of the object engine by a factor, so that a load with that many times fewer bytes causes the
 * same requests. Times, counts, and the sizes of indexes, manifests and checkpoints stay as they are.
 */
let factor = 1

export const initialize = (given) => {
  factor = given.factor
}

/** The engine writes every threshold on the bytes of batches as a multiple of `1024 * 1024`. `entryBytes` is a cached run's overhead. */
const thresholds = /1024 \* 1024|(?<=const entryBytes = )\d+/g

export const load = async (url, context, next) => {
  const loaded = await next(url, context)
  if (!/\/storage\/dist\/(engines\/object|objects)\//.test(url)) return loaded
  return { ...loaded, source: Buffer.from(loaded.source).toString().replace(thresholds, `($& / ${factor})`) }
}
