/**
 * Bundles `Main.ts` (or another entry) with all of this repository's sources that it needs; what is installed stays outside. The bundle lies below
 * `node_modules/.cache`, so that it finds what is installed.
 */
import { existsSync, readFileSync, renameSync, rmSync, statSync, writeFileSync } from "node:fs"
import { dirname, join } from "node:path"
import { fileURLToPath, pathToFileURL } from "node:url"
import { build } from "esbuild"
import { allMutants } from "./allMutants.mjs"

const root = dirname(dirname(dirname(fileURLToPath(import.meta.url))))

/** Packages of the repository go in, everything else that is installed stays outside. */
const installedOutside = {
  name: "installed-outside",
  setup({ onResolve }) {
    onResolve({ filter: /^[^./]/ }, ({ path }) => (/^@?effectmq(\/|$)/.test(path) ? undefined : { path, external: true }))
  }
}

/** Whether no input has been written or replaced since the bundle was made. */
const isFresh = (outfile) => {
  try {
    const { startedAtMs, inputs } = JSON.parse(readFileSync(`${outfile}.inputs`, "utf8"))
    return existsSync(outfile) && inputs.every((path) => statSync(join(root, path)).ctimeMs < startedAtMs)
  } catch {
    return false
  }
}

/**
 * Answers the URL of the bundle. `plugins` may change what goes in; `name` keeps their bundles apart.
 * A bundle without plugins is reused until one of its inputs changes.
 */
export const bundleSimulation = async (name = "main", entry = "test/sim/Main.ts", plugins = []) => {
  const outfile = join(root, "node_modules", ".cache", "effectmq-simulation", `${name}.mjs`)
  const isReusable = plugins.length === 0
  if (isReusable && isFresh(outfile)) return pathToFileURL(outfile).href
  // The clock of the file system may lag behind this one by a tick.
  const startedAtMs = Date.now() - 1000
  // Another run may be reading the bundle.
  const fresh = `${outfile}.${process.pid}`
  const { metafile } = await build({
    absWorkingDir: root,
    entryPoints: [entry],
    outfile: fresh,
    bundle: true,
    format: "esm",
    platform: "node",
    target: "node26",
    conditions: ["@effectmq/source"],
    sourcemap: "inline",
    // Stack traces need only the positions, and Node reads the whole map at every start.
    sourcesContent: false,
    metafile: true,
    logLevel: "warning",
    plugins: [...plugins, installedOutside]
  })
  renameSync(fresh, outfile)
  const inputs = ["test/sim/bundle.mjs", ...Object.keys(metafile.inputs)]
  if (isReusable) writeFileSync(`${outfile}.inputs`, JSON.stringify({ startedAtMs, inputs }))
  return pathToFileURL(outfile).href
}

/** The simulations with all bugs in them, of which none is chosen: a module like `Suites.ts`. */
export const bundleMutants = () => bundleSimulation("mutants", "test/sim/Suites.ts", [allMutants])

export const removeBundle = (url) => rmSync(fileURLToPath(url), { force: true })
