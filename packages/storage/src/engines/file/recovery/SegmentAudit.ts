/**
 * Compares the folder of segments with the catalog that a start has read. Each segment must have its synced size, and the files that a crash
 * has left behind are removed. With many segments, this runs while the log is already in use.
 *
 * Invariants
 * - Nothing is appended to a segment before its size was checked, or if it is too short. The operator can therefore put a lost file back.
 * - A file is removed only if neither that catalog nor the replayed log names it, and it has not been written since.
 * - A leftover file is removed before its name is used again, because it may hold records that compaction or a rotation of keys must erase.
 */
import { basename, join } from "node:path"
import { holdsBrokerState } from "@effectmq/schemas/ReservedTopics"
import { Steps } from "@effectmq/runtime/scheduler/Steps"
import { DiskError, type DiskService } from "../../../disk/Disk.js"
import type { FileHandles } from "../segments/FileHandles.js"
import type { FileShard } from "../FileShard.js"
import type { Segment } from "../segments/Segment.js"
import type { SegmentTables } from "../segments/SegmentTables.js"
import { corrupt, isNoSpace } from "../../../disk/StorageFailure.js"

export interface AuditedLog {
  readonly disk: DiskService
  readonly options: { readonly toleratesDamagedSegments: boolean }
  readonly handles: FileHandles
  readonly tables: SegmentTables
  readonly segmentsDirectory: string
  readonly shardsByNumber: ReadonlyMap<number, FileShard>
  readonly wal: { readonly error: { readonly reason: string } | undefined }
}

const isMissing = (error: unknown): boolean => error instanceof DiskError && error.code === "ENOENT"

/** A shard with more segments gets a set of their names. */
const searchedSegmentsMax = 8

export class SegmentAudit {
  /** The number of segments in the catalog. */
  segmentCount = 0
  /** The segments of the catalog, by the number of their shard, until the audit has finished. */
  readonly #segmentsByShard = new Map<number, ReadonlyArray<Segment>>()
  readonly #namesByShard = new Map<number, ReadonlySet<string>>()
  /** A start always checks these. A journal or a table that finds its shard damaged starts anew, which could remove the only copy. */
  #stateSegments: Array<ReadonlyArray<Segment>> = []
  /** The names of other files that must stay. It is undefined unless leftovers wait for their removal. */
  #keptNames: Set<string> | undefined
  #areAllChecked = false
  #firstDamage: Error | undefined
  #finishing: Promise<void> | undefined

  constructor(readonly log: AuditedLog) {}

  /** A fenced log removes no files, and the directory of a closed one may belong to another process. */
  get isPending(): boolean {
    const { error } = this.log.wal
    return this.#keptNames !== undefined && (error === undefined || error.reason === "full")
  }

  /** Takes the segments that the catalog lists for a shard. The list must not change. */
  expect({ id, number }: FileShard, segments: ReadonlyArray<Segment>): void {
    if (segments.length === 0) return
    for (const segment of segments) segment.isUnchecked = true
    this.segmentCount += segments.length
    this.#segmentsByShard.set(number, segments)
    if (holdsBrokerState(id.topic)) this.#stateSegments.push(segments)
  }

  /** The log has been replayed, and needs these files besides the segments of the catalog. */
  begin(needed: ReadonlyArray<Segment>): void {
    this.#keptNames = new Set(needed.map(({ name }) => `${name}.log`))
    this.log.handles.beforeWrite = (path) => this.beforeWrite(path)
  }

  /** Must be called before a file in the folder is written other than through `FileHandles`. */
  beforeWrite(path: string): void {
    if (this.#keptNames === undefined) return
    const name = basename(path)
    if (!this.#isLeftover(name)) return
    this.#remove(path)
    this.#keptNames.add(name)
  }

  /** Must be called before the place of the shard's next batches is chosen. */
  beforeAppend(shard: FileShard): void {
    const last = shard.segments.at(-1)
    if (last?.isUnchecked !== true || last.sealed) return
    try {
      this.#check(last)
    } catch {
      // The process is short of descriptors. A new segment is safe without the check.
      this.#seal(last)
    }
  }

  /** Checks the segments that are still unchecked. Unless the log tolerates damage, it rejects with the first that any check has found. */
  async requireSizes(which: "all" | "state"): Promise<void> {
    await this.#checkSizes(which)
    if (this.#firstDamage !== undefined && !this.log.options.toleratesDamagedSegments) throw this.#firstDamage
  }

  async #checkSizes(which: "all" | "state"): Promise<void> {
    if (this.#areAllChecked) return
    const steps = new Steps("storage.segment-audit")
    for (const segments of which === "all" ? this.#segmentsByShard.values() : this.#stateSegments) {
      for (const segment of segments) {
        if (steps.isDue()) await steps.pause()
        if (this.log.wal.error?.reason === "closed") return
        if (segment.isUnchecked && !segment.dropped) this.#check(segment)
      }
    }
    if (which === "all") this.#areAllChecked = true
  }

  /** Does all that remains. If it rejects while `isPending`, it can be called again. */
  finish(): Promise<void> {
    return (this.#finishing ??= this.#finish().finally(() => {
      this.#finishing = undefined
    }))
  }

  async #finish(): Promise<void> {
    await this.#checkSizes("all")
    if (!this.isPending) return
    const { disk, segmentsDirectory } = this.log
    const names = await (disk.listLater?.(segmentsDirectory) ?? disk.list(segmentsDirectory))
    const steps = new Steps("storage.segment-audit")
    let failure: unknown
    for (const name of names) {
      if (steps.isDue()) await steps.pause()
      if (!this.isPending) return
      try {
        if (this.#isLeftover(name)) this.#remove(join(segmentsDirectory, name))
      } catch (error) {
        failure ??= error
      }
    }
    this.#keptNames = undefined
    this.#stateSegments = []
    this.#segmentsByShard.clear()
    this.#namesByShard.clear()
    if (failure !== undefined) throw failure
  }

  #check(segment: Segment): void {
    const damage = this.#damageOf(segment)
    segment.isUnchecked = false
    if (damage === undefined) return
    this.#firstDamage ??= damage
    this.#seal(segment)
    this.log.tables.noteDamage(segment, damage)
  }

  #damageOf(segment: Segment): Error | undefined {
    const path = segment.logPath(this.log.segmentsDirectory)
    try {
      const sizeBytes = this.#sizeOf(path)
      if (sizeBytes >= segment.sizeBytes) return undefined
      return corrupt(`${path} is truncated to ${sizeBytes} of its ${segment.sizeBytes} bytes`)
    } catch (error) {
      if (!(error instanceof DiskError) || isNoSpace(error)) throw error
      return isMissing(error) ? corrupt(`${path} is missing; it had ${segment.sizeBytes} bytes`) : error
    }
  }

  #sizeOf(path: string): number {
    const { disk } = this.log
    const file = disk.open(path, "read")
    try {
      return disk.sizeBytes(file)
    } finally {
      disk.close(file)
    }
  }

  /** No flush can be writing the segment, because a flush checks it first. Its index is not synced, and is rebuilt if it gets lost. */
  #seal(segment: Segment): void {
    this.log.shardsByNumber.get(segment.shardNumber)?.beforeChange()
    segment.sealed = true
  }

  #isLeftover(fileName: string): boolean {
    return this.#keptNames?.has(fileName) === false && !this.#isInCatalog(fileName.replace(/\.(log|index)$/, ""))
  }

  #isInCatalog(name: string): boolean {
    const shardNumber = Number.parseInt(name, 10)
    const segments = this.#segmentsByShard.get(shardNumber) ?? []
    if (segments.length <= searchedSegmentsMax) return segments.some((segment) => segment.name === name)
    const names = this.#namesByShard.get(shardNumber) ?? new Set(segments.map((segment) => segment.name))
    this.#namesByShard.set(shardNumber, names)
    return names.has(name)
  }

  #remove(path: string): void {
    this.log.handles.drop(path)
    try {
      this.log.disk.unlink(path)
    } catch (error) {
      if (!isMissing(error)) throw error
    }
  }
}
