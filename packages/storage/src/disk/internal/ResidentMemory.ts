/**
 * The resident memory of this process that no file backs. A container's limit cannot reclaim it.
 */
import { readFileSync } from "node:fs"

/** undefined where the system does not report it. */
export const anonymousResidentBytes = (): number | undefined => {
  try {
    const kibibytes = /^RssAnon:\s+(\d+) kB/m.exec(readFileSync("/proc/self/status", "latin1"))?.[1]
    return kibibytes === undefined ? undefined : 1024 * Number(kibibytes)
  } catch {
    return undefined
  }
}
