/**
 * The ways to read the bytes of a key or a value, which the dashboard shows and the broker searches.
 */
export const recordFormats = ["auto", "text", "hex", "integer", "float"] as const
export type RecordFormat = (typeof recordFormats)[number]

/** The bytes as a number, if they have the size of one. Numbers are big-endian, as Kafka's serializers write them. */
export const numberTextOf = (bytes: Uint8Array, format: RecordFormat): string | undefined => {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length)
  if (bytes.length === 8) return String(format === "float" ? view.getFloat64(0) : view.getBigInt64(0))
  if (bytes.length === 4) return String(format === "float" ? view.getFloat32(0) : view.getInt32(0))
  return bytes.length === 2 && format !== "float" ? String(view.getInt16(0)) : undefined
}
