/**
 * Earlier releases, built from the history of this repository.
 */
import { execFile, spawnSync } from "node:child_process"
import { existsSync, mkdirSync, rmSync, writeFileSync } from "node:fs"
import { homedir } from "node:os"
import { join } from "node:path"
import process from "node:process"
import { fileURLToPath } from "node:url"
import { promisify } from "node:util"

const root = fileURLToPath(new URL("../..", import.meta.url))
const cache = join(process.env.XDG_CACHE_HOME || join(homedir(), ".cache"), "effectmq-peers")

export const hasRelease = (commit: string): boolean => {
  const isThere = spawnSync("git", ["cat-file", "-e", commit], { cwd: root }).status === 0
  if (!isThere) console.warn("did not run: the upgrade of a cluster, which needs the history of the repository")
  return isThere
}

/**
 * Returns the path of the release's `effectmq`. A build takes minutes, so it is kept beside the other peers. Each version of Node's
 * binary interface has its own build, because the oldest release compiles SQLite.
 */
export const buildRelease = async (commit: string): Promise<string> => {
  const folder = join(cache, `release-${commit}-abi${process.versions.modules}`)
  const marker = join(folder, "built")
  if (!existsSync(marker)) {
    rmSync(folder, { recursive: true, force: true })
    mkdirSync(folder, { recursive: true })
    const script = 'git archive "$1" | tar -x -C "$2" && cd "$2" && npm run setup'
    await promisify(execFile)("sh", ["-c", script, "build", commit, folder], { cwd: root })
    writeFileSync(marker, "")
  }
  return join(folder, "services/cli/bin/effectmq.js")
}
