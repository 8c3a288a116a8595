/**
 * The files in which compiled code is kept between runs. The cache only saves time, so every failure counts as a miss.
 *
 * V8 runs this code without checking it. The folder must therefore belong to this user alone, and each file begins with a digest of the rest.
 */
import { createHash } from "node:crypto"
import { lstatSync, mkdirSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import process from "node:process"

/** A file has up to about 8 MB. The oldest files beyond this number are deleted. */
export const filesMax = 16
/** V8 copies code that does not begin at a multiple of eight bytes. */
const digestBytes = 16

const digestOf = (code: Uint8Array): Buffer => createHash("sha1").update(code).digest().subarray(0, digestBytes)

export const attempt = <A>(action: () => A): A | undefined => {
  try {
    return action()
  } catch {
    return undefined
  }
}

export class CodeCache {
  private constructor(readonly folder: string) {}

  /** Obeys the variables of Node's own cache. Returns undefined if the cache is off, or has no safe folder. */
  static open(env = process.env): CodeCache | undefined {
    const userId = process.geteuid?.()
    // Windows has no owners to check here, and its services share a temporary folder.
    const parent = env["NODE_COMPILE_CACHE"] || (userId === undefined ? env["LOCALAPPDATA"] : tmpdir())
    if (!parent || env["NODE_DISABLE_COMPILE_CACHE"] !== undefined) return undefined
    return attempt(() => {
      const folder = join(parent, `effectmq-code-${userId ?? "cache"}`)
      mkdirSync(folder, { recursive: true, mode: 0o700 })
      const status = lstatSync(folder)
      const isPrivate = userId === undefined || (status.uid === userId && (status.mode & 0o077) === 0)
      return status.isDirectory() && isPrivate ? new CodeCache(folder) : undefined
    })
  }

  read(name: string): Buffer | undefined {
    return attempt(() => {
      const bytes = readFileSync(join(this.folder, name))
      const code = bytes.subarray(digestBytes)
      return digestOf(code).equals(bytes.subarray(0, digestBytes)) ? code : undefined
    })
  }

  write(name: string, code: Uint8Array): void {
    const partial = join(this.folder, `${name}.${process.pid}`)
    attempt(() => {
      const paths = readdirSync(this.folder).map((one) => join(this.folder, one))
      paths.sort((left, right) => lstatSync(right).mtimeMs - lstatSync(left).mtimeMs)
      for (const path of paths.slice(filesMax - 1)) rmSync(path, { force: true })
      writeFileSync(partial, Buffer.concat([digestOf(code), code]), { mode: 0o600, flag: "wx" })
      renameSync(partial, join(this.folder, name))
    })
    attempt(() => rmSync(partial, { force: true }))
  }
}
