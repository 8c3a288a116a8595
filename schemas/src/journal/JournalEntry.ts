/**
 * An entry of a journal: the operations on a group's shards that gathered in one tick. The same bytes are stored and sent to replicas.
 *
 * | bytes | field |
 * | --- | --- |
 * | 1 | format: 1 |
 * | 6 | index |
 * | 4 | epoch |
 * | for each operation: 1, 2, 4 | kind, length of the key, length of the payload; then both |
 *
 * The key is `<engine>/<tenant>/<topic>/<partition>`. The payload of `append` is a record batch with its offsets. The others have JSON: `open` the shard's
 * options, `trim` an offset, `drop` two of them, `remove` null.
 */
const kinds = ["append", "open", "trim", "drop", "remove"] as const

export interface Operation {
  readonly kind: (typeof kinds)[number]
  readonly key: string
  readonly payload: Uint8Array
}

export const entryFormat = 1
const headerBytes = 11
const operationHeaderBytes = 7

export const encodeEntry = (index: number, epoch: number, operations: ReadonlyArray<Operation>): Buffer => {
  let size = headerBytes
  for (const { key, payload } of operations) size += operationHeaderBytes + key.length + payload.length
  const bytes = Buffer.allocUnsafe(size)
  bytes[0] = entryFormat
  bytes.writeUIntBE(index, 1, 6)
  let at = bytes.writeUInt32BE(epoch, 7)
  for (const { key, kind, payload } of operations) {
    bytes[at] = kinds.indexOf(kind)
    bytes.writeUInt16BE(key.length, at + 1)
    at = bytes.writeUInt32BE(payload.length, at + 3)
    at += bytes.write(key, at, "latin1")
    bytes.set(payload, at)
    at += payload.length
  }
  return bytes
}

export const entryIndex = (entry: Buffer): number => entry.readUIntBE(1, 6)
export const entryEpoch = (entry: Buffer): number => entry.readUInt32BE(7)

/** The payloads share the entry's memory. Throws if it is malformed. */
export const entryOperations = (entry: Buffer): ReadonlyArray<Operation> => {
  const operations: Array<Operation> = []
  for (let at = headerBytes; at < entry.length;) {
    const kind = kinds[entry.readUInt8(at)]
    const keyEnd = at + operationHeaderBytes + entry.readUInt16BE(at + 1)
    const end = keyEnd + entry.readUInt32BE(at + 3)
    if (kind === undefined || end > entry.length) throw new Error(`journal entry ${entryIndex(entry)} is malformed at byte ${at}`)
    operations.push({
      kind,
      key: entry.toString("latin1", at + operationHeaderBytes, keyEnd),
      payload: entry.subarray(keyEnd, end)
    })
    at = end
  }
  return operations
}
