/**
 * Large batches are written once: straight to their place in a segment file, while the write-ahead log gets a reference. They stay in the
 * tail like any other, and writing behind fills in the small batches around them.
 *
 * Invariants
 * - A referenced file has no gap in offsets beyond what the catalog names. So a batch has one possible position in it, and whoever writes
 *   there again writes the same bytes. If the shard's segments turn out otherwise than planned, the batch is just written once more.
 * - A referenced file is not removed until a saved catalog makes its references needless.
 * - A referenced file stays open until it is synced, and a failed sync of it is final: no other sync may hide the error.
 */
import { batchBaseOffset } from "@effectmq/schemas/record/RecordBatch"
import { DiskError, type DiskService, writevFully } from "../../Disk.js"
import { type BatchReference, baseOffsetOf, encodeReference, endPositionOf, headOf } from "./BatchReference.js"
import type { Catalog } from "./Catalog.js"
import type { FileHandles, HeldFile } from "./FileHandles.js"
import type { FileShard, LogEntry } from "./FileShard.js"
import { Segment } from "./Segment.js"
import { isNoSpace } from "./StorageFailure.js"
import { type FrameFields, frameKind } from "./WalFrame.js"

/** Pauses before another try to sync the directory, which needs a free descriptor. */
const retryDelaysMs = [0, 10, 100, 1000, 5000]

interface ReferencedFile {
  readonly shard: FileShard
  /** Only names the file. */
  readonly segment: Segment
  /** In offset order. */
  references: Array<BatchReference>
  writes: number
}

export class LargeBatches {
  readonly #filesByShard = new Map<number, Array<ReferencedFile>>()
  readonly #unsynced = new Map<ReferencedFile, HeldFile>()
  readonly #syncByName = new Map<string, Promise<unknown>>()
  #madeFiles = false
  #failure: DiskError | undefined

  constructor(
    readonly disk: DiskService,
    readonly handles: FileHandles,
    readonly directory: string
  ) {}

  /** Whether all referenced batches are durable. */
  get isSynced(): boolean {
    return this.#unsynced.size === 0 && !this.#madeFiles && this.#failure === undefined
  }

  #find(shardNumber: number, baseOffset: number): ReferencedFile | undefined {
    return this.#filesByShard.get(shardNumber)?.findLast(({ segment }) => segment.baseOffset === baseOffset)
  }

  /** The references into a segment's file that the saved catalog still needs; undefined: the file is not referenced. */
  referencesInto({ baseOffset, generation, shardNumber }: Segment): ReadonlyArray<BatchReference> | undefined {
    return generation === 0 ? this.#find(shardNumber, baseOffset)?.references : undefined
  }

  /** Whether large batches of the tail are waiting in this segment's file. */
  isAhead(segment: Segment): boolean {
    return (this.referencesInto(segment)?.at(-1)?.endOffset ?? 0) > segment.endOffset
  }

  /** The first offset from `offset` on at which a referenced file begins. */
  nextFileAt(shard: FileShard, offset: number): number {
    const bases = (this.#filesByShard.get(shard.number) ?? []).map(({ segment }) => segment.baseOffset)
    return Math.min(...bases.filter((base) => base >= offset))
  }

  /** The referenced files, with the bytes of each that a copy of the log needs. */
  *files(): Iterable<{ readonly segment: Segment; readonly sizeBytes: number }> {
    for (const files of this.#filesByShard.values()) {
      for (const { references, segment } of files) {
        const last = references.at(-1)
        if (last !== undefined) yield { segment, sizeBytes: endPositionOf(last) }
      }
    }
  }

  /** Writes the entry's batch and returns the frame that refers to it; undefined where the batch has to go into the log itself. */
  write(entry: LogEntry, segmentBytes: number): FrameFields | undefined {
    const { endOffset, payload, shard, syncsAlone } = entry
    const { position, segmentBase } = this.#place(shard, entry.baseOffset, segmentBytes)
    const known = this.#find(shard.number, segmentBase)
    let held = known && this.#unsynced.get(known)
    if (held === undefined && this.#unsynced.size >= this.handles.filesMax) return undefined
    const file = known ?? this.#add(shard, segmentBase)
    try {
      if (held === undefined) {
        held = this.handles.hold(file.segment.logPath(this.directory), "write")
        this.#unsynced.set(file, held)
      }
      if (file.writes++ === 0) this.#madeFiles = true
      writevFully(this.disk, held.file, [payload], position)
    } catch (error) {
      // The log has its room already.
      if (isNoSpace(error)) return undefined
      throw error
    }
    const reference = { segmentBase, position, endOffset, head: headOf(payload), isSynced: entry.durability === "fsync" }
    file.references.push(reference)
    return { kind: frameKind.reference, shardNumber: shard.number, payload: encodeReference(reference), syncsAlone }
  }

  /** Where writing behind will want the batch of the tail that begins at `baseOffset`. */
  #place(shard: FileShard, baseOffset: number, segmentBytes: number): { segmentBase: number; position: number } {
    const { tail } = shard
    const first = tail.firstOffset(baseOffset)
    const last = shard.segments.at(-1)
    const growing = last?.sealed === false && !last.hasGap && last.endOffset === first ? last : undefined
    let from = { segmentBase: first, position: 0, offset: first }
    if (growing !== undefined && growing.sizeBytes < segmentBytes) {
      from = { segmentBase: growing.baseOffset, position: growing.sizeBytes, offset: first }
    }
    for (const { references, segment } of this.#filesByShard.get(shard.number) ?? []) {
      const before = references.at(-1)
      const isReached = segment.baseOffset >= first || segment.baseOffset === growing?.baseOffset
      if (before === undefined || !isReached || before.endOffset <= from.offset) continue
      from = { segmentBase: before.segmentBase, position: endPositionOf(before), offset: before.endOffset }
    }
    let { position } = from
    for (let index = tail.indexOf(from.offset); batchBaseOffset(tail.at(index)) < baseOffset; index++) {
      position += tail.at(index).length
    }
    return position < segmentBytes ? { segmentBase: from.segmentBase, position } : { segmentBase: baseOffset, position: 0 }
  }

  #add(shard: FileShard, segmentBase: number): ReferencedFile {
    const file = { shard, segment: new Segment(shard.number, segmentBase, 0, 0), references: [], writes: 0 }
    this.#filesByShard.set(shard.number, [...(this.#filesByShard.get(shard.number) ?? []), file])
    return file
  }

  /** Takes in a reference that the start found in the log. */
  restore(shard: FileShard, reference: BatchReference): void {
    const file = this.#find(shard.number, reference.segmentBase) ?? this.#add(shard, reference.segmentBase)
    file.references.push(reference)
  }

  /** Forgets the references to batches that the log refused. */
  rollBack(shard: FileShard): void {
    for (const file of this.#filesByShard.get(shard.number) ?? []) {
      file.references = file.references.filter((reference) => baseOffsetOf(reference) < shard.committed)
    }
  }

  /** Makes the referenced batches of these shards durable. Ends only when no sync runs any more. */
  async sync(shards: ReadonlyArray<FileShard> | "all"): Promise<void> {
    const isWanted = (shard: FileShard) => shards === "all" || shards.includes(shard)
    const syncs = [...this.#unsynced.keys()].filter(({ shard }) => isWanted(shard)).map(({ segment }) => this.syncFile(segment))
    if (this.#madeFiles) syncs.push(this.#syncDirectory())
    for (const result of await Promise.allSettled(syncs)) if (result.status === "rejected") throw result.reason
    if (this.#failure !== undefined) throw this.#failure
  }

  async #syncDirectory(): Promise<void> {
    this.#madeFiles = false
    for (const delayMs of retryDelaysMs) {
      try {
        return await this.disk.syncDirectory(this.directory)
      } catch (error) {
        if (!isNoSpace(error)) throw error
        await new Promise((resolve) => setTimeout(resolve, delayMs))
      }
    }
    await this.disk.syncDirectory(this.directory)
  }

  /** Syncs any segment's file, after the syncs of it that run: the system reports a failure to only one of them. */
  syncFile(segment: Segment): Promise<void> {
    const { name } = segment
    const result = (this.#syncByName.get(name) ?? Promise.resolve()).then(() => this.#syncFile(segment))
    const ended = () => this.#syncByName.get(name) === turn && this.#syncByName.delete(name)
    const turn: Promise<unknown> = result.then(ended, ended)
    this.#syncByName.set(name, turn)
    return result
  }

  async #syncFile(segment: Segment): Promise<void> {
    if (this.#failure !== undefined) throw this.#failure
    const find = () => (segment.generation === 0 ? this.#find(segment.shardNumber, segment.baseOffset) : undefined)
    const file = find()
    const writes = file?.writes
    await this.handles.use(segment.logPath(this.directory), "write", (open) =>
      this.disk.sync(open).catch((cause: Error) => {
        const now = find()
        if (now === undefined || !this.#unsynced.has(now)) throw cause
        this.#failure = new DiskError("EIO", cause.message, cause)
        throw this.#failure
      })
    )
    if (file !== undefined && file.writes === writes) this.#close(file)
  }

  #close(file: ReferencedFile): void {
    this.#unsynced.get(file)?.release()
    this.#unsynced.delete(file)
  }

  /** Forgets the references that a saved catalog has made needless. Returns the files that did not become segments. */
  release(saved: Catalog): Array<Segment> {
    const unused: Array<Segment> = []
    if (this.#filesByShard.size === 0) return unused
    const storedByShard = new Map(saved.shards.map(({ number, storedOffset }) => [number, storedOffset]))
    for (const [number, files] of this.#filesByShard) {
      const stored = storedByShard.get(number) ?? (number < saved.nextShardNumber ? Number.POSITIVE_INFINITY : 0)
      const kept = files.filter((file) => {
        const { segment, shard } = file
        file.references = file.references.filter(({ endOffset }) => endOffset > stored)
        if (file.references.length > 0 || segment.baseOffset >= stored || shard.flushed?.name === segment.name) return true
        this.#close(file)
        if (!shard.segments.some(({ name }) => name === segment.name)) unused.push(segment)
        return false
      })
      if (kept.length > 0) this.#filesByShard.set(number, kept)
      else this.#filesByShard.delete(number)
    }
    return unused
  }

  close(): void {
    for (const file of this.#unsynced.keys()) this.#close(file)
  }
}
