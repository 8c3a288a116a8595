/**
 * Makes the GNU C library give its free pages back to the system. By itself it returns only those above the highest buffer in use,
 * so one small buffer can keep the memory of a whole burst resident. Node has no call for this, so it is made through Koffi.
 */
import { createRequire } from "node:module"
import process from "node:process"

type Trim = (keptBytes: number) => number

interface Koffi {
  load(library: string): { func(declaration: string): Trim }
}

let trim: Trim | undefined

/** Returns false where the call is not available, as with another C library or without the optional package. */
export const trimAllocator = (): boolean => {
  if (process.platform !== "linux" || "bun" in process.versions || "deno" in process.versions) return false
  try {
    // A failure is not remembered, because the process may only have run out of file descriptors.
    trim ??= (createRequire(import.meta.url)(`@koromix/koffi-linux-${process.arch}`) as Koffi)
      .load("libc.so.6")
      .func("int malloc_trim(size_t)")
    trim(0)
    return true
  } catch {
    return false
  }
}
