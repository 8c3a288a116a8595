/**
 * Reads releasedPaths.txt, the table of all import paths that releases have had. The build calls `writeForwarders`, so the old path of a moved
 * module needs neither a source file nor an entry in an exports map. Run as a program, this file does the same.
 */
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs"
import { dirname, join, posix } from "node:path"
import process from "node:process"
import { fileURLToPath } from "node:url"

const root = dirname(dirname(fileURLToPath(import.meta.url)))

const libraryOf = (path) => path.split("/")[0]

/** The file of an import path, relative to the repository: `fileOf("server/Presets", "src", ".ts")`. */
export const fileOf = (path, folder, ending) => {
  const library = libraryOf(path)
  const workspace = { schemas: "schemas", server: "services/server" }[library] ?? `packages/${library}`
  return `${workspace}/${folder}${path.slice(library.length)}${ending}`
}

/** The targets of each released path. A module that has not moved has none. */
export const releasedPaths = () => {
  const targetsByPath = new Map()
  for (const line of readFileSync(join(root, ".ci", "releasedPaths.txt"), "utf8").split(/\r?\n/)) {
    if (line === "" || line.startsWith("#")) continue
    const [, path, target, names] = /^(\S+)(?: -> (\S+)(?: \{ (.+) \})?)?$/.exec(line) ?? []
    if (path === undefined) throw new Error(`releasedPaths.txt has a malformed line: ${line}`)
    const targets = targetsByPath.get(path) ?? []
    if (target !== undefined) targets.push({ target, names: names?.split(", ") })
    targetsByPath.set(path, targets)
  }
  return targetsByPath
}

export const movedPaths = () => new Map([...releasedPaths()].filter(([, targets]) => targets.length > 0))

const specifierOf = (path, target) =>
  libraryOf(path) === libraryOf(target)
    ? `${posix.relative(posix.dirname(path), target).replace(/^(?!\.\.)/, "./")}.js`
    : `@effectmq/${target}`

const forwarderOf = (path, targets, hasTypes) =>
  targets
    .map(({ names, target }) => {
      const list = names === undefined ? "*" : `{ ${names.filter((name) => hasTypes || !name.startsWith("type ")).join(", ")} }`
      return `export ${list} from "${specifierOf(path, target)}"\n`
    })
    .join("")

/** Writes the code and the declarations of each old path into the `dist` of its package. An unchanged file keeps its time, which the bundles compare. */
export const writeForwarders = () => {
  for (const [path, targets] of movedPaths()) {
    for (const ending of [".js", ".d.ts"]) {
      const [file, text] = [join(root, fileOf(path, "dist", ending)), forwarderOf(path, targets, ending === ".d.ts")]
      if (existsSync(file) && readFileSync(file, "utf8") === text) continue
      mkdirSync(dirname(file), { recursive: true })
      writeFileSync(file, text)
      // A build from before the move has left the map of the module.
      rmSync(`${file}.map`, { force: true })
    }
  }
}

if (process.argv[1] === fileURLToPath(import.meta.url)) writeForwarders()
