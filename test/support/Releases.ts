/**
 * Earlier releases, built from the history of this repository.
 */
import { execFile, spawnSync } from "node:child_process"
import { mkdtempSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { fileURLToPath } from "node:url"
import { promisify } from "node:util"
import { onTestFinished } from "vitest"

const root = fileURLToPath(new URL("../..", import.meta.url))

export const hasRelease = (commit: string): boolean => {
  const isThere = spawnSync("git", ["cat-file", "-e", commit], { cwd: root }).status === 0
  if (!isThere) console.warn("did not run: the upgrade of a cluster, which needs the history of the repository")
  return isThere
}

/** Answers its `effectmq`. The oldest release compiles SQLite, which takes minutes. */
export const buildRelease = async (commit: string): Promise<string> => {
  const folder = mkdtempSync(join(tmpdir(), "effectmq-release-"))
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }))
  const script = 'git archive "$1" | tar -x -C "$2" && cd "$2" && npm run setup'
  await promisify(execFile)("sh", ["-c", script, "build", commit, folder], { cwd: root })
  return join(folder, "services/cli/bin/effectmq.js")
}
