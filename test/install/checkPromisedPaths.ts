/**
 * Checks that an installed package `effectmq` has every promised import path, with its values at run time and its types for the compiler.
 *
 * The API reference makes the promise. releasedExports.json has the names of the last release, and loses one only if the changelog says so.
 */
import { readFileSync } from "node:fs"
import { join } from "node:path"
import { execPath } from "node:process"
import { expect } from "vitest"
import { supportedExports } from "../../.ci/apiReference.mjs"
import { Tool } from "../support/Tool.js"
import { compiler, type Project, root } from "./Project.js"

/** By the path after `effectmq/`, the names of the exports, separated by spaces. */
type Released = Readonly<Record<"values" | "types", Readonly<Record<string, string>>>>

type ExportsByPath = Map<string, { readonly values: Set<string>; readonly types: Set<string> }>

const read = (...path: ReadonlyArray<string>) => readFileSync(join(root, ...path), "utf8")

const promised = (): ExportsByPath => {
  const byPath: ExportsByPath = new Map()
  const add = (path: string, kind: keyof Released, names: ReadonlyArray<string>) => {
    const known = byPath.get(path) ?? { values: new Set<string>(), types: new Set<string>() }
    for (const name of names) known[kind].add(name)
    byPath.set(path, known)
  }
  const released: Released = JSON.parse(read("test/install/releasedExports.json"))
  for (const kind of ["values", "types"] as const) {
    for (const [path, names] of Object.entries(released[kind])) add(path, kind, names.split(" "))
  }
  for (const { path, types, values } of supportedExports()) {
    add(path, "values", values)
    add(path, "types", types)
  }
  return byPath
}

/** This module loads only inside Vitest, where `checkManual` runs it. */
const needsVitest = "testing/EngineSuite"

/** Prints what is missing at run time. It ends the process itself, because `testing/Preload` replaces globals. */
const importScript = (byPath: ExportsByPath) => `const missing = []
for (const [path, names] of ${JSON.stringify(Array.from(byPath, ([path, { values }]) => [path, [...values]]))}) {
  if (path === "${needsVitest}") continue
  await import("effectmq/" + path).then(
    (module) => missing.push(...names.filter((name) => !(name in module)).map((name) => path + ": " + name)),
    (error) => missing.push(path + ": " + error.message)
  )
}
process.stdout.write(JSON.stringify(missing), () => process.exit(0))
`

const typeChecks = (byPath: ExportsByPath) =>
  Array.from(byPath, ([path, { types, values }], index) => {
    const names = [...new Set([...values, ...types])].map((name) => `${name} as ${name}_${index}`)
    return `export type * as module_${index} from "effectmq/${path}"\nexport type { ${names.join(", ")} } from "effectmq/${path}"\n`
  }).join("")

/** The project needs `vitest` and `@types/node`. */
export const checkPromisedPaths = async (project: Project): Promise<void> => {
  const byPath = promised()
  project.write("promised.mjs", importScript(byPath))
  expect(JSON.parse(await Tool.run(execPath, [join(project.folder, "promised.mjs")]))).toEqual([])

  project.write("promised.mts", typeChecks(byPath))
  const compilerOptions = { strict: true, noEmit: true, skipLibCheck: true, module: "nodenext", types: ["node"] }
  project.write("tsconfig.promised.json", JSON.stringify({ compilerOptions, files: ["promised.mts"] }))
  const compiling = new Tool(execPath, [...compiler, "-p", join(project.folder, "tsconfig.promised.json")])
  expect(await compiling.exited, compiling.stdout).toBe(0)
}
