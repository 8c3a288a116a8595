/**
 * The segments that their shards no longer have. Their files are removed once a saved catalog has forgotten them, and no copy of the log needs them.
 */
import { Steps } from "@effectmq/runtime/scheduler/Steps"
import type { FileHandles } from "./FileHandles.js"
import type { FileShard } from "../FileShard.js"
import type { LargeBatches } from "../wal/LargeBatches.js"
import type { Segment } from "./Segment.js"

/** Some disks remove files on the main thread. That takes about 0.2 ms for each MiB of a file that is in the system's cache. */
const turnBytesMax = 32 * 1024 * 1024
/** The two files of an empty segment take as long as this many bytes. */
const fileCostBytes = 512 * 1024

class RemovalPacing {
  readonly #steps = new Steps("storage.discarded-segments")
  #turnBytes = 0

  isDueAfter({ sizeBytes }: Segment): boolean {
    this.#turnBytes += fileCostBytes + sizeBytes
    return this.#turnBytes >= turnBytesMax
  }

  pause(): Promise<void> {
    this.#turnBytes = 0
    return this.#steps.pause()
  }
}

export interface DiscardingLog {
  readonly handles: FileHandles
  readonly large: LargeBatches
  readonly segmentsDirectory: string
  readonly shardsByNumber: ReadonlyMap<number, FileShard>
}

export class DiscardedSegments {
  /** Segments whose files stay for a copy, by name. If a later segment of that name is discarded, the files wait for the next catalog. */
  #held: Map<string, Segment> | undefined
  #waiting: Array<Segment> = []

  constructor(readonly log: DiscardingLog) {}

  get isHeld(): boolean {
    return this.#held !== undefined
  }

  add(segment: Segment): void {
    this.#held?.delete(segment.name)
    this.#waiting.push(segment)
  }

  /** Hands the waiting segments to the catalog that is being saved. */
  take(): ReadonlyArray<Segment> {
    return this.#waiting.splice(0)
  }

  /** The catalog could not be saved. */
  putBack(segments: ReadonlyArray<Segment>): void {
    this.#waiting = segments.concat(this.#waiting)
  }

  /**
   * No files are removed until the returned function is called. It removes them in steps, for as long as `mayRemove` returns true. The hold
   * lasts until it resolves, so that `add` can still withdraw a name.
   */
  hold(): (mayRemove: () => boolean) => Promise<void> {
    const held = new Map<string, Segment>()
    this.#held = held
    return async (mayRemove) => {
      const pacing = new RemovalPacing()
      for (const [name, segment] of held) {
        if (!mayRemove()) break
        held.delete(name)
        await this.#unlink(segment)
        if (pacing.isDueAfter(segment)) await pacing.pause()
      }
      if (this.#held === held) this.#held = undefined
      held.clear()
    }
  }

  /** No other catalog may be saved meanwhile. */
  async removeAll(segments: ReadonlyArray<Segment>): Promise<void> {
    const pacing = new RemovalPacing()
    for (const [at, segment] of segments.entries()) {
      await this.removeFiles(segment)
      if (pacing.isDueAfter(segment) && at + 1 < segments.length) await pacing.pause()
    }
  }

  /** Never rejects. */
  async removeFiles(segment: Segment): Promise<void> {
    if (this.#held === undefined) await this.#unlink(segment)
    else this.#held.set(segment.name, segment)
  }

  async #unlink(segment: Segment): Promise<void> {
    const { handles, large, segmentsDirectory, shardsByNumber } = this.log
    // It is discarded again when the log needs it no more.
    if (large.referencesInto(segment) !== undefined) return
    // A file whose large batches were never committed may have become a segment since it was discarded.
    const shard = shardsByNumber.get(segment.shardNumber)
    if ([shard?.flushed, ...(shard?.segments ?? [])].some((one) => one !== segment && one?.name === segment.name)) return
    const paths = [segment.logPath(segmentsDirectory), segment.indexPath(segmentsDirectory)]
    // A file that stays is removed at the next start, because no catalog names it.
    await Promise.allSettled(paths.map((path) => handles.remove(path)))
  }
}
