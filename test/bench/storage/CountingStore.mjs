/**
 * An object store that counts requests as S3 bills them, and takes simulated time for each.
 *
 * All batches of a run are copies of one batch. The store keeps only their offsets, so a simulated hour fits into memory.
 */
import { deserialize, serialize } from "node:v8"
import { ObjectStoreError } from "@effectmq/storage/ObjectStore"
import * as Effect from "effect/Effect"

const isLogObject = (key) => /^log\/.*\/\d{12}$/.test(key)
const failure = (reason, key) => Effect.fail(new ObjectStoreError({ reason, message: key }))

export class CountingStore {
  /** LIST is billed as PUT, HEAD as GET, and DELETE is free. */
  counts = { puts: 0, gets: 0 }
  /** How often each range was read. */
  readsByRange = undefined
  #logAgeMsMax = 0
  #objects = new Map()
  #lastVersion = 0

  constructor({ batch, delayMs, partBytes }) {
    this.batch = batch
    const after = (count, run) =>
      Effect.suspend(() => {
        count()
        return Effect.andThen(Effect.sleep(delayMs), Effect.suspend(run))
      })
    const asPut = () => this.counts.puts++
    const asGet = () => this.counts.gets++
    const found = (key, use) => (this.#objects.has(key) ? Effect.succeed(use(this.#objects.get(key))) : failure("absent", key))
    this.service = {
      put: (key, bytes, condition) => after(asPut, () => this.#put(key, bytes, condition)),
      putLarge: (key, { read, sizeBytes }) =>
        after(
          () => {
            this.counts.puts += 2 + Math.ceil(sizeBytes / partBytes)
          },
          () => Effect.flatMap(Effect.delay(read(0, sizeBytes), 3 * delayMs), (bytes) => this.#put(key, bytes))
        ),
      get: (key, range) => after(asGet, () => found(key, (held) => ({ ...held, bytes: this.#read(key, held, range) }))),
      head: (key) => after(asGet, () => found(key, (held) => ({ ...held, key }))),
      list: (prefix, { after: last = "" } = {}) =>
        after(asPut, () => {
          const keys = [...this.#objects.keys()].filter((key) => key.startsWith(prefix) && key > last).sort()
          const objects = keys.slice(0, 1000).map((key) => ({ ...this.#objects.get(key), key }))
          return Effect.succeed({ objects, next: keys.length > 1000 ? keys[999] : undefined })
        }),
      deleteMany: (keys) =>
        after(
          () => {},
          () => Effect.sync(() => keys.map((key) => this.#delete(key)))
        )
    }
  }

  /** The longest time that a log object has been stored. Its batches were merged before it was deleted. */
  get logAgeMsMax() {
    for (const [key, held] of this.#objects) this.#noteAge(key, held)
    return this.#logAgeMsMax
  }

  /** The bytes that the process uses apart from this store. The objects are kept in one buffer meanwhile, whose size is known exactly. */
  memoryOutside(collectGarbage) {
    const parked = this.#park()
    // V8 frees dead buffers in the background after a collection. The second collection waits for that.
    collectGarbage()
    collectGarbage()
    const { external, heapUsed } = process.memoryUsage()
    this.#objects = deserialize(parked)
    return external + heapUsed - parked.length
  }

  #park() {
    const parked = serialize(this.#objects)
    this.#objects = new Map()
    return parked
  }

  #noteAge(key, { modifiedMs }) {
    if (isLogObject(key)) this.#logAgeMsMax = Math.max(this.#logAgeMsMax, Date.now() - modifiedMs)
  }

  #delete(key) {
    const held = this.#objects.get(key)
    if (held === undefined) return
    this.#noteAge(key, held)
    this.#objects.delete(key)
  }

  #put(key, bytes, condition) {
    const before = this.#objects.get(key)?.version
    if (condition !== undefined && before !== condition.version) return failure("conflict", key)
    this.#delete(key)
    const line = /^effectmq log 1 (\d+) \w+\n/.exec(bytes.toString("latin1", 0, 80))
    const isSegment = key.startsWith("segments/")
    const start = isSegment ? 0 : line === null ? bytes.length : line[0].length + Number(line[1]) + 1
    const end = isSegment ? bytes.lastIndexOf("effectmq index") : bytes.length
    const { length } = this.batch
    const batchCount = (end - start) / length
    const offsets = Buffer.allocUnsafe(4 * batchCount)
    for (let index = 0; index < batchCount; index++)
      offsets.writeUInt32BE(bytes.readUInt32BE(start + index * length + 4), 4 * index)
    const packed = Buffer.concat([bytes.subarray(0, start), offsets, bytes.subarray(end)]).toString("latin1")
    const version = String(++this.#lastVersion)
    this.#objects.set(key, { packed, headBytes: start, batchCount, version, sizeBytes: bytes.length, modifiedMs: Date.now() })
    return Effect.succeed(version)
  }

  #read(key, { batchCount, headBytes, packed, sizeBytes }, { start, end: wantedEnd } = { start: 0, end: sizeBytes }) {
    this.readsByRange?.set(`${key}@${start}`, (this.readsByRange.get(`${key}@${start}`) ?? 0) + 1)
    const end = Math.min(wantedEnd, sizeBytes)
    const bytes = Buffer.allocUnsafe(end - start)
    const place = (piece, at) => {
      if (at < end && at + piece.length > start) piece.copy(bytes, Math.max(0, at - start), Math.max(0, start - at))
    }
    const batch = Buffer.from(this.batch)
    const all = Buffer.from(packed, "latin1")
    const [head, tail] = [all.subarray(0, headBytes), all.subarray(headBytes + 4 * batchCount)]
    place(head, 0)
    for (let index = Math.max(0, Math.floor((start - head.length) / batch.length)); index < batchCount; index++) {
      const at = head.length + index * batch.length
      if (at >= end) break
      batch.writeUInt32BE(all.readUInt32BE(headBytes + 4 * index), 4)
      place(batch, at)
    }
    place(tail, sizeBytes - tail.length)
    return bytes
  }
}
