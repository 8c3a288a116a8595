/**
 * Files for other programs, below a folder. Each is created once, and is there whole and synced or not at all. Keys are an object store's.
 */
import { randomUUID } from "node:crypto"
import { access, link, mkdir, open, readdir, readFile, rm } from "node:fs/promises"
import { basename, dirname, join, toNamespacedPath } from "node:path"
import { syncDirectory } from "./systemFiles.js"

const unless =
  <A>(code: string, value: A) =>
  (error: NodeJS.ErrnoException): A => {
    if (error.code !== code) throw error
    return value
  }

const writeSynced = async (path: string, bytes: Uint8Array): Promise<void> => {
  const file = await open(path, "w")
  try {
    await file.writeFile(bytes)
    await file.sync()
  } finally {
    await file.close()
  }
}

/** On Windows, `mkdir` can return a path with the prefix of long paths. */
const lengthOf = (path: string): number => toNamespacedPath(path).length

export class FolderFiles {
  constructor(private readonly folder: string) {}

  /** False where it exists. */
  async create(key: string, bytes: Uint8Array): Promise<boolean> {
    const path = join(this.folder, key)
    const directory = dirname(path)
    const firstNew = await mkdir(directory, { recursive: true })
    // Readers of data sets pass over names that begin with a dot.
    const draft = join(directory, `.${basename(path)}.${randomUUID()}.tmp`)
    try {
      await writeSynced(draft, bytes)
      const isNew = await link(draft, path).then(() => true, unless("EEXIST", false))
      await syncDirectory(directory)
      for (let made = directory; firstNew !== undefined && lengthOf(made) >= lengthOf(firstNew); made = dirname(made)) {
        await syncDirectory(dirname(made))
      }
      return isNew
    } finally {
      await rm(draft, { force: true })
    }
  }

  has(key: string): Promise<boolean> {
    return access(join(this.folder, key)).then(() => true, unless("ENOENT", false))
  }

  read(key: string): Promise<Buffer> {
    return readFile(join(this.folder, key))
  }

  /** It is no error if the file is missing. */
  remove(key: string): Promise<void> {
    return rm(join(this.folder, key), { force: true })
  }

  /** The names in a directory, in no order. */
  async list(directory: string): Promise<ReadonlyArray<string>> {
    return (await readdir(join(this.folder, directory)).catch(unless("ENOENT", []))).filter((name) => !name.startsWith("."))
  }
}
