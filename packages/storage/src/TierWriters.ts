/**
 * The ids with which the processes of one data directory have marked their objects in the tier. Another cluster may use the same bucket, prefix
 * and node id, so an object without such a mark is never taken for an orphan.
 *
 * The file has one id on each line. Each start adds a new id, so a copy of the directory shares only the marks of earlier starts.
 * An id that is lost only keeps its objects from being removed.
 */
import { type DiskService, readWhole, replaceWhole } from "./Disk.js"

export interface TierWriters {
  /** Is the end of the name of each new object. */
  readonly current: string
  /** Includes `current`. */
  readonly all: ReadonlySet<string>
}

const writersMax = 1000

const isWriterId = (text: string): boolean => /^[0-9a-f]{16}$/.test(text)

/** `current` is 16 random hexadecimal digits. Does not reject: a full disk must not stop a start. */
export const addTierWriter = async (disk: DiskService, path: string, current: string): Promise<TierWriters> => {
  const stored = await readWhole(disk, path).catch(() => undefined)
  const all = [...(stored?.toString().split("\n").filter(isWriterId) ?? []), current].slice(-writersMax)
  await replaceWhole(disk, path, `${all.join("\n")}\n`).catch(() => undefined)
  return { current, all: new Set(all) }
}
