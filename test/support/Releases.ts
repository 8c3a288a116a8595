/**
 * Earlier releases, built from the history of this repository.
 */
import { execFile, spawnSync } from "node:child_process"
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs"
import { homedir } from "node:os"
import { join } from "node:path"
import process from "node:process"
import { fileURLToPath } from "node:url"
import { promisify } from "node:util"
import { build, type Plugin } from "esbuild"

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

/** The release's own packages go into its bundle. All other packages are loaded from this clone's `node_modules`. */
const installedOutside: Plugin = {
  name: "installed-outside",
  setup: ({ onResolve }) =>
    onResolve({ filter: /^[^./]/ }, ({ path }) => (path.startsWith("@effectmq/") ? undefined : { path, external: true }))
}

/**
 * Like `buildRelease`, but takes seconds and needs no registry: it bundles the release's sources against the packages that are installed
 * here. This suits a recent release, whose dependencies have not changed. The bundle has no dashboard and no worker threads.
 */
export const bundleRelease = async (commit: string): Promise<string> => {
  const folder = join(root, "node_modules", ".cache", "effectmq-releases", commit)
  const sources = join(folder, "sources")
  const marker = join(folder, "built")
  if (!existsSync(marker)) {
    rmSync(folder, { recursive: true, force: true })
    mkdirSync(join(sources, "node_modules", "@effectmq"), { recursive: true })
    const script = 'git archive "$1" schemas packages services | tar -x -C "$2" --exclude=test --exclude=tsconfig.json'
    await promisify(execFile)("sh", ["-c", script, "extract", commit, sources], { cwd: root })
    const below = (parent: string) => readdirSync(join(sources, parent)).map((name) => join(sources, parent, name))
    for (const workspace of [join(sources, "schemas"), ...below("packages"), ...below("services")]) {
      const manifest = join(workspace, "package.json")
      if (!existsSync(manifest)) continue
      symlinkSync(workspace, join(sources, "node_modules", JSON.parse(readFileSync(manifest, "utf8")).name))
    }
    await build({
      entryPoints: [join(sources, "services", "cli", "src", "main.ts")],
      outdir: folder,
      outExtension: { ".js": ".mjs" },
      bundle: true,
      splitting: true,
      format: "esm",
      platform: "node",
      target: "node20",
      conditions: ["source"],
      logLevel: "error",
      plugins: [installedOutside]
    })
    rmSync(sources, { recursive: true })
    writeFileSync(marker, "")
  }
  return join(folder, "main.mjs")
}
