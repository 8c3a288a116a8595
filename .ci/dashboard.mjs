/**
 * Builds the page for operators into `services/dashboard/dist`, and puts it beside the compiled admin API, whose package carries it. Does nothing
 * where no file of it is newer than what was built. `node .ci/dashboard.mjs` does it alone.
 */
import { cpSync, readdirSync, rmSync, statSync } from "node:fs"
import { dirname, join } from "node:path"
import process from "node:process"
import { fileURLToPath } from "node:url"

const services = join(dirname(dirname(fileURLToPath(import.meta.url))), "services")
const folder = join(services, "dashboard")
const carried = join(services, "..", "packages", "admin", "dist", "dashboard")
const page = join(folder, "page")

const newestMs = () =>
  Math.max(...readdirSync(page, { recursive: true }).map((name) => statSync(join(page, String(name))).mtimeMs))

const madeMs = (place) => statSync(join(place, "index.html"), { throwIfNoEntry: false })?.mtimeMs ?? 0

export const buildDashboard = async () => {
  const built = join(folder, "dist")
  if (madeMs(built) <= newestMs()) {
    const { build } = await import("vite")
    await build({
      root: page,
      configFile: false,
      logLevel: "warn",
      esbuild: { jsx: "automatic", jsxImportSource: "preact" },
      build: { outDir: built, emptyOutDir: true, modulePreload: false, assetsInlineLimit: 0 }
    })
  }
  if (madeMs(carried) >= madeMs(built)) return
  rmSync(carried, { recursive: true, force: true })
  cpSync(built, carried, { recursive: true })
}

/** The files that the page imports, directly or not. */
export const dashboardInputs = async () => {
  const { build } = await import("esbuild")
  const { metafile } = await build({
    absWorkingDir: page,
    entryPoints: ["main.tsx"],
    outdir: "unused",
    bundle: true,
    write: false,
    metafile: true,
    format: "esm",
    jsx: "automatic",
    jsxImportSource: "preact",
    logLevel: "error"
  })
  return Object.keys(metafile.inputs).map((path) => join(page, path))
}

if (process.argv[1] === fileURLToPath(import.meta.url)) await buildDashboard()
