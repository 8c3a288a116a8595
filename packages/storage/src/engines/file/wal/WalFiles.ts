/**
 * The files of the write-ahead log: a few of one size, written one after another and reused in turn.
 *
 * A file is either part of the log (it has a sequence and waits until segments hold its content) or spare. All are filled with zeros
 * when they are made, so that a commit changes no metadata of the file system.
 *
 * If the disk has no space for a file, small ones are made from the `Ballast`. They are removed when they are released.
 */
import { basename, join } from "node:path"
import { DiskError, type DiskFile, type DiskService, writeFully } from "../../../disk/Disk.js"
import type { Reserve } from "../../../disk/DiskReserve.js"
import { openLater, unlinkLater } from "../../../disk/backgroundCalls.js"
import type { EngineWitness } from "../../../disk/EngineWitness.js"
import { isNoSpace } from "../../../disk/StorageFailure.js"
import { encodeWalHeader, frameHeaderSizeBytes, walHeaderSizeBytes } from "./WalFrame.js"
import { recordOfSyncedEnd } from "./WalWitness.js"

const zerosBytes = 1024 * 1024
const smallFileBytes = 256 * 1024
const tinyFileBytes = 16 * 1024
/** With fewer files, a checkpoint could release none. */
const filesMin = 2

export class WalFile {
  /** Where the next frame goes; 0 while the header is not written. */
  position = 0
  /** Bytes that its references stand for. They count as its content, so that tails and the work of a start stay bounded. */
  referencedBytes = 0
  /** Up to where the file is synced. */
  durable = 0
  /** True when nothing more may be written, for example because a failed write left bytes behind. */
  sealed = false

  constructor(
    readonly file: DiskFile,
    readonly sizeBytes: number,
    readonly sequence: number,
    public salt: number,
    readonly previousEnd: number
  ) {}

  header(): Buffer {
    return encodeWalHeader(this)
  }
}

/** A file of the log that is no longer written. */
export type WalPartFile = Pick<WalFile, "file" | "sizeBytes" | "sequence" | "salt" | "durable">

/** Says that the newest part is synced up to `position`. The witness must have it before anything in that range is acknowledged. */
export const witnessRecordOf = (part: WalPartFile, position = part.durable): ReadonlyArray<number> => {
  const { file, salt, sequence, sizeBytes } = part
  return recordOfSyncedEnd({
    sequence,
    salt,
    position,
    fileNumber: Number.parseInt(basename(file.path), 10),
    fileBytes: sizeBytes
  })
}

export interface WalFilesOptions {
  readonly witness: EngineWitness
  readonly directory: string
  readonly fileBytes: number
  readonly filesMax: number
  readonly random: () => number
  readonly reserve?: Reserve | undefined
}

export class WalFiles {
  /** Files of the log before the current one, oldest first. */
  readonly older: Array<WalPartFile> = []
  readonly spares: Array<{ readonly file: DiskFile; readonly sizeBytes: number }> = []
  current: WalFile | undefined
  /** While somebody copies the files none of them is used again. */
  isHeld = false
  /** What the last file before `current` is and where its frames end; what the next one follows. */
  last = { sequence: 0, end: 0 }
  /** Allows one small file from the part of the ballast that ordinary writes leave alone. An operator may restart a node to free space. */
  isRemovalExpected = true
  /** Allows one tiny file after that part is used up. Other writers may fill a file that was made for a removal before the removal arrives. */
  mayMakeTinyFile = false
  /** Resolves when the files that were given up so far are removed. */
  removals: Promise<void> = Promise.resolve()
  #preparing: Promise<void> | undefined
  /** Of the file that is being made. */
  #unwrittenBytes = 0
  #nextNumber = 1
  readonly #retired = new Set<DiskFile>()

  constructor(
    readonly disk: DiskService,
    readonly options: WalFilesOptions
  ) {}

  static pathOf(directory: string, number: number): string {
    return join(directory, `${String(number).padStart(8, "0")}.wal`)
  }

  /** Takes in a file that was there at the start: as a part of the log if one is given, else as a spare. */
  adopt(file: DiskFile, sizeBytes: number, number: number, part?: Omit<WalPartFile, "file" | "sizeBytes">): void {
    this.#nextNumber = Math.max(this.#nextNumber, number + 1)
    if (part !== undefined) this.older.push({ file, sizeBytes, ...part })
    else this.spares.push({ file, sizeBytes })
  }

  /** The files of the log, oldest first, with the position up to which each is synced. */
  syncedParts(): ReadonlyArray<{ readonly file: DiskFile; readonly sequence: number; readonly end: number }> {
    const parts = [...this.older, ...(this.current === undefined ? [] : [this.current])]
    return parts.flatMap(({ durable, file, sequence }) => (durable > 0 ? [{ file, sequence, end: durable }] : []))
  }

  salt(): number {
    return Math.floor(this.options.random() * 0x100000000) >>> 0
  }

  /** What a log that found no room waits for. */
  get needs(): string {
    const { directory, fileBytes } = this.options
    return `no room for the write-ahead log: it resumes once ${Math.ceil(fileBytes / 1024 / 1024)} MiB are free on the disk of ${directory}`
  }

  /** How many files there are or soon will be. */
  get count(): number {
    return this.older.length + this.spares.length + (this.current === undefined ? 0 : 1) + (this.#preparing === undefined ? 0 : 1)
  }

  /** Whether to make another file rather than wait for a checkpoint. Near the reserve, the log keeps to the files that it needs. */
  get mayGrow(): boolean {
    const { fileBytes, filesMax, reserve } = this.options
    return this.count < filesMax && (reserve === undefined || this.#lacksFile || reserve.roomBytes > 4 * fileBytes)
  }

  /** The space that files will take which the log cannot do without. */
  get owedBytes(): number {
    if (this.#preparing !== undefined) return this.#unwrittenBytes
    return this.#lacksFile ? this.options.fileBytes : 0
  }

  get #lacksFile(): boolean {
    const files = [...this.older, ...this.spares, this.current]
    return files.filter((one) => one?.sizeBytes === this.options.fileBytes).length < filesMin
  }

  /** Whether a spare can take a frame of this size. */
  hasSpare(frameBytes = 0): boolean {
    return this.spares.some(({ sizeBytes }) => sizeBytes >= walHeaderSizeBytes + frameBytes)
  }

  /** Makes a spare file; rejects with the disk's error and leaves nothing behind. */
  prepare(): Promise<void> {
    const { directory, fileBytes, reserve } = this.options
    // The attempt would take the last free space from other writes for a moment.
    if (
      this.#preparing === undefined &&
      reserve !== undefined &&
      (this.disk.space?.(directory)?.freeBytes ?? fileBytes) < fileBytes
    )
      return Promise.reject(new DiskError("ENOSPC", `no space for another file in ${directory}`))
    return this.#prepareOnce(this.disk, fileBytes)
  }

  /** Makes a small spare that can take a frame of this size, from the ballast if necessary. Rejects with `cause` if it may not. */
  async prepareSmall(frameBytes: number, cause: unknown): Promise<void> {
    const { reserve } = this.options
    if (reserve === undefined || !isNoSpace(cause)) throw cause
    const { ballast } = reserve
    const availableBytes = ballast.sizeBytes + (this.disk.space?.(this.options.directory)?.freeBytes ?? 0)
    const sizeBytes = this.#takeAllowance(frameBytes, (bytes, share) => availableBytes - bytes >= ballast.targetBytes * share)
    if (sizeBytes === undefined) throw cause
    await this.#prepareOnce(ballast.drawingDisk(), sizeBytes)
  }

  /** The size of the file that may be made from the ballast. The last sixteenth of the ballast is for the catalog and the metadata. */
  #takeAllowance(frameBytes: number, leaves: (fileBytes: number, share: number) => boolean): number | undefined {
    const sizeBytes = this.#smallBytesFor(frameBytes)
    if (leaves(sizeBytes, 1 / 2)) return sizeBytes
    if (this.isRemovalExpected && sizeBytes <= smallFileBytes && leaves(sizeBytes, 1 / 8)) {
      this.isRemovalExpected = false
      return sizeBytes
    }
    if (!this.mayMakeTinyFile || walHeaderSizeBytes + frameBytes > tinyFileBytes || !leaves(tinyFileBytes, 1 / 16))
      return undefined
    this.mayMakeTinyFile = false
    return tinyFileBytes
  }

  /** Whether the disk is full, and neither the files nor the part of the ballast for ordinary writes can take a frame of this size. */
  lacksRoomFor(frameBytes: number): boolean {
    const { current } = this
    const { reserve } = this.options
    if (reserve?.isExhausted !== true || this.hasSpare(frameBytes)) return false
    if (current?.sealed === false && current.position + current.referencedBytes + frameBytes <= current.sizeBytes) return false
    const { ballast, freeBytes } = reserve
    return ballast.sizeBytes + freeBytes - this.#smallBytesFor(frameBytes) < ballast.targetBytes / 2
  }

  #smallBytesFor(frameBytes: number): number {
    return Math.min(this.options.fileBytes, Math.max(smallFileBytes, walHeaderSizeBytes + frameBytes))
  }

  #prepareOnce(disk: DiskService, fileBytes: number): Promise<void> {
    this.#preparing ??= this.#prepare(disk, fileBytes).finally(() => {
      this.#preparing = undefined
    })
    return this.#preparing
  }

  async #prepare(disk: DiskService, fileBytes: number): Promise<void> {
    const { directory } = this.options
    const path = WalFiles.pathOf(directory, this.#nextNumber++)
    this.#unwrittenBytes = fileBytes
    const file = await openLater(disk, path, "write")
    try {
      const zeros = Buffer.alloc(Math.min(zerosBytes, fileBytes))
      for (let at = 0; at < fileBytes; at += zeros.length) {
        await writeFully(disk, file, zeros.subarray(0, Math.min(zeros.length, fileBytes - at)), at)
        this.#unwrittenBytes = Math.max(0, fileBytes - at - zeros.length)
      }
      await writeFully(disk, file, encodeWalHeader({ sequence: 0, salt: this.salt(), previousEnd: 0 }), 0)
      await this.disk.sync(file)
      await this.disk.syncDirectory(directory)
    } catch (error) {
      this.disk.close(file)
      // A file that stays is seen as spare, or without a header, at the next start.
      await unlinkLater(this.disk, path).catch(() => undefined)
      throw error
    }
    this.spares.push({ file, sizeBytes: fileBytes })
  }

  /** Makes a spare the current file. There must be a spare, and what is current must be synced. */
  advance(frameBytes = 0): void {
    const index = this.spares.findIndex(({ sizeBytes }) => sizeBytes >= walHeaderSizeBytes + frameBytes)
    const [spare] = index < 0 ? [] : this.spares.splice(index, 1)
    if (spare === undefined) throw new Error("there is no spare log file")
    if (this.current !== undefined) {
      this.older.push(this.current)
      this.last = { sequence: this.current.sequence, end: this.current.position }
    }
    this.current = new WalFile(spare.file, spare.sizeBytes, this.last.sequence + 1, this.salt(), this.last.end)
  }

  /** Writes and syncs the header of the current file, so that a catalog may name it. */
  async writeHeader(): Promise<void> {
    const current = this.current as WalFile
    await writeFully(this.disk, current.file, current.header(), 0)
    await this.disk.sync(current.file)
    current.position = walHeaderSizeBytes
    current.durable = walHeaderSizeBytes
  }

  /** Makes spares of the files whose sequence is below `sequence`; those of another size, from a copy or an older start, go. */
  release(sequence: number): void {
    if (this.isHeld) return
    while (this.older.length > 0 && this.older[0].sequence < sequence) {
      const { file, sizeBytes } = this.older.shift() as { file: DiskFile; sizeBytes: number }
      if (!this.#retired.delete(file) && sizeBytes === this.options.fileBytes) this.spares.push({ file, sizeBytes })
      else this.#remove(file)
    }
  }

  /** No file that exists now is used again: each is removed when it is released. */
  retire(): void {
    for (const { file } of this.spares.splice(0)) this.#remove(file)
    for (const { file } of this.older) this.#retired.add(file)
    if (this.current !== undefined) this.#retired.add(this.current.file)
  }

  /** The next frame goes into another file. */
  sealCurrent(): void {
    if (this.current !== undefined) this.current.sealed = true
  }

  /** The log goes on in a new file at once, and all others are removed when they are released. */
  retireAll(): void {
    this.retire()
    this.sealCurrent()
  }

  /** The path of the newest file, if somebody has removed it. What is written to such a file is lost with the process. */
  get removedPath(): string | undefined {
    const newest = this.current ?? this.older.at(-1)
    return newest === undefined || this.disk.isThere?.(newest.file) !== false ? undefined : newest.file.path
  }

  get hasRetired(): boolean {
    return this.#retired.size > 0
  }

  #remove(file: DiskFile): void {
    const remove = async () => {
      this.disk.close(file)
      await unlinkLater(this.disk, file.path)
    }
    // A file that stays is removed at the next start.
    this.removals = Promise.all([this.removals, remove().catch(() => undefined)]).then(() => undefined)
  }

  /** The files of the log from a sequence on, oldest first, with what has been written to each. */
  written(sequence: number): ReadonlyArray<{ readonly file: DiskFile; readonly sizeBytes: number }> {
    const files = [...this.older, ...(this.current === undefined ? [] : [this.current])]
    return files
      .filter((one) => one.sequence >= sequence)
      .map((one) => ({ file: one.file, sizeBytes: one instanceof WalFile ? one.position : one.sizeBytes }))
      .filter(({ sizeBytes }) => sizeBytes > 0)
  }

  /** Takes back, durably, that anything was written at the position of the current file. */
  async undoWrite(): Promise<void> {
    const current = this.current as WalFile
    const sizeBytes = current.position === 0 ? walHeaderSizeBytes : frameHeaderSizeBytes
    await writeFully(this.disk, current.file, Buffer.alloc(sizeBytes), current.position)
    await this.disk.sync(current.file)
    current.durable = current.position
    if (current.position === 0) current.salt = this.salt()
    else current.sealed = true
  }

  async close(): Promise<void> {
    await this.#preparing?.catch(() => undefined)
    await this.removals
    const files = [...this.older, ...this.spares, ...(this.current === undefined ? [] : [this.current])]
    for (const { file } of files) this.disk.close(file)
    await this.options.witness.close()
  }
}
