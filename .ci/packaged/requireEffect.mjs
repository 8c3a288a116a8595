/**
 * Part of the package `effectmq`: refuses to run the libraries in a project that has another major or minor release of Effect.
 *
 * npm gives the package its own copy of Effect there, so the libraries load. But effects and schemas of one release are not made for the
 * runtime of another. They fail with errors that name neither version, or give wrong results.
 */
import { existsSync, readFileSync } from "node:fs"
import { dirname, join, sep } from "node:path"
import process from "node:process"
import manifest from "../package.json" with { type: "json" }

/** Such as `~4.2.3`, whose series is `4.2`. */
const range = manifest.dependencies.effect
const series = /\d+\.\d+/.exec(range)[0]

const readManifest = (folder) => {
  try {
    return JSON.parse(readFileSync(join(folder, "package.json"), "utf8"))
  } catch {
    return undefined
  }
}

const withAncestors = (folder) => (dirname(folder) === folder ? [folder] : [folder, ...withAncestors(dirname(folder))])

const dependenciesOf = (folder) => {
  const { dependencies, devDependencies, optionalDependencies, peerDependencies } = readManifest(folder) ?? {}
  return { ...dependencies, ...devDependencies, ...optionalDependencies, ...peerDependencies }
}

const workingDirectories = () => {
  try {
    return [process.cwd()]
  } catch {
    // The directory has been deleted.
    return []
  }
}

/** The nearest folder that depends on `effectmq`. The search starts at the main script, unless that is a tool such as a test runner. */
const findProject = () => {
  const script = process.argv[1]
  const isOwnScript = script !== undefined && !script.split(sep).includes("node_modules") && existsSync(script)
  const starts = [...(isOwnScript ? [dirname(script)] : []), ...workingDirectories()]
  return starts.flatMap(withAncestors).find((folder) => "effectmq" in dependenciesOf(folder))
}

const installedManifest = (project, name) =>
  withAncestors(project)
    .map((folder) => readManifest(join(folder, "node_modules", name)))
    .find((found) => found !== undefined)

/** pnpm also keeps the settings of a single package in this file. */
const hasPnpmWorkspaces = (project) => {
  const path = join(project, "pnpm-workspace.yaml")
  return existsSync(path) && /^packages:/m.test(readFileSync(path, "utf8"))
}

/** A module cannot tell who imports it. The importer may be a workspace or a dependency with its own Effect, or use an alias of Effect. */
const mayUseAnotherEffect = (project) =>
  readManifest(project).workspaces !== undefined ||
  hasPnpmWorkspaces(project) ||
  Object.entries(dependenciesOf(project)).some(([name, wanted]) => {
    const { dependencies, peerDependencies } = installedManifest(project, name) ?? {}
    return wanted.startsWith("npm:effect@") || "effectmq" in { ...dependencies, ...peerDependencies }
  })

const findProblem = () => {
  const project = findProject()
  if (project === undefined) return undefined
  const version = installedManifest(project, "effect")?.version
  if (version === undefined || version.startsWith(`${series}.`) || mayUseAnotherEffect(project)) return undefined
  return (
    `The libraries of EffectMQ need Effect ${series}, but the project in ${project} has effect ${version}. ` +
    `Run "npm install effect@${range}", or use the libraries from a separate package that depends on that release. ` +
    'The command "effectmq", startBroker of "effectmq/broker", the test broker "effectmq/testing" and the simulator work with any version of Effect.'
  )
}

const problem = findProblem()

export const requireEffect = () => {
  if (problem !== undefined) throw new Error(problem)
}
