/**
 * Decides when the catalog of a running log is saved, saves it, and then removes the files that it no longer names.
 *
 * Invariants
 * - One catalog is saved at a time, and none before the log has been replayed.
 * - The files of a discarded segment are removed only after a catalog without that segment is durable.
 */
import type { DiskService } from "../../../disk/Disk.js"
import type { Reserve } from "../../../disk/DiskReserve.js"
import { isNoSpace } from "../../../disk/StorageFailure.js"
import type { StorageError } from "../../../StorageError.js"
import type { DiscardedSegments } from "../segments/DiscardedSegments.js"
import type { Segment } from "../segments/Segment.js"
import type { LargeBatches } from "../wal/LargeBatches.js"
import { saveCatalog } from "./Catalog.js"
import { type CatalogSource, withCatalog } from "./withCatalog.js"

/** A catalog of more shards takes so long to write that discarded segments wait for a tick, and for one more with each multiple of this. */
const shardsPerSaveTick = 10_000

export interface CataloguedLog extends CatalogSource {
  readonly disk: DiskService
  readonly options: { readonly directory: string }
  readonly reserve: Reserve | undefined
  readonly large: LargeBatches
  readonly wal: { readonly error: StorageError | undefined; suspend(cause: unknown): void }
  discard(segments: ReadonlyArray<Segment>): void
}

export interface CatalogSaverParts {
  readonly discarded: DiscardedSegments
  /** The writers whose new files must be durable before a catalog names them. */
  readonly writers: ReadonlyArray<{ syncDirectory(): Promise<void> }>
  /** Returns false once the log is fenced or closed. */
  goOn(): boolean
  /** Runs a save in the background, and reports its failure to the log. */
  durably(run: () => Promise<void>): Promise<boolean>
}

export class CatalogSaver {
  /** Whether the log has been replayed. */
  hasBegun = false
  isWanted = false
  /** The offsets behind a cut are not given again until the catalog on disk has it. */
  areCutsSaved = true
  /** Resolves when the saves that were asked for so far have ended. */
  idle: Promise<unknown> = Promise.resolve()

  constructor(
    readonly log: CataloguedLog,
    readonly parts: CatalogSaverParts
  ) {}

  /** If the disk is short of space, nothing waits. */
  get ticksPerSave(): number {
    const { log } = this
    const ticks = Math.floor(log.shardsByNumber.size / shardsPerSaveTick)
    return ticks === 0 || log.wal.error !== undefined || log.reserve?.isLow() === true ? 0 : ticks
  }

  isDueAt(tick: number): boolean {
    return this.isWanted && tick % Math.max(1, this.ticksPerSave) === 0
  }

  /** Called when the log has been replayed. New cuts are saved at once. */
  async begin({ hasNewCuts }: { readonly hasNewCuts: boolean }): Promise<void> {
    this.hasBegun = true
    if (hasNewCuts) {
      this.areCutsSaved = false
      await this.save().catch((error) => (isNoSpace(error) ? this.log.wal.suspend(error) : Promise.reject(error)))
    } else if (this.isWanted) this.#saveSoon()
  }

  /** Asks for a save. A long catalog waits for a tick of the log. */
  want(): void {
    if (this.isWanted) return
    if (this.ticksPerSave === 0) this.#saveSoon()
    else this.isWanted = true
  }

  #saveSoon(): void {
    this.isWanted = true
    setImmediate(() => {
      if (this.isWanted && this.hasBegun && this.parts.goOn()) void this.parts.durably(() => this.save())
    })
  }

  /** Swaps in a catalog of the current state, then removes the files that it does not name. The last one may use the ballast. */
  save(isLast = false): Promise<void> {
    const { log } = this
    const { discarded, goOn, writers } = this.parts
    const result = this.idle.then(async () => {
      if (!goOn()) return
      this.isWanted = false
      const garbage = discarded.take()
      await withCatalog(log, async (catalog) => {
        const isFreeing = garbage.length > 0 || !this.areCutsSaved || log.large.hasUnwantedFiles
        try {
          const disk = ((isFreeing || isLast) && log.reserve?.ballast.drawingDisk()) || log.disk
          await saveCatalog(disk, log.options.directory, catalog, async () => {
            for (const writer of writers) await writer.syncDirectory()
          })
        } catch (error) {
          discarded.putBack(garbage)
          this.isWanted = true
          throw error
        }
        this.areCutsSaved = true
        log.discard(log.large.release(catalog))
      })
      await discarded.removeAll(garbage)
      if (garbage.length > 0) void log.reserve?.refresh()
    })
    this.idle = result.catch(() => undefined)
    return result
  }
}
