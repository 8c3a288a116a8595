/**
 * Puts all bugs of mutants.mjs into one bundle. A source that some of them change is there once as it is and once for each of them; others
 * import a module in its place, whose exports are those of the copy that was chosen last: `chooseMutant(name)`, or of the original.
 */
import { readFile } from "node:fs/promises"
import { basename, dirname, join, resolve } from "node:path"
import { fileURLToPath } from "node:url"
import { mutants } from "./mutants.mjs"

const root = dirname(dirname(dirname(fileURLToPath(import.meta.url))))

/** Changes by the path of their source and the name of their mutant. */
const changesByPath = new Map()
for (const [name, { also = [], ...first }] of Object.entries(mutants)) {
  for (const change of [first, ...[also].flat()]) {
    const path = join(root, change.path)
    const byName = changesByPath.get(path) ?? new Map()
    changesByPath.set(path, byName.set(name, [...(byName.get(name) ?? []), change]))
  }
}

const exportedValue = /^export (?:abstract |async )?(?:const|class|function\*?) (\w+)/gm
const original = "?original"
const suffixOf = (name) => `?${encodeURIComponent(name)}`

const chosenModule = (path, contents) => {
  const names = [...contents.matchAll(exportedValue)].map(([, name]) => name).join(", ")
  const mutantsHere = [...changesByPath.get(path).keys()]
  const copy = (suffix) => JSON.stringify(`./${basename(path)}${suffix}`)
  return [
    `import * as original from ${copy(original)}`,
    ...mutantsHere.map((name, index) => `import * as copy${index} from ${copy(suffixOf(name))}`),
    // Names that the source only re-exports.
    `export * from ${copy(original)}`,
    `export let { ${names} } = original`,
    `const copies = { ${mutantsHere.map((name, index) => `${JSON.stringify(name)}: copy${index}`).join(", ")} }`,
    `;(globalThis.mutableModules ??= []).push((name) => { ({ ${names} } = copies[name] ?? original) })`,
    // A module that is loaded on demand may come after the choice.
    "globalThis.mutableModules.at(-1)(globalThis.chosenMutant)"
  ].join("\n")
}

/** Has every module that a mutant changes be as that mutant has it, and all others as they are. */
export const chooseMutant = (name) => {
  globalThis.chosenMutant = name
  for (const choose of globalThis.mutableModules) choose(name)
}

export const allMutants = {
  name: "all-mutants",
  setup(build) {
    build.onResolve({ filter: /^\.\/[^?]+\?/ }, ({ path, resolveDir }) => {
      const at = path.indexOf("?")
      return { path: resolve(resolveDir, path.slice(0, at)), suffix: path.slice(at) }
    })
    build.onLoad({ filter: /\.ts$/ }, async ({ path, suffix }) => {
      const changes = changesByPath.get(path)
      if (changes === undefined) return undefined
      let contents = await readFile(path, "utf8")
      if (suffix === "") return { contents: chosenModule(path, contents), loader: "js", resolveDir: dirname(path) }
      const name = decodeURIComponent(suffix.slice(1))
      for (const { find, replace } of suffix === original ? [] : changes.get(name)) {
        const parts = contents.split(find)
        if (parts.length !== 2) return { errors: [{ text: `${name}: ${path} has ${parts.length - 1} times: ${find}` }] }
        contents = parts.join(replace)
      }
      return { contents, loader: "ts", resolveDir: dirname(path) }
    })
  }
}
