/**
 * Splits filters into lists that each fit into one message.
 */
export const filtersPerMessage = 500

/** Reads the filters only as the lists are needed. */
export function* chunksOf(filters: Iterable<string>): Generator<ReadonlyArray<string>> {
  let chunk: Array<string> = []
  for (const filter of filters) {
    if (chunk.push(filter) < filtersPerMessage) continue
    yield chunk
    chunk = []
  }
  if (chunk.length > 0) yield chunk
}
