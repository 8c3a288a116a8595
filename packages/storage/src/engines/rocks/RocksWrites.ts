/**
 * What one write of the database changes, as bytes that go to the thread that writes without being copied again.
 *
 * Each operation: kind uint8, bytes of the key uint16, bytes of the value uint32, key, value. Of a range that is cleared the key is its
 * first and the value the key after its last. Ranges are cleared after the rest was written.
 * Backups are stored in this format too (`RocksDump`), so it must stay readable.
 */
export const operationKind = { put: 1, delete: 2, clear: 3 } as const

export const operationHeaderBytes = 7

const noBytes = new Uint8Array(0)

export class RocksWrites {
  #sizeBytes = 0
  readonly #kinds: Array<number> = []
  readonly #parts: Array<Uint8Array> = []

  get count(): number {
    return this.#kinds.length
  }

  put(key: Uint8Array, value: Uint8Array): void {
    this.#add(operationKind.put, key, value)
  }

  delete(key: Uint8Array): void {
    this.#add(operationKind.delete, key, noBytes)
  }

  /** All keys from `first` to before `end`. */
  clear(first: Uint8Array, end: Uint8Array): void {
    this.#add(operationKind.clear, first, end)
  }

  #add(kind: number, key: Uint8Array, value: Uint8Array): void {
    this.#kinds.push(kind)
    this.#parts.push(key, value)
    this.#sizeBytes += operationHeaderBytes + key.length + value.length
  }

  encode(): ArrayBuffer {
    const bytes = new ArrayBuffer(this.#sizeBytes)
    const target = Buffer.from(bytes)
    let at = 0
    for (let index = 0; index < this.#kinds.length; index++) {
      const key = this.#parts[index * 2]
      const value = this.#parts[index * 2 + 1]
      at = target.writeUInt8(this.#kinds[index], at)
      at = target.writeUInt16BE(key.length, at)
      at = target.writeUInt32BE(value.length, at)
      target.set(key, at)
      target.set(value, at + key.length)
      at += key.length + value.length
    }
    return bytes
  }
}
