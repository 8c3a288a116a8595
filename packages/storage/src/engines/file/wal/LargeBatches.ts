/**
 * Large batches are written once: straight to their place in a segment file, while the write-ahead log gets a reference. They stay in the
 * tail like any other, and writing behind fills in the small batches around them.
 *
 * A large batch inside a journal's entry is *staged*: it goes to its predicted place when the entry is logged, before it is committed. The shard
 * adopts it there when the entry is applied. If the entry is replaced instead, the staged bytes are a part of the journal's log only.
 *
 * Invariants
 * - A referenced file has no gap in offsets beyond what the catalog names. So a batch has one possible position in it, and whoever writes
 *   there again writes the same bytes. If the shard's segments turn out otherwise than planned, the batch is just written once more.
 * - Staged bytes are not overwritten until a saved catalog makes their entry's frame needless. They count for their shard only once it has
 *   appended the same bytes, and has arrived at the same place.
 * - A referenced file is not removed until a saved catalog makes its references needless.
 * - A referenced file stays open until it is synced, and a failed sync of it is final: no other sync may hide the error.
 */
import { batchEndOffset } from "@effectmq/schemas/record/RecordBatch"
import { DiskError, type DiskService, writeFully } from "../../../disk/Disk.js"
import { lendRecords } from "../../../batches/FrameMemory.js"
import { giveBack, keep } from "../../../batches/LentBatch.js"
import { type BatchPlace, type PlaceQuery, placeOf } from "./BatchPlace.js"
import { type BatchReference, baseOffsetOf, encodeReference, endPositionOf, headOf } from "./BatchReference.js"
import type { Catalog } from "../checkpoints/Catalog.js"
import type { FileHandles, HeldFile } from "../segments/FileHandles.js"
import type { FileShard, LogEntry } from "../FileShard.js"
import { Segment } from "../segments/Segment.js"
import type { ShardsSnapshot } from "../checkpoints/ShardsSnapshot.js"
import { isNoSpace } from "../../../disk/StorageFailure.js"
import { type FrameFields, frameKind } from "./WalFrame.js"

/** Pauses before another try to sync the directory, which needs a free descriptor. */
const retryDelaysMs = [0, 10, 100, 1000, 5000]

export interface StagedBatch {
  readonly reference: BatchReference
  /** The shard of the entry that contains the batch, and the offset at which that entry ends. */
  readonly journal: FileShard
  readonly entryEnd: number
  /** The batch, until its own shard has adopted it. It is lent, so it stays equal to the file even if the entry is given back first. */
  bytes: Uint8Array | undefined
}

interface ReferencedFile {
  /** Undefined if the shard was removed before the start, and a journal still needs its file. */
  readonly shard: FileShard | undefined
  /** Only names the file. */
  readonly segment: Segment
  /** In offset order. */
  references: Array<BatchReference>
  staged: Array<StagedBatch>
  /** Counts the writes that were planned or have ended. */
  changes: number
  pendingWrites: number
  /** This process has opened the file for a write. */
  isCreated: boolean
}

interface PlannedWrite {
  readonly file: ReferencedFile
  readonly batch: Uint8Array
  readonly position: number
}

export interface NeededFile {
  readonly segment: Segment
  readonly sizeBytes: number
  /** Batches that are staged in the file and not adopted. They may be overwritten soon. */
  readonly unadopted: ReadonlyArray<{ readonly position: number; readonly bytes: Uint8Array }>
}

const overlaps = ({ reference }: StagedBatch, start: number, end: number): boolean =>
  reference.position < end && endPositionOf(reference) > start

const referenceTo = (batch: Uint8Array, place: BatchPlace, { durability }: LogEntry): BatchReference => ({
  ...place,
  endOffset: batchEndOffset(batch),
  head: headOf(batch),
  isSynced: durability === "fsync"
})

export class LargeBatches {
  readonly #filesByShard = new Map<number, Array<ReferencedFile>>()
  readonly #unsynced = new Map<ReferencedFile, HeldFile>()
  readonly #syncByName = new Map<string, Promise<unknown>>()
  #planned: Array<PlannedWrite> = []
  /** Each takes back one reference of the group that is being encoded. */
  #undos: Array<() => void> = []
  /** The group is encoded again after its large batches have found no space. */
  #isRepeating = false
  #madeFiles = false
  #directorySyncs = 0
  #failure: DiskError | undefined

  constructor(
    readonly disk: DiskService,
    readonly handles: FileHandles,
    readonly directory: string
  ) {}

  /** Whether all referenced batches are durable. */
  get isSynced(): boolean {
    return this.#unsynced.size === 0 && !this.#madeFiles && this.#directorySyncs === 0 && this.#failure === undefined
  }

  /** Whether a file is kept only for batches that have been removed, so that the next catalog may release it. */
  get hasUnwantedFiles(): boolean {
    const isUnwanted = ({ references, shard }: ReferencedFile) =>
      shard === undefined || shard.removed || (references.at(-1)?.endOffset ?? Number.POSITIVE_INFINITY) <= shard.start
    return [...this.#filesByShard.values()].some((files) => files.some(isUnwanted))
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

  /** The journals whose entries need some of these bytes of a segment's file. */
  journalsStagedIn({ baseOffset, generation, shardNumber }: Segment, start: number, end: number): Array<FileShard> {
    const staged = (generation === 0 ? this.#find(shardNumber, baseOffset)?.staged : undefined) ?? []
    return [...new Set(staged.filter((one) => overlaps(one, start, end)).map(({ journal }) => journal))]
  }

  hasFiles({ number }: FileShard): boolean {
    return this.#filesByShard.has(number)
  }

  /** The numbers of the shards that have referenced files. */
  get shardNumbers(): Array<number> {
    return [...this.#filesByShard.keys()]
  }

  /** The referenced files, with the bytes of each that a copy of the log needs. */
  *files(): Iterable<NeededFile> {
    for (const files of this.#filesByShard.values()) {
      for (const { references, segment, staged } of files) {
        const ends = [...references, ...staged.map(({ reference }) => reference)].map(endPositionOf)
        const unadopted = staged.flatMap(({ bytes, reference: { position } }) => (bytes === undefined ? [] : { position, bytes }))
        // The copy reads them at its own pace.
        keep(unadopted.map(({ bytes }) => bytes))
        if (ends.length > 0) yield { segment, sizeBytes: ends.reduce((left, right) => Math.max(left, right)), unadopted }
      }
    }
  }

  /** Plans the write of the entry's batch, unless it is staged, and returns the frame that refers to it; undefined where it has to go into the log itself. */
  write(entry: LogEntry, query: PlaceQuery): FrameFields | undefined {
    const { payload, shard, syncsAlone } = entry
    const place = this.#place(query)
    const file = this.#adopt(shard, place, payload) ?? this.#put(shard, place, payload)
    if (file === undefined) return undefined
    const reference = referenceTo(payload, place, entry)
    file.references.push(reference)
    this.#undos.push(() => (file.references = file.references.filter((one) => one !== reference)))
    return { kind: frameKind.reference, shardNumber: shard.number, payload: encodeReference(reference), syncsAlone }
  }

  /** Plans the write of a batch that the entry contains to its place in `query.shard`. Returns undefined where it has to stay in the entry. */
  stage(entry: LogEntry, batch: Uint8Array, query: PlaceQuery): BatchReference | undefined {
    const place = this.#place(query)
    const file = this.#put(query.shard, place, batch)
    if (file === undefined) return undefined
    const reference = referenceTo(batch, place, entry)
    lendRecords(batch)
    file.staged.push({ reference, journal: entry.shard, entryEnd: entry.endOffset, bytes: batch })
    this.#undos.push(() => (file.staged = file.staged.filter((one) => one.reference !== reference)))
    return reference
  }

  /**
   * Makes the writes that the frames of a group have planned. Returns undefined if there are none. Resolves with false if the disk has no
   * space for them. The group must then be encoded again at once, and its batches go into the log, which has its room already.
   */
  writePlanned(): Promise<boolean> | undefined {
    this.#isRepeating = false
    if (this.#undos.length === 0) return undefined
    const [planned, undos] = [this.#planned.splice(0), this.#undos.splice(0)]
    if (planned.length === 0) return undefined
    return Promise.allSettled(planned.map((write) => this.#writeOne(write))).then((results) => {
      const errors = results.flatMap((result) => (result.status === "rejected" ? [result.reason] : []))
      if (errors.length === 0) return true
      for (const error of errors) if (!isNoSpace(error)) throw error
      for (const undo of undos) undo()
      this.#isRepeating = true
      return false
    })
  }

  async #writeOne({ batch, file, position }: PlannedWrite): Promise<void> {
    try {
      await this.handles.use(file.segment.logPath(this.directory), "write", async (open) => {
        // The file exists only now, so an earlier sync of the directory has not covered it.
        this.#madeFiles ||= !file.isCreated
        file.isCreated = true
        await writeFully(this.disk, open, batch, position)
      })
    } finally {
      file.pendingWrites--
      file.changes++
    }
  }

  #place(query: PlaceQuery): BatchPlace {
    const lastReferences = (this.#filesByShard.get(query.shard.number) ?? []).flatMap(({ references }) => references.at(-1) ?? [])
    return placeOf(query, lastReferences)
  }

  #adopt(shard: FileShard, { position, segmentBase }: BatchPlace, batch: Uint8Array): ReferencedFile | undefined {
    const file = this.#find(shard.number, segmentBase)
    const staged = file?.staged.findLast(({ reference }) => reference.position === position)
    if (staged?.bytes === undefined || Buffer.compare(staged.bytes, batch) !== 0) return undefined
    giveBack(staged.bytes)
    staged.bytes = undefined
    return file
  }

  #put(shard: FileShard, { position, segmentBase }: BatchPlace, batch: Uint8Array): ReferencedFile | undefined {
    if (this.#isRepeating) return undefined
    const known = this.#find(shard.number, segmentBase)
    if (known?.staged.some((staged) => overlaps(staged, position, position + batch.length))) return undefined
    const isHeld = known !== undefined && this.#unsynced.has(known)
    if (!isHeld && this.#unsynced.size >= this.handles.filesMax) return undefined
    const file = known ?? this.#add(shard.number, shard, segmentBase)
    if (!isHeld) {
      const held = this.handles.hold(file.segment.logPath(this.directory), "write")
      this.#unsynced.set(file, held)
      held.opened.catch(() => this.#unsynced.get(file) === held && this.#close(file))
    }
    file.pendingWrites++
    file.changes++
    this.#planned.push({ file, batch, position })
    return file
  }

  #add(shardNumber: number, shard: FileShard | undefined, segmentBase: number): ReferencedFile {
    const segment = new Segment(shardNumber, segmentBase, 0, 0)
    const file = { shard, segment, references: [], staged: [], changes: 0, pendingWrites: 0, isCreated: false }
    this.#filesByShard.set(shardNumber, [...(this.#filesByShard.get(shardNumber) ?? []), file])
    return file
  }

  /** Takes in a reference that the start found in the log. */
  restore(shard: FileShard, reference: BatchReference): void {
    const file = this.#find(shard.number, reference.segmentBase) ?? this.#add(shard.number, shard, reference.segmentBase)
    file.references.push(reference)
  }

  /** Takes in a staged batch that the start found in the log. */
  restoreStaged(shardNumber: number, shard: FileShard | undefined, staged: StagedBatch): void {
    const { segmentBase } = staged.reference
    const file = this.#find(shardNumber, segmentBase) ?? this.#add(shardNumber, shard, segmentBase)
    file.staged.push(staged)
  }

  /** Forgets the references to batches that the log refused, and what these shards' refused entries staged. */
  rollBack(shards: ReadonlySet<FileShard>): void {
    for (const file of [...this.#filesByShard.values()].flat()) {
      const { shard } = file
      file.staged = file.staged.filter(({ entryEnd, journal }) => !shards.has(journal) || entryEnd <= journal.committed)
      if (shard === undefined || !shards.has(shard)) continue
      file.references = file.references.filter((reference) => baseOffsetOf(reference) < shard.committed)
    }
  }

  /** Makes the batches that these shards refer to, or have staged, durable. Ends only when no sync runs any more. */
  async sync(shards: ReadonlyArray<FileShard> | "all"): Promise<void> {
    const isWanted = ({ shard, staged }: ReferencedFile) =>
      shards === "all" || shards.some((one) => one === shard || staged.some(({ journal }) => journal === one))
    const syncs = [...this.#unsynced.keys()].filter(isWanted).map(({ segment }) => this.syncFile(segment))
    if (this.#madeFiles) {
      this.#directorySyncs++
      syncs.push(this.#syncDirectory().finally(() => this.#directorySyncs--))
    }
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
    const changes = file?.changes
    await this.handles.use(segment.logPath(this.directory), "write", (open) =>
      this.disk.sync(open).catch((cause: Error) => {
        const now = find()
        if (now === undefined || !this.#unsynced.has(now)) throw cause
        this.#failure = new DiskError("EIO", cause.message, cause)
        throw this.#failure
      })
    )
    if (file !== undefined && file.changes === changes && file.pendingWrites === 0) this.#close(file)
  }

  #close(file: ReferencedFile): void {
    this.#unsynced.get(file)?.release()
    this.#unsynced.delete(file)
  }

  /** Forgets the references that a saved catalog has made needless. Returns the files that did not become segments. */
  release(saved: Catalog<ShardsSnapshot>): Array<Segment> {
    const unused: Array<Segment> = []
    const storedOf = (number: number) =>
      saved.shards.storedOffsetOf(number) ?? (number < saved.nextShardNumber ? Number.POSITIVE_INFINITY : 0)
    for (const [number, files] of this.#filesByShard) {
      const stored = storedOf(number)
      const kept = files.filter((file) => {
        const { segment, shard } = file
        file.references = file.references.filter(({ endOffset }) => endOffset > stored)
        file.staged = file.staged.filter(({ entryEnd, journal }) => entryEnd > storedOf(journal.number))
        if (file.references.length > 0 || file.staged.length > 0 || file.pendingWrites > 0) return true
        if (shard?.flushed?.name === segment.name) return true
        this.#close(file)
        if (!shard?.segments.some(({ name }) => name === segment.name)) unused.push(segment)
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
