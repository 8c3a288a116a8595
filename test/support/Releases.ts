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

/** Builds the release once, and returns its folder. A build takes a minute or more and needs npm's registry, so it is kept beside the other peers. */
const builtClone = async (commit: string): Promise<string> => {
  // Each version of Node's binary interface has its own build, because the oldest release compiles SQLite.
  const folder = join(cache, `release-${commit}-abi${process.versions.modules}`)
  const marker = join(folder, "built")
  if (!existsSync(marker)) {
    rmSync(folder, { recursive: true, force: true })
    mkdirSync(folder, { recursive: true })
    const script = 'git archive "$1" | tar -x -C "$2" && cd "$2" && npm run setup'
    await promisify(execFile)("sh", ["-c", script, "build", commit, folder], { cwd: root })
    writeFileSync(marker, "")
  }
  return folder
}

/** Returns the path of the release's `effectmq`. */
export const buildRelease = async (commit: string): Promise<string> =>
  join(await builtClone(commit), "services/cli/bin/effectmq.js")

/** The commit of 0.10.0, which is the last release on Effect 3. */
export const lastOnEffect3 = "c204cea95"

/** The release's own packages go into its bundle. All other packages are loaded from the `node_modules` above it. */
const installedOutside: Plugin = {
  name: "installed-outside",
  setup: ({ onResolve }) =>
    onResolve({ filter: /^[^./]/ }, ({ path }) => (path.startsWith("@effectmq/") ? undefined : { path, external: true }))
}

/**
 * Like `buildRelease`, but takes seconds: it bundles the release's sources against the packages that 0.10.0 has installed. This suits the
 * releases shortly before that one, whose dependencies are the same. The bundle has no dashboard and no worker threads.
 */
export const bundleRelease = async (commit: string): Promise<string> => {
  const folder = join(await builtClone(lastOnEffect3), "node_modules", ".cache", "effectmq-releases", commit)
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
      target: "node26",
      conditions: ["source"],
      logLevel: "error",
      plugins: [installedOutside]
    })
    rmSync(sources, { recursive: true })
    writeFileSync(marker, "")
  }
  return join(folder, "main.mjs")
}
