/**
 * Puts every library into the package `effectmq`, so that `effectmq/server/Presets` is the module `@effectmq/server/Presets`.
 *
 * The code is one bundle with an entry for each public module. It contains our dependencies too, because installing them takes far more
 * space than the parts that we use. `effect` stays outside: a project must have one copy of it.
 */
import { cpSync, existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs"
import { createRequire } from "node:module"
import { dirname, join, relative, sep } from "node:path"
import { commonOptions, importedOnDemandOnlyModules } from "./bundle.mjs"
import { root } from "./dependencies.mjs"
import { checkedEntries, checkOf, entryPointOf } from "./effectCheck.mjs"
import { libraries, publicLibraries } from "./manifests.mjs"
import { fileOf, movedPaths } from "./releasedPaths.mjs"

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

/** Folders by the name after `@effectmq/`. */
const foldersByName = (folders) =>
  new Map(folders.map((folder) => [require(join(root, folder, "package.json")).name.slice("@effectmq/".length), folder]))

/** Names such as `server/Presets`, with the compiled file without its ending. It reads `src`, because `dist` keeps deleted files. */
const sourceModules = () =>
  [...foldersByName(publicLibraries())].flatMap(([name, folder]) =>
    readdirSync(join(root, folder, "src"), { recursive: true })
      .map(withSlashes)
      .filter((file) => file.endsWith(".ts") && !file.endsWith(".d.ts") && !file.split("/").includes("internal"))
      .map((file) => file.slice(0, -".ts".length))
      .map((module) => ({ name: `${name}/${module}`, compiled: join(root, folder, "dist", module) }))
  )

/**
 * The modules that the package has. An old path that leads to the whole of one public module is an alias, which needs only a file of one line.
 * All other paths are entries of the bundle, which list the chunks that they need.
 */
const publicModules = () => {
  const [entries, aliases] = [sourceModules(), []]
  const sourceNames = new Set(entries.map(({ name }) => name))
  for (const [name, [{ names, target }, ...more]] of movedPaths()) {
    if (sourceNames.has(target) && names === undefined && more.length === 0) aliases.push({ name, target })
    else entries.push({ name, compiled: join(root, fileOf(name, "dist", "")) })
  }
  return { entries, aliases }
}

const writeAliases = (folder, aliases, ending) => {
  for (const { name, target } of aliases) write(join(folder, name + ending), `export * from "${pathFrom(name, target)}.js"\n`)
}

const wasmSqlite = "@effect/wa-sqlite/dist/wa-sqlite"

/** The simulator's SQLite is a WebAssembly file with a loader. Both are copied beside the command's bundle. */
const wasmBesideBundle = {
  name: "wasm-sqlite",
  setup: (build) =>
    build.onLoad({ filter: /WasmSqlite\.js$/ }, ({ path }) => ({
      contents: readFileSync(path, "utf8").replace(`"${wasmSqlite}.mjs"`, '"./wa-sqlite.mjs"')
    }))
}

const checkWorker = { in: "packages/testing/dist/internal/application/checkWorker.js", out: "chunks/checkWorker" }

/** The simulator's worker must share its chunks with the libraries that an application imports. */
const workerAmongChunks = {
  name: "check-worker",
  setup: (build) =>
    build.onLoad({ filter: /application.WorkerPool\.js$/ }, ({ path }) => ({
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
  const { aliases, entries: modules } = publicModules()
  const { metafile, outputFiles } = await require("esbuild").build({
    ...common,
    entryPoints: [...modules.map(entryPointOf), checkWorker],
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
  writeAliases(join(dist, "lib"), aliases, ".js")
  const loader = require.resolve(`${wasmSqlite}.mjs`)
  for (const name of ["wa-sqlite.mjs", "wa-sqlite.wasm"]) cpSync(join(dirname(loader), name), join(dist, "bundle", name))
  return [...Object.keys(metafile.inputs), loader]
}

/** Writes `dist/types`: the declarations of the public modules and of all that they refer to, with relative imports. Returns the files that it copied. */
export const copyDeclarations = (dist) => {
  const folders = foldersByName(libraries())
  const targetOf = (name) => join(dist, "types", `${name}.d.ts`)
  const { aliases, entries } = publicModules()
  const sourcesByTarget = new Map(entries.map(({ compiled, name }) => [targetOf(name), `${compiled}.d.ts`]))
  const locate = (specifier, source, target) => {
    const beside = (file) => join(dirname(file), specifier.replace(/\.js$/, ".d.ts"))
    if (specifier.startsWith(".")) return [beside(source), beside(target)]
    const [, library, module] = /^@effectmq\/([^/]+)\/(.+)$/.exec(specifier) ?? []
    if (folders.has(library))
      return [join(root, folders.get(library), "dist", `${module}.d.ts`), targetOf(`${library}/${module}`)]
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
  writeAliases(join(dist, "types"), aliases, ".d.ts")
  return [...sourcesByTarget.values()]
}
