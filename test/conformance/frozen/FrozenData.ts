/**
 * A small data directory of each stored format, as its release left it after `kill -9`. freeze.mjs describes the contents.
 */
import { execFileSync } from "node:child_process"
import { fileURLToPath } from "node:url"

/** `level` is the compatibility level that the release gave to new data. */
export const formats = [
  { format: 1, release: "0.2.0", commit: "0cdc67d", level: 1 },
  { format: 2, release: "0.5.0", commit: "8e6e543", level: 1 },
  { format: 3, release: "0.6.0", commit: "2d22d7e", level: 1 },
  { format: 4, release: "0.7.0", commit: "e605bd8", level: 2 },
  { format: 5, release: "0.8.9", commit: "1604d468", level: 9 },
  { format: 6, release: "0.9.0", commit: "b65476e9", level: 10 },
  { format: 7, release: "0.10.0", commit: "c204cea95", level: 11 }
] as const

export const archiveOf = (release: string): string => fileURLToPath(new URL(`${release}.tgz`, import.meta.url))

export const thaw = (release: string, directory: string): void =>
  void execFileSync("tar", ["-xzf", archiveOf(release), "-C", directory])
