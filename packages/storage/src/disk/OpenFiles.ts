/**
 * How many files and sockets this process may have open.
 */
import { closeSync, openSync, readFileSync } from "node:fs"
import { devNull } from "node:os"

/** undefined where the system does not say, or sets no limit. Node has raised it as far as it may by itself. */
export const openFilesMax = (limitsFile = "/proc/self/limits"): number | undefined => {
  try {
    const soft = /^Max open files +(\d+)/m.exec(readFileSync(limitsFile, "utf8"))?.[1]
    return soft === undefined ? undefined : Number(soft)
  } catch {
    return undefined
  }
}

/** Whether the process or the system has no descriptor left for another file or socket. */
export const isOutOfFiles = (): boolean => {
  try {
    closeSync(openSync(devNull, "r"))
    return false
  } catch (error) {
    return ["EMFILE", "ENFILE"].includes((error as NodeJS.ErrnoException).code ?? "")
  }
}
