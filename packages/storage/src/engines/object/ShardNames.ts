/**
 * Which shards this node has in the object store, on its own disk too: so that it can start while the store is away.
 *
 * A line for each change: `+` or `-` and the shard's name. The file is written anew from each listing of the store. A line that a crash has torn is
 * of a shard that nobody was told of.
 */
import { join } from "node:path"
import { type ShardId, shardIdFromString, shardIdToString } from "@effectmq/schemas/ShardId"
import { DiskError, type DiskService, readWhole, writeFully } from "../../disk/Disk.js"
import { makeDirectoryLater, openLater, renameLater, unlinkLater } from "../../disk/backgroundCalls.js"

export class ShardNames {
  private readonly path: string
  /** undefined: the file was not read yet, or there is none. */
  private names: Set<string> | undefined
  private turn: Promise<unknown> = Promise.resolve()

  constructor(
    private readonly disk: DiskService,
    private readonly directory: string
  ) {
    this.path = join(directory, "shards")
  }

  /** One thing at a time. What the disk refuses makes the file worthless: it goes, and the store alone knows. */
  private inTurn(run: () => Promise<void>): Promise<void> {
    const result = this.turn.then(run).catch((error: unknown) => {
      if (!(error instanceof DiskError)) throw error
      this.names = undefined
      return this.remove(this.path)
    })
    this.turn = result.catch(() => {})
    return result
  }

  private async remove(path: string): Promise<void> {
    try {
      await unlinkLater(this.disk, path)
    } catch (error) {
      if (!(error instanceof DiskError)) throw error
    }
  }

  private async append(path: string, text: string): Promise<void> {
    const file = await openLater(this.disk, path, "write")
    try {
      await writeFully(this.disk, file, Buffer.from(text), this.disk.sizeBytes(file))
      await this.disk.sync(file)
    } finally {
      this.disk.close(file)
    }
  }

  /** undefined where nothing is known. */
  async read(): Promise<ReadonlyArray<ShardId> | undefined> {
    await this.inTurn(async () => {
      const text = this.names === undefined ? (await readWhole(this.disk, this.path))?.toString() : undefined
      if (text === undefined) return
      const names = new Set<string>()
      for (const line of text.slice(0, text.lastIndexOf("\n") + 1).split("\n")) {
        if (line.startsWith("+")) names.add(line.slice(1))
        else names.delete(line.slice(1))
      }
      this.names = names
    })
    return this.names && [...this.names].flatMap((name) => shardIdFromString(name) ?? [])
  }

  /** These are all. */
  replace(ids: ReadonlyArray<ShardId>): Promise<void> {
    return this.inTurn(async () => {
      const names = new Set(ids.map(shardIdToString))
      const { names: before } = this
      if (before?.size === names.size && [...names].every((name) => before.has(name))) return
      const unfinished = `${this.path}.new`
      await makeDirectoryLater(this.disk, this.directory)
      await this.remove(unfinished)
      await this.append(unfinished, [...names].map((name) => `+${name}\n`).join(""))
      await renameLater(this.disk, unfinished, this.path)
      await this.disk.syncDirectory(this.directory)
      this.names = names
    })
  }

  /** One is there, or is gone. Before the first listing nothing is noted: what is there besides is not known. */
  note(id: ShardId, isThere: boolean): Promise<void> {
    return this.inTurn(async () => {
      const name = shardIdToString(id)
      if (this.names === undefined || this.names.has(name) === isThere) return
      await this.append(this.path, `${isThere ? "+" : "-"}${name}\n`)
      if (isThere) this.names.add(name)
      else this.names.delete(name)
    })
  }
}
