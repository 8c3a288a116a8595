/**
 * The open files of segments, opened when first needed and closed when long unused, so that shards cost no descriptors.
 *
 * Invariant: a file is not closed between `hold` and its `release`; beyond those in use at most `filesMax` are open.
 * Reads take turns, because thousands at once would use up the descriptors, delay the syncs of the log, and end in one turn of the event loop.
 */
import type { DiskFile, DiskService } from "../../disk/Disk.js"

interface Handle {
  readonly file: DiskFile
  users: number
  dropped: boolean
}

export interface HeldFile {
  readonly file: DiskFile
  release(): void
}

const runningReadsMax = 32

export class FileHandles {
  /** Called before each use of a file for writing. */
  beforeWrite: (path: string) => void = () => {}
  /** In order of last use, oldest first. */
  readonly #handleByPath = new Map<string, Handle>()
  #runningReadCount = 0
  /** The waiting reads. The oldest is at the end of `#nextReads`, and the newest at the end of `#laterReads`. */
  #nextReads: Array<() => void> = []
  readonly #laterReads: Array<() => void> = []
  #isClosed = false

  constructor(
    readonly disk: DiskService,
    readonly filesMax: number
  ) {}

  /** Runs with the file open for reading and writing; it is made where it is not and `mode` is write. */
  async use<A>(path: string, mode: "read" | "write", run: (file: DiskFile) => Promise<A>): Promise<A> {
    if (mode === "read") {
      if (this.#runningReadCount < runningReadsMax) this.#runningReadCount++
      else await new Promise<void>((resolve) => this.#laterReads.push(resolve))
    }
    let held: HeldFile | undefined
    try {
      held = this.hold(path, mode)
      return await run(held.file)
    } finally {
      if (mode === "read") this.#endRead()
      held?.release()
      if (this.#isClosed) this.drop(path)
    }
  }

  /** Passes the turn to the read that has waited longest. */
  #endRead(): void {
    if (this.#nextReads.length === 0 && this.#laterReads.length > 0) this.#nextReads = this.#laterReads.splice(0).reverse()
    const next = this.#nextReads.pop()
    if (next === undefined) this.#runningReadCount--
    else next()
  }

  hold(path: string, mode: "read" | "write"): HeldFile {
    if (mode === "write") this.beforeWrite(path)
    let handle = this.#handleByPath.get(path)
    if (handle === undefined) {
      if (mode === "read") this.disk.close(this.disk.open(path, "read"))
      handle = { file: this.disk.open(path, "write"), users: 0, dropped: false }
    } else this.#handleByPath.delete(path)
    this.#handleByPath.set(path, handle)
    handle.users++
    this.#shrink()
    const release = () => {
      handle.users--
      if (handle.dropped && handle.users === 0) this.disk.close(handle.file)
    }
    return { file: handle.file, release }
  }

  #shrink(): void {
    if (this.#handleByPath.size <= this.filesMax) return
    for (const [path, handle] of this.#handleByPath) {
      if (handle.users > 0) continue
      this.#handleByPath.delete(path)
      this.disk.close(handle.file)
      if (this.#handleByPath.size <= this.filesMax) return
    }
  }

  /** Closes the file, now or when its last user is done. */
  drop(path: string): void {
    const handle = this.#handleByPath.get(path)
    if (handle === undefined) return
    this.#handleByPath.delete(path)
    handle.dropped = true
    if (handle.users === 0) this.disk.close(handle.file)
  }

  close(): void {
    this.#isClosed = true
    for (const path of [...this.#handleByPath.keys()]) this.drop(path)
  }
}
