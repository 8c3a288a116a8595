/**
 * Fields in network byte order. The simulated clients do not use the broker's codecs, so that a mistake in those does not cancel out.
 */
export type Bytes = Uint8Array | ReadonlyArray<Bytes>

export const concat = (...parts: ReadonlyArray<Bytes>): Buffer =>
  Buffer.concat(parts.map((part) => (part instanceof Uint8Array ? part : concat(...part))))

export const int8 = (...values: ReadonlyArray<number>) => Buffer.from(values)
export const int16 = (value: number) => int8(value >> 8, value)
export const int32 = (value: number) => int8(value >> 24, value >> 16, value >> 8, value)
export const int64 = (value: number) => concat(int32(Math.floor(value / 2 ** 32)), int32(value))

/** With its length before it. */
export const sized = (length: (value: number) => Buffer, ...parts: ReadonlyArray<Bytes>): Buffer => {
  const bytes = concat(parts)
  return concat(length(bytes.length), bytes)
}

export const text8 = (text: string) => sized(int8, Buffer.from(text))
export const text16 = (text: string) => sized(int16, Buffer.from(text))
