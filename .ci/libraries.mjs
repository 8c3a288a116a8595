/**
 * Puts the supported modules into the package `effectmq`, so that `effectmq/server/Presets` is the module `@effectmq/server/Presets`.
 *
 * The code is one bundle with an entry for each of them. It contains our dependencies too, because installing them takes far more
 * space than the parts that we use. `effect` stays outside: a project must have one copy of it.
 */
import { cpSync, existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs"
import { createRequire } from "node:module"
import { dirname, join, relative, sep } from "node:path"
import { commonOptions, importedOnDemandOnlyModules } from "./bundle.mjs"
import { root } from "./dependencies.mjs"
import { checkedEntries, checkOf, entryPointOf } from "./effectCheck.mjs"
import { fileOf, supportedPaths, workspaceOf } from "./supportedModules.mjs"

const require = createRequire(import.meta.url)

/** The user's project provides these. */
const shared = ["@opentelemetry/api", "effect", "vitest"]

const write = (path, text) => {
  mkdirSync(dirname(path), { recursive: true })
  writeFileSync(path, text)
}

/** Imports and the names of esbuild have slashes on Windows too. */
const withSlashes = (path) => path.replaceAll(sep, "/")

const pathFrom = (file, target) => withSlashes(relative(dirname(file), target)).replace(/^(?!\.\.)/, "./")

/** Names such as `server/Presets`, each with its compiled file without the ending. */
const modules = supportedPaths.map((name) => ({ name, compiled: join(root, fileOf(name, "dist", "")) }))

const wasmSqlite = "@effect/wa-sqlite/dist/wa-sqlite"

/** The simulator's SQLite is a WebAssembly file with a loader. Both are copied beside the command's bundle. */
const wasmBesideBundle = {
  name: "wasm-sqlite",
  setup: (build) =>
    build.onLoad({ filter: /WasmSqlite\.js$/ }, ({ path }) => ({
      contents: readFileSync(path, "utf8").replace(`"${wasmSqlite}.mjs"`, '"./wa-sqlite.mjs"')
    }))
}

/** With `--parts`, the command must share Effect and its chunks with the libraries that the user's module imports. */
const command = { in: "services/cli/dist/main.js", out: "chunks/command" }

const checkWorker = { in: "packages/testing/dist/scenarios/checkWorker.js", out: "chunks/checkWorker" }

/** The simulator's worker must share its chunks with the libraries that an application imports. */
const workerAmongChunks = {
  name: "check-worker",
  setup: (build) =>
    build.onLoad({ filter: /scenarios.WorkerPool\.js$/ }, ({ path }) => ({
      contents: readFileSync(path, "utf8").replace(/"[^"]+checkWorker\.js"/, `"../lib/${checkWorker.out}.js"`)
    }))
}

/** Worker threads, binaries and the dashboard are shared with the command, so all code looks for them as if it were in its bundle. */
const preambleOf = (file, dist) =>
  [
    'import { createRequire as requireFrom } from "node:module";',
    `const bundleUrl = new globalThis.URL("${pathFrom(file, join(dist, "bundle", "main.js"))}", import.meta.url).href;`,
    "const require = requireFrom(bundleUrl);",
    'const bundleFolder = require("node:url").fileURLToPath(new globalThis.URL(".", bundleUrl));\n'
  ].join(" ")

/** Writes `dist/lib`, and returns the files that it bundled or copied. */
export const bundleLibraries = async (dist) => {
  const common = commonOptions()
  const { metafile, outputFiles } = await require("esbuild").build({
    ...common,
    entryPoints: [...modules.map(entryPointOf), checkWorker, command],
    outdir: join(dist, "lib"),
    chunkNames: "chunks/[hash]",
    write: false,
    external: [...common.external, ...shared],
    plugins: [...common.plugins, wasmBesideBundle, workerAmongChunks, checkedEntries(modules)],
    define: { ...common.define, "import.meta.url": "bundleUrl" }
  })
  importedOnDemandOnlyModules(metafile)
  const checkPath = join(dist, "requireEffect.js")
  cpSync(join(root, ".ci", "packaged", "requireEffect.mjs"), checkPath)
  for (const { path, text } of outputFiles) {
    const check = checkOf(metafile, metafile.outputs[withSlashes(relative(root, path))], pathFrom(path, checkPath))
    const preamble = /\b(bundleUrl|bundleFolder|require)\b/.test(text) ? preambleOf(path, dist) : ""
    write(path, check + preamble + text)
  }
  const loader = require.resolve(`${wasmSqlite}.mjs`)
  for (const name of ["wa-sqlite.mjs", "wa-sqlite.wasm"]) cpSync(join(dirname(loader), name), join(dist, "bundle", name))
  return [...Object.keys(metafile.inputs), loader]
}

/** Writes `dist/types`: the declarations of the supported modules and of all that they refer to, with relative imports. Returns the files that it copied. */
export const copyDeclarations = (dist) => {
  const targetOf = (name) => join(dist, "types", `${name}.d.ts`)
  const sourcesByTarget = new Map(modules.map(({ compiled, name }) => [targetOf(name), `${compiled}.d.ts`]))
  const locate = (specifier, source, target) => {
    const beside = (file) => join(dirname(file), specifier.replace(/\.js$/, ".d.ts"))
    if (specifier.startsWith(".")) return [beside(source), beside(target)]
    const [, library, module] = /^@effectmq\/([^/]+)\/(.+)$/.exec(specifier) ?? []
    if (library !== undefined)
      return [join(root, workspaceOf(library), "dist", `${module}.d.ts`), targetOf(`${library}/${module}`)]
    // Our types name `jose`, which npm does not install because its code is in the bundle.
    if (specifier === "jose") return [join(root, "node_modules", "jose", "dist", "types", "index.d.ts"), targetOf("jose/index")]
    return undefined
  }
  // The loop also visits the entries that it adds.
  for (const [target, source] of sourcesByTarget) {
    const text = readFileSync(source, "utf8").replace(
      /(from |import\(|import )["']([^"']+)["']/g,
      (whole, keyword, specifier) => {
        const [from, to] = locate(specifier, source, target) ?? []
        if (from === undefined || !existsSync(from)) return whole
        sourcesByTarget.set(to, from)
        return `${keyword}"${pathFrom(target, to).replace(/\.d\.ts$/, ".js")}"`
      }
    )
    write(target, text.replace(/^\/\/# sourceMappingURL=.*$/m, ""))
  }
  return [...sourcesByTarget.values()]
}
