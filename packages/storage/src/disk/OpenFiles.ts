/**
 * How many files and sockets this process may have open.
 */
import { readFileSync } from "node:fs"

/** undefined where the system does not say, or sets no limit. Node has raised it as far as it may by itself. */
export const openFilesMax = (limitsFile = "/proc/self/limits"): number | undefined => {
  try {
    const soft = /^Max open files +(\d+)/m.exec(readFileSync(limitsFile, "utf8"))?.[1]
    return soft === undefined ? undefined : Number(soft)
  } catch {
    return undefined
  }
}
