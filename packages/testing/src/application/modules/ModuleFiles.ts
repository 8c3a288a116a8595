/**
 * Finds and compiles the files of entry files' modules. The results hold no state of a program, so all starts and runs share them.
 */
import { existsSync, readFileSync } from "node:fs"
import { createRequire, isBuiltin, stripTypeScriptTypes } from "node:module"
import { basename, dirname, extname, join } from "node:path"
import { fileURLToPath, pathToFileURL } from "node:url"
import { compileFunction } from "node:vm"
import { moduleResolve } from "import-meta-resolve"
import { loaderName, type Request, translateCommonJs, translateModule } from "./translate.js"

type Body = (this: unknown, ...values: Array<unknown>) => unknown

export type Compiled =
  | { readonly format: "json"; readonly text: string }
  | { readonly format: "commonjs"; readonly body: Body }
  | { readonly format: "module"; readonly body: Body; readonly isAsync: boolean; readonly requests: ReadonlyArray<Request> }

const memoized = <A>(compute: (key: string) => A): ((key: string) => A) => {
  const known = new Map<string, A>()
  return (key) => {
    if (!known.has(key)) known.set(key, compute(key))
    return known.get(key) as A
  }
}

const textOf = (path: string): string => readFileSync(path, "utf8").replace(/^\uFEFF/, "")

const packageTypeOf: (folder: string) => string | undefined = memoized((folder) => {
  const manifest = join(folder, "package.json")
  if (existsSync(manifest)) return JSON.parse(textOf(manifest)).type
  return basename(folder) === "node_modules" || dirname(folder) === folder ? undefined : packageTypeOf(dirname(folder))
})

const compileModule = (filename: string, source: string): Compiled => {
  const { code, ...rest } = translateModule(source)
  return { format: "module", body: compileFunction(code, [loaderName], { filename }) as Body, ...rest }
}

const compileScript = (filename: string, source: string): Compiled => {
  const type =
    { ".mjs": "module", ".mts": "module", ".cjs": "commonjs", ".cts": "commonjs" }[extname(filename)] ??
    packageTypeOf(dirname(filename))
  if (type === "module") return compileModule(filename, source)
  try {
    const parameters = ["exports", "require", "module", "__filename", "__dirname", loaderName]
    return { format: "commonjs", body: compileFunction(translateCommonJs(source), parameters, { filename }) as Body }
  } catch (error) {
    // Node also recognizes an ES module by its syntax if the package has no type.
    if (type === undefined) return compileModule(filename, source)
    throw error
  }
}

export const compiled = memoized((path): Compiled => {
  if (path.endsWith(".tsx")) throw new Error(`Node cannot run ${path}. Build the service, and name its compiled entry file`)
  const text = textOf(path)
  if (path.endsWith(".json")) return { format: "json", text }
  try {
    const source = text.replace(/^#!/, "//")
    // Node replaces types with blanks, so line numbers stay as they are.
    return compileScript(path, /\.[cm]?ts$/.test(path) ? stripTypeScriptTypes(source) : source)
  } catch (cause) {
    throw new SyntaxError(`${path}: ${(cause as Error).message}`, { cause })
  }
})

const importConditions = new Set(["node", "import", "module-sync", "node-addons"])

/** Each function returns a path, or the name of one of Node's modules. */
export const resolverOf = memoized((parent) => {
  const native = createRequire(parent)
  return {
    native,
    forRequire: memoized((specifier) => native.resolve(specifier)),
    forImport: memoized((specifier) => {
      if (isBuiltin(specifier)) return specifier
      const url = moduleResolve(specifier, pathToFileURL(parent), importConditions)
      return url.protocol === "node:" ? url.href : fileURLToPath(url)
    })
  }
})

export const pathOf = (file: string | URL): string =>
  String(file).startsWith("file:") ? fileURLToPath(String(file)) : String(file)
