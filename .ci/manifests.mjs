/**
 * Writes into the package.json of every library what it needs to be installed from outside: its exports map, its built files, and `effect` as
 * a peer, so that a project has one copy of it. `npm run tidy` reports a manifest that differs, and `node .ci/manifests.mjs` corrects it.
 *
 * The exports map shuts every folder named `internal`, except for the modules in it that another of our packages imports. The package
 * `effectmq` has no path with `internal` in it, so such a module is shared without being published.
 */
import { readdirSync, readFileSync, writeFileSync } from "node:fs"
import { dirname, join, posix, sep } from "node:path"
import process from "node:process"
import { fileURLToPath } from "node:url"
import { shippedWorkspaces } from "./machineCode.mjs"

const root = dirname(dirname(fileURLToPath(import.meta.url)))
const read = (folder) => JSON.parse(readFileSync(join(root, folder, "package.json"), "utf8"))

/** Folders of the packages that others import. (The command line is the package at the root.) */
export const libraries = () =>
  shippedWorkspaces().filter((folder) => {
    const { name, exports } = read(folder)
    return name.startsWith("@effectmq/") && exports !== undefined
  })

const sourcesIn = (folder) =>
  readdirSync(join(root, folder), { recursive: true })
    .map((file) => file.replaceAll(sep, "/"))
    .filter((file) => /\.tsx?$/.test(file))

let sharedInternals

/** The specifiers by which the shipped code of one package imports internal modules of another. */
const findSharedInternals = () => {
  const files = shippedWorkspaces()
    .map((folder) => `${folder}/${folder === "services/dashboard" ? "page" : "src"}`)
    .flatMap((folder) => sourcesIn(folder).map((file) => join(root, folder, file)))
  const pattern = /(?<=from "|import\(")@effectmq\/[\w/]*\binternal\/[\w/]+(?=")/g
  return [...new Set(files.flatMap((file) => readFileSync(file, "utf8").match(pattern) ?? []))].sort()
}

const entryOf = (module) => [
  `./${module}`,
  { source: `./src/${module}.ts`, types: `./dist/${module}.d.ts`, default: `./dist/${module}.js` }
]

const exportsOf = (folder, name) => {
  sharedInternals ??= findSharedInternals()
  const internalFolders = sourcesIn(`${folder}/src`).flatMap((file) => /^(?:.*?\/)??internal\//.exec(file) ?? [])
  return Object.fromEntries([
    ...["internal/", ...internalFolders.sort()].map((internal) => [`./${internal}*`, null]),
    ...sharedInternals.filter((path) => path.startsWith(`${name}/`)).map((path) => entryOf(path.slice(name.length + 1))),
    entryOf("*")
  ])
}

const prepackOf = (folder) => {
  const scripts = ["releasedPaths.mjs", ...(folder === "packages/admin" ? ["dashboard.mjs"] : [])]
  return ["tsc -b", ...scripts.map((script) => `node ${posix.relative(folder, ".ci")}/${script}`)].join(" && ")
}

/** Those that users may import too. A private library is only for our other packages. */
export const publicLibraries = () => libraries().filter((folder) => read(folder).private !== true)

/** What stands in a library's package.json, and what should. */
export const manifestOf = (folder) => {
  const found = read(folder)
  const { files: _files, scripts: _scripts, dependencies = {}, peerDependencies = {}, ...rest } = found
  const { exports: _exports, devDependencies, ...head } = rest
  const { effect, ...others } = dependencies
  const peers = { ...peerDependencies, ...(effect === undefined ? {} : { effect: `~${effect}` }) }
  const wanted = {
    ...head,
    exports: exportsOf(folder, found.name),
    files: ["dist", "src", "!dist/.tsbuildinfo"],
    scripts: { prepack: prepackOf(folder) },
    ...(Object.keys(others).length > 0 ? { dependencies: others } : {}),
    ...(Object.keys(peers).length > 0 ? { peerDependencies: peers } : {}),
    ...(devDependencies === undefined ? {} : { devDependencies })
  }
  return { found, wanted }
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  for (const folder of libraries()) {
    const { wanted } = manifestOf(folder)
    // The formatter keeps a short list on one line.
    const text = JSON.stringify(wanted, null, 2).replace(/\[[^\]]*\]/g, (list) => `["${JSON.parse(list).join('", "')}"]`)
    writeFileSync(join(root, folder, "package.json"), `${text}\n`)
  }
}
