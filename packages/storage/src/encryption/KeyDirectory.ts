/**
 * The keys of a node on its disk, as checked JSON: `<id>.key` for each, and `rewritten` with the generation that each store has reached.
 */
import { dirname, join } from "node:path"
import * as Effect from "effect/Effect"
import { DiskError, type DiskService, readWhole, writeFully } from "../disk/Disk.js"
import { replaceFile } from "../disk/replaceFile.js"
import type { KeyStore, StoredKey } from "../ports/KeyStore.js"
import type { StorageError } from "../StorageError.js"
import { toStorageError } from "../disk/StorageFailure.js"
import { decodeWhole, encodeChecked } from "../disk/CheckedJson.js"

type Generations = Readonly<Record<string, number>>

export const keyFileOf = ({ id, wrapped }: StoredKey) => ({ name: `${id}.key`, bytes: encodeChecked("key", { id, wrapped }) })

export class KeyDirectory implements KeyStore {
  constructor(
    private readonly disk: DiskService,
    private readonly directory: string
  ) {}

  /** Oldest first. */
  readonly list = this.attempt("reading", async () => {
    const names = this.names().filter((name) => name.endsWith(".key"))
    return Promise.all(names.sort().map((name) => this.read<StoredKey>("key", name)))
  })

  readonly rewritten = this.attempt(
    "reading",
    async (): Promise<Generations> => (this.names().includes("rewritten") ? this.read<Generations>("rewritten", "rewritten") : {})
  )

  put(key: StoredKey): Effect.Effect<void, StorageError> {
    const { bytes, name } = keyFileOf(key)
    return this.write(name, bytes)
  }

  remove(key: StoredKey): Effect.Effect<void, StorageError> {
    return this.attempt("removing", async () => {
      this.disk.unlink(join(this.directory, keyFileOf(key).name))
      await this.disk.syncDirectory(this.directory)
    })
  }

  putRewritten(generations: Generations): Effect.Effect<void, StorageError> {
    return this.write("rewritten", encodeChecked("rewritten", generations))
  }

  private names(): ReadonlyArray<string> {
    try {
      return this.disk.list(this.directory)
    } catch (error) {
      if (error instanceof DiskError && error.code === "ENOENT") return []
      throw error
    }
  }

  private async read<A>(kind: string, name: string): Promise<A> {
    const path = join(this.directory, name)
    return decodeWhole<A>(kind, path, (await readWhole(this.disk, path)) ?? Buffer.alloc(0))
  }

  private write(name: string, bytes: Buffer): Effect.Effect<void, StorageError> {
    const { directory, disk } = this
    const written = this.attempt("writing", async () => {
      disk.makeDirectory(directory)
      const draft = join(directory, "draft")
      if (this.names().includes("draft")) disk.unlink(draft)
      const file = disk.open(draft, "write")
      try {
        await writeFully(disk, file, bytes, 0)
        await disk.sync(file)
      } finally {
        disk.close(file)
      }
      await replaceFile(disk, draft, join(directory, name))
      await disk.syncDirectory(dirname(directory))
    })
    return Effect.uninterruptible(written)
  }

  private attempt<A>(action: string, run: () => Promise<A>): Effect.Effect<A, StorageError> {
    return Effect.tryPromise({ try: run, catch: (cause) => toStorageError(`${action} the keys in ${this.directory}`, cause) })
  }
}
