/**
 * The open database of the engine, which can be rebuilt while it serves. RocksDB keeps deleted values in its files until it compacts them,
 * and the package cannot ask for that. A copy of the live rows has none of them.
 *
 * Invariants
 * - Writes, the steps of a copy and the exchange take turns. During a copy each write goes to both databases, so they agree at its end.
 * - A failure before the exchange costs only the copy.
 * - A database is never closed under an iterator.
 * - A read that waits for the exchange holds no place in the thread pool, because the exchange waits for reads that need one.
 */
import { setTimeout as sleep } from "node:timers/promises"
import { inThreadPool } from "@effectmq/runtime/scheduler/ThreadPool"
import {
  type OpenRocks,
  openRocks,
  type RangeOptions,
  type RocksDatabaseOptions,
  type RocksIterator,
  type RocksReader
} from "./RocksDatabase.js"
import { copyFolderOf, exchangeForCopy, finishExchange, prepareExchange, removeLeftovers } from "./RocksFolder.js"
import { syncKey } from "./RocksKeys.js"
import { readStep } from "./RocksReads.js"
import { RocksWrites } from "./RocksWrites.js"

/** The longest time for which an exchange holds up reads and writes while it waits for open iterators. */
const drainMs = 500
const pollMs = 5
/** The copy is only written, and mostly in the order of its keys, so it needs little memory. */
const copyMemory = { cacheBytes: 1024 * 1024, tableBytes: 16 * 1024 * 1024 }

interface Copy extends OpenRocks {
  failure?: unknown
}

const closeRocks = async ({ database, writer }: OpenRocks): Promise<void> => {
  await writer.close()
  await database.close()
}

export class RocksStore implements RocksReader {
  readonly #iterators = new Set<RocksIterator>()
  #open: OpenRocks
  #copy: Copy | undefined
  #turn: Promise<unknown> = Promise.resolve()
  #rebuilding: Promise<unknown> = Promise.resolve()
  #isExchanging = false
  /** An exchange has failed half way, and only a start can finish it. */
  #isBroken = false
  #isClosed = false

  private constructor(
    private readonly options: RocksDatabaseOptions,
    open: OpenRocks
  ) {
    this.#open = open
  }

  static async open(options: RocksDatabaseOptions): Promise<RocksStore> {
    await finishExchange(options.directory)
    const store = new RocksStore(options, await openRocks(options))
    try {
      await removeLeftovers(options.directory)
    } catch (error) {
      await store.close()
      throw error
    }
    return store
  }

  /** The iterator sees no write that is asked for later. */
  iterator(range: RangeOptions): RocksIterator {
    if (!this.#isExchanging) return this.#iteratorNow(range)
    const opening = this.#inTurn(async () => this.#iteratorNow(range))
    return {
      nextv: async (count) => (await opening).nextv(count),
      close: () =>
        opening.then(
          (iterator) => iterator.close(),
          () => undefined
        )
    }
  }

  /** Resolves once the operations are written, and synced where that is asked. The caller must not use `operations` again. */
  write(operations: ArrayBuffer, sync: boolean): Promise<void> {
    return this.#inTurn(async () => {
      const copy = this.#copy
      if (copy === undefined) return this.#open.writer.write(operations, sync)
      const [copied, written] = await Promise.allSettled([
        copy.writer.write(operations.slice(0), false),
        this.#open.writer.write(operations, sync)
      ])
      if (copied.status === "rejected") copy.failure ??= copied.reason
      if (written.status === "fulfilled") return
      copy.failure ??= written.reason
      throw written.reason
    })
  }

  /** Replaces the database with a copy of its rows. `checkRoom` runs repeatedly until the exchange, and throws to give the copy up. */
  rebuild(checkRoom: () => void): Promise<void> {
    const rebuilding = this.#rebuilding.then(() => this.#rebuild(checkRoom))
    this.#rebuilding = rebuilding.catch(() => undefined)
    return rebuilding
  }

  async close(): Promise<void> {
    this.#isClosed = true
    await this.#rebuilding
    await closeRocks(this.#open)
  }

  #inTurn<A>(work: () => Promise<A>): Promise<A> {
    const result = this.#turn.then(work)
    this.#turn = result.catch(() => undefined)
    return result
  }

  #iteratorNow(range: RangeOptions): RocksIterator {
    const inner = this.#open.database.iterator(range)
    const iterator: RocksIterator = {
      nextv: (count) => inThreadPool("read", () => inner.nextv(count)),
      close: () => inner.close().finally(() => this.#iterators.delete(iterator))
    }
    this.#iterators.add(iterator)
    return iterator
  }

  #checkCopy({ failure }: Partial<Copy> = {}): void {
    if (this.#isClosed) throw new Error("the storage engine was closed")
    if (failure !== undefined) throw failure
  }

  async #rebuild(checkRoom: () => void): Promise<void> {
    const { directory } = this.options
    this.#checkCopy()
    if (this.#isBroken) throw new Error("an earlier rebuild has left the database closed")
    await removeLeftovers(directory)
    const copy: Copy = await openRocks({ ...this.options, ...copyMemory, directory: copyFolderOf(directory) })
    this.#copy = copy
    try {
      for (let from: Buffer | undefined = Buffer.of(0); from !== undefined;) {
        checkRoom()
        const [first, beganMs]: [Buffer, number] = [from, performance.now()]
        from = await this.#inTurn(() => this.#copyStep(copy, first, false))
        // The clients' writes keep at least half of the time.
        await sleep(performance.now() - beganMs)
      }
      do await this.#outliveIterators(copy, checkRoom)
      while (!(await this.#inTurn(() => this.#exchange(copy))))
    } catch (error) {
      // The copy may be the only whole database now.
      if (this.#isBroken) throw error
      this.#copy = undefined
      // On a full disk the copy may fail to close, and its files must go all the same.
      await this.#inTurn(() => closeRocks(copy)).catch(() => undefined)
      await removeLeftovers(directory)
      throw error
    }
    await removeLeftovers(directory)
  }

  /** Returns the key at which the next step begins, or undefined after the last row. */
  async #copyStep(copy: Copy, from: Buffer, sync: boolean): Promise<Buffer | undefined> {
    this.#checkCopy(copy)
    const { next, rows } = await readStep({ iterator: (range) => this.#iteratorNow(range) }, from)
    const writes = new RocksWrites()
    for (const [key, value] of rows) writes.put(key, value)
    await copy.writer.write(writes.encode(), sync)
    return next
  }

  /** Waits for the iterators that are open now. That of a backup can last for hours, in which the copy keeps growing. */
  async #outliveIterators(copy: Copy, checkRoom: () => void): Promise<void> {
    const earlier = new Set(this.#iterators)
    for (let waitMs = pollMs; !earlier.isDisjointFrom(this.#iterators); waitMs = Math.min(2 * waitMs, drainMs)) {
      this.#checkCopy(copy)
      checkRoom()
      await sleep(waitMs)
    }
  }

  /** Returns false if an iterator has stayed open for too long. */
  async #exchange(copy: Copy): Promise<boolean> {
    // A synced write makes all earlier ones durable too.
    await this.#copyStep(copy, syncKey, true)
    this.#isExchanging = true
    try {
      for (let waitedMs = 0; this.#iterators.size > 0; waitedMs += pollMs) {
        if (waitedMs >= drainMs) return false
        await sleep(pollMs)
      }
      this.#copy = undefined
      // These two steps can fail on a full disk, so they come while the database still serves.
      await closeRocks(copy)
      await prepareExchange(this.options.directory)
      this.#isBroken = true
      await closeRocks(this.#open)
      await exchangeForCopy(this.options.directory)
      this.#open = await openRocks(this.options)
      this.#isBroken = false
      return true
    } finally {
      this.#isExchanging = false
    }
  }
}
