/**
 * The open files of segments, opened when first needed and closed when long unused, so that shards cost no descriptors.
 *
 * Invariant: a file is not closed between `hold` and its `release`; beyond those in use at most `filesMax` are open.
 * Files are opened and removed off the main thread. These calls for one path run in the order in which they were requested.
 * Reads take turns, because thousands at once would use up the descriptors, delay the syncs of the log, and end in one turn of the event loop.
 */
import type { DiskFile, DiskService } from "../../../disk/Disk.js"
import { openLater, unlinkLater } from "../../../disk/backgroundCalls.js"

interface Handle {
  readonly opened: Promise<DiskFile>
  readonly mode: "read" | "write"
  /** Absent until the file is open. */
  file?: DiskFile
  users: number
  dropped: boolean
}

export interface HeldFile {
  readonly opened: Promise<DiskFile>
  release(): void
}

const runningReadsMax = 32

export class FileHandles {
  /** Called before each use of a file for writing. */
  beforeWrite: (path: string) => void = () => {}
  /** In order of last use, oldest first. */
  readonly #handleByPath = new Map<string, Handle>()
  /** The latest open or removal of each path that has not ended. These promises never reject. */
  readonly #turnByPath = new Map<string, Promise<unknown>>()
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
      return await run(await held.opened)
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
    const known = this.#handleByPath.get(path)
    // An open for reading fails if the file is missing, and must not take a writer with it.
    if (known?.file === undefined && known?.mode === "read" && mode === "write") this.drop(path)
    const handle = this.#handleByPath.get(path) ?? this.#open(path, mode)
    this.#handleByPath.delete(path)
    this.#handleByPath.set(path, handle)
    handle.users++
    this.#shrink()
    const release = () => {
      handle.users--
      this.#closeIfUnused(handle)
    }
    return { opened: handle.opened, release }
  }

  #open(path: string, mode: "read" | "write"): Handle {
    const opened = this.#inTurn(path, async () => {
      try {
        if (mode === "read") this.disk.close(await openLater(this.disk, path, "read"))
        const file = await openLater(this.disk, path, "write")
        handle.file = file
        this.#closeIfUnused(handle)
        return file
      } catch (error) {
        if (this.#handleByPath.get(path) === handle) this.#handleByPath.delete(path)
        throw error
      }
    })
    const handle: Handle = { opened, mode, users: 0, dropped: false }
    return handle
  }

  #inTurn<A>(path: string, call: () => Promise<A>): Promise<A> {
    const result = this.#turnByPath.get(path)?.then(call) ?? call()
    const ended = () => this.#turnByPath.get(path) === turn && this.#turnByPath.delete(path)
    const turn: Promise<unknown> = result.then(ended, ended)
    this.#turnByPath.set(path, turn)
    return result
  }

  #closeIfUnused({ dropped, file, users }: Handle): void {
    if (dropped && users === 0 && file !== undefined) this.disk.close(file)
  }

  #shrink(): void {
    if (this.#handleByPath.size <= this.filesMax) return
    for (const [path, handle] of this.#handleByPath) {
      if (handle.users > 0) continue
      this.drop(path)
      if (this.#handleByPath.size <= this.filesMax) return
    }
  }

  /** Closes the file, now or when its last user is done. */
  drop(path: string): void {
    const handle = this.#handleByPath.get(path)
    if (handle === undefined) return
    this.#handleByPath.delete(path)
    handle.dropped = true
    this.#closeIfUnused(handle)
  }

  /** A later use of the path gets a new file. */
  remove(path: string): Promise<void> {
    this.drop(path)
    return this.#inTurn(path, () => unlinkLater(this.disk, path))
  }

  /** Resolves when no file is being opened or removed. */
  async close(): Promise<void> {
    this.#isClosed = true
    for (const path of [...this.#handleByPath.keys()]) this.drop(path)
    await Promise.all(this.#turnByPath.values())
  }
}
