/**
 * The package that has RocksDB: loaded when the engine is opened, because it is large and few need it.
 *
 * Its writes hold up the thread that calls them until the disk has answered, and while RocksDB slows writers down. So a thread of its own
 * does them; this one opens the database and reads.
 */
import { createRequire } from "node:module"
import { Worker } from "node:worker_threads"
import { type Budget, noBudget } from "@effectmq/runtime/memory/MemoryBudget"
import { definiteError } from "../../WriteOutcome.js"

const rocksPackage = "@nxtedition/rocksdb"
const rocksVersion = "12.2.12"

export interface RangeOptions {
  readonly gte: Uint8Array
  readonly lt: Uint8Array
  /** A call of `nextv` ends once it has so much. */
  readonly highWaterMarkBytes?: number
}

export interface RocksIterator {
  nextv(count: number): Promise<ReadonlyArray<readonly [key: Buffer, value: Buffer]>>
  close(): Promise<void>
}

interface Batch {
  put(key: Uint8Array, value: Uint8Array): unknown
  del(key: Uint8Array): unknown
  write(options: { readonly sync: boolean }): Promise<void>
}

export interface RocksReader {
  iterator(options: RangeOptions): RocksIterator
}

/** What is used of the package, which has no types. */
interface Rocks extends RocksReader {
  /** By which another thread finds the open database. */
  readonly handle: bigint
  open(): Promise<void>
  close(): Promise<void>
  batch(): Batch
  clear(range: RangeOptions): Promise<void>
}

interface RocksModule {
  readonly RocksLevel: new (locationOrHandle: string | bigint, options: Readonly<Record<string, unknown>>) => Rocks
}

interface Answer {
  readonly error: string | undefined
}

/**
 * The whole of the thread that writes. It stands by itself, because its text is what the thread runs: a bundle has no file for it.
 */
const writerThread = (load: NodeJS.Require): void => {
  const { parentPort, workerData } = load("node:worker_threads") as typeof import("node:worker_threads")
  const { RocksLevel } = load(workerData.path) as RocksModule
  const database = new RocksLevel(workerData.handle, { keyEncoding: "buffer", valueEncoding: "buffer" })
  // The binding frees a batch only when it is collected, and this thread makes too little other garbage to cause a collection soon.
  let [uncollectedBytes, collect] = [0, undefined as (() => void) | undefined]
  const collectIfDue = () => {
    if (uncollectedBytes < workerData.garbageBytesMax) return
    uncollectedBytes = 0
    if (collect === undefined) {
      load("node:v8").setFlagsFromString("--expose-gc")
      collect = load("node:vm").runInNewContext("globalThis.gc")
      load("node:v8").setFlagsFromString("--no-expose-gc")
    }
    collect?.()
  }
  const write = async (operations: ArrayBuffer, sync: boolean) => {
    const bytes = Buffer.from(operations)
    uncollectedBytes += bytes.length
    const batch = database.batch()
    const ranges: Array<RangeOptions> = []
    for (let at = 0; at < bytes.length;) {
      const kind = bytes[at]
      const keyEnd = at + 7 + bytes.readUInt16BE(at + 1)
      const end = keyEnd + bytes.readUInt32BE(at + 3)
      const key = bytes.subarray(at + 7, keyEnd)
      if (kind === 1) batch.put(key, bytes.subarray(keyEnd, end))
      else if (kind === 2) batch.del(key)
      else ranges.push({ gte: key, lt: bytes.subarray(keyEnd, end) })
      at = end
    }
    await batch.write({ sync })
    for (const range of ranges) await database.clear(range)
  }
  const opening = database.open()
  parentPort?.on("message", ({ operations, sync }) => {
    const answer = (error: string | undefined) => parentPort?.postMessage({ error })
    opening
      .then(() => write(operations, sync))
      .then(
        () => answer(undefined),
        (error) => answer(String(error?.cause?.message ?? error?.message ?? error))
      )
      .then(collectIfDue)
  })
}

/** Writes to an open database, one call at a time. */
class RocksWriter {
  #settle: ((error: Error | undefined) => void) | undefined
  #ended: Error | undefined

  constructor(readonly worker: Worker) {
    worker.on("message", ({ error }: Answer) => this.#answer(error === undefined ? undefined : new Error(error)))
    worker.on("error", (error) => this.#end(error instanceof Error ? error : new Error(String(error))))
    worker.on("exit", () => this.#end(new Error("the thread that writes has ended")))
  }

  /** Resolves once the operations are written, and synced where that is asked. `operations` belong to the other thread from now on. */
  write(operations: ArrayBuffer, sync: boolean): Promise<void> {
    return new Promise((resolve, reject) => {
      if (this.#ended !== undefined) return reject(this.#ended)
      this.#settle = (error) => (error === undefined ? resolve() : reject(error))
      this.worker.postMessage({ operations, sync }, [operations])
    })
  }

  async close(): Promise<void> {
    await this.worker.terminate()
  }

  #answer(error: Error | undefined): void {
    const settle = this.#settle
    this.#settle = undefined
    settle?.(error)
  }

  #end(error: Error): void {
    this.#ended ??= error
    this.#answer(this.#ended)
  }
}

export interface RocksDatabaseOptions {
  readonly budget?: Budget
  readonly directory: string
  /** Memory for blocks that were read. */
  readonly cacheBytes: number
  /** Memory for rows that are not in a table file yet. By default, the budget decides. */
  readonly tableBytes?: number
}

export interface OpenRocks {
  readonly database: Rocks
  readonly writer: RocksWriter
}

const install = `needs the package ${rocksPackage}: npm install ${rocksPackage}@${rocksVersion} (it has binaries for Linux on x64 with glibc 2.34 and macOS on arm64)`

/** What is missing where the package or its binary does not load; completes "engine rocksdb ...". */
export const missingRocks = (): string | undefined => {
  try {
    load()
    return undefined
  } catch {
    return install
  }
}

const load = (): { readonly module: RocksModule; readonly path: string } => {
  const require = createRequire(import.meta.url)
  try {
    const path = require.resolve(rocksPackage)
    return { path, module: require(path) as RocksModule }
  } catch (cause) {
    throw definiteError({ reason: "no-engine", message: `engine rocksdb ${install}`, cause })
  }
}

/** RocksDB reports a missing table or manifest as an I/O error, and a missing file `CURRENT` as a log that is in the way of a new database. */
export const isDamageText = (text: string): boolean =>
  /corrupt|no such file.*(\.sst|\.blob|MANIFEST)|existing log file/i.test(text)

/** By default, RocksDB keeps two tables of 64 MiB in memory. The binding accepts another size only together with a style of compaction. */
const memtableOptions = ({ budget = noBudget, tableBytes }: RocksDatabaseOptions) => {
  const usualBytes = 128 * 1024 * 1024
  const memtableMemoryBudget = budget.of.rocksTables.capped(tableBytes ?? usualBytes)
  return memtableMemoryBudget < usualBytes ? { compaction: "level", memtableMemoryBudget } : {}
}

/** Opens the database of a directory, making it where there is none. Rejects with `StorageError`. */
export const openRocks = async (options: RocksDatabaseOptions): Promise<OpenRocks> => {
  const { module, path } = load()
  const database = new module.RocksLevel(options.directory, {
    createIfMissing: true,
    keyEncoding: "buffer",
    valueEncoding: "buffer",
    cacheSize: options.cacheBytes,
    ...memtableOptions(options),
    compression: false,
    walCompression: false
  })
  try {
    await database.open()
  } catch (error) {
    const cause = (error as { readonly cause?: unknown }).cause ?? error
    const text = String((cause as Error).message ?? cause)
    const reason = /lock/i.test(text) ? "locked" : isDamageText(text) ? "corrupt" : "io"
    throw definiteError({ reason, message: `opening the RocksDB database ${options.directory}: ${text}`, cause })
  }
  const worker = new Worker(`(${writerThread.toString()})(require)`, {
    eval: true,
    workerData: {
      path,
      handle: database.handle,
      garbageBytesMax: (options.budget ?? noBudget).of.rocksGarbage.bytesMax
    }
  })
  return { database, writer: new RocksWriter(worker) }
}
