/**
 * The `WitnessFile` of a local engine. It is written before each acknowledgement, and synced in the background a moment later.
 *
 * Its record is a list of doubles: the count of records written so far, which tells the newer sector from the older, and then the engine's
 * own numbers. A witness that is missing or unreadable proves nothing and is written again, because its loss loses no data.
 */
import { dirname } from "node:path"
import { DiskError, type DiskService } from "./Disk.js"
import { type DiskWrite, writeLater } from "./DiskWrite.js"
import { readWitnessFile, WitnessFile } from "./WitnessFile.js"

/** After a power loss, the witness may lack the acknowledgements of this much time. */
const syncDelayMs = 250

export class EngineWitness {
  /** Called when a write or a sync of the witness fails with an I/O error. */
  onFailure: (cause: unknown) => void = () => {}
  #file: WitnessFile | undefined
  #count = 0
  #isNameSynced = false
  #isClosed = false
  #timer: NodeJS.Timeout | undefined
  #syncing: Promise<void> = Promise.resolve()

  constructor(
    readonly disk: DiskService,
    readonly path: string
  ) {}

  /** The newest numbers that were recorded. */
  async read(length: number): Promise<ReadonlyArray<number> | undefined> {
    const records = (await readWitnessFile(this.disk, this.path, 8 * (length + 1))) ?? []
    const [newest] = records.toSorted((left, right) => right.readDoubleBE(0) - left.readDoubleBE(0))
    if (newest === undefined) return undefined
    this.#count = newest.readDoubleBE(0)
    return Array.from({ length }, (_, index) => newest.readDoubleBE(8 * (index + 1)))
  }

  /** Makes the record that was read durable. A store that it has proven incomplete must not pass after a power loss. */
  async preserve(): Promise<void> {
    this.#file ??= new WitnessFile(this.disk, this.path)
    await this.#sync()
  }

  /** One record at a time. Never rejects. */
  async record(numbers: ReadonlyArray<number>): Promise<void> {
    const write = this.nextWrite(numbers)
    if (write !== undefined) this.written(await writeLater(this.disk, write).catch((error: unknown) => error))
  }

  /** The write of the next record, or undefined if none can be made. A caller that makes it must then call `written`. */
  nextWrite(numbers: ReadonlyArray<number>): DiskWrite | undefined {
    if (this.#isClosed) return undefined
    const record = Buffer.allocUnsafe(8 * (numbers.length + 1))
    record.writeDoubleBE(this.#count + 1, 0)
    for (let index = 0; index < numbers.length; index++) record.writeDoubleBE(numbers[index], 8 * (index + 1))
    try {
      if (this.#file === undefined) this.disk.makeDirectory(dirname(this.path))
      this.#file ??= new WitnessFile(this.disk, this.path)
      return this.#file.writeOf(record, this.#count + 1)
    } catch (error) {
      this.#failed(error)
      return undefined
    }
  }

  written(error: unknown): void {
    if (error !== undefined) return this.#failed(error)
    this.#count++
    this.#timer ??= setTimeout(() => void this.#sync(), syncDelayMs)
  }

  async close(): Promise<void> {
    if (this.#isClosed) return
    this.#isClosed = true
    await (this.#timer === undefined ? this.#syncing : this.#sync())
    this.#file?.close()
  }

  /** On a full disk the witness keeps its older record, which is still true. A removed directory is for the engine to notice. */
  #failed(error: unknown): void {
    if (!(error instanceof DiskError) || error.code === "EIO") this.onFailure(error)
  }

  #sync(): Promise<void> {
    clearTimeout(this.#timer)
    this.#syncing = this.#syncing
      .then(async () => {
        this.#timer = undefined
        await this.#file?.sync()
        if (!this.#isNameSynced) await this.disk.syncDirectory(dirname(this.path))
        this.#isNameSynced = true
      })
      .catch((error) => this.#failed(error))
    return this.#syncing
  }
}
