/**
 * The calls of Linux's C library that Node lacks and a small container needs. They are made through the optional packages of Koffi.
 */
import { createRequire } from "node:module"
import process from "node:process"

type Call = (...parameters: ReadonlyArray<number | Int32Array>) => number

interface Koffi {
  load(library: string): { func(declaration: string): Call }
}

export const koffiPackage = `@koromix/koffi-linux-${process.arch}`

/** Returns a function that finds the call, or undefined if it is not available. */
const lazily = (declaration: string): (() => Call | undefined) => {
  let call: Call | undefined
  return () => {
    if (process.platform !== "linux") return undefined
    try {
      // A failure is not remembered, because the process may only have run out of file descriptors.
      call ??= (createRequire(import.meta.url)(koffiPackage) as Koffi).load("libc.so.6").func(declaration)
      return call
    } catch {
      return undefined
    }
  }
}

const findMallocTrim = lazily("int malloc_trim(size_t)")

export const findSetsockopt = lazily("int setsockopt(int, int, int, const int *, unsigned int)")

export const findIoctl = lazily("int ioctl(int, unsigned long, int *)")

/**
 * Makes the GNU C library give its free pages back to the system. By itself it returns only those above the highest buffer in use,
 * so one small buffer can keep the memory of a whole burst resident. Returns false if that is not possible, or another allocator is in use.
 */
export const trimAllocator = (): boolean => !/malloc/.test(process.env["LD_PRELOAD"] ?? "") && findMallocTrim()?.(0) !== undefined
