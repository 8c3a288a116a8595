/**
 * Makes the content of the package `effectmq` in `dist/`: the command line with the broker in it, and the libraries. npm runs it before it
 * packs the root of this repository: as `prepack`, and as `postprepare` where somebody installs it from git. (Not as `prepare`: npm takes
 * that for a script to be run where the package is installed, and warns of it.)
 *
 *     dist/effectmq.js   what npm links as `effectmq`
 *     dist/launcher.js   starts a broker with the sizes of its heap; it imports heapFlag.js, lifeline.js and machineBytes.js
 *     dist/bundle/       the code, of other packages too, all but those of machine code
 *     dist/bundle/dashboard/   the page for operators
 *     dist/testing/      types of `effectmq/testing`
 *     dist/lib/          the libraries, the client, the simulator, and the command for `--parts`
 *     dist/types/        their declarations
 *     dist/requireNode.js   the command's check of Node's version
 *     dist/requireEffect.js   the libraries' check of the project's Effect version
 *     dist/THIRD-PARTY-NOTICES.txt   the licences of the other packages whose code is in these folders
 */
import { cpSync, existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import process from "node:process"
import { compile, installPackages, root } from "./dependencies.mjs"
import { writeNotices } from "./notices.mjs"

const made = join(root, "services", "cli", "dist")
const target = join(root, "dist")

/** Unlike the command of a clone, this one needs no shell, because npm also links it on Windows. */
const entry = `#!/usr/bin/env node
import "./requireNode.js"
import process from "node:process"

// The bundle contains its own Effect, which a user's parts cannot import.
const hasParts = "EFFECTMQ_PARTS" in process.env || process.argv.some((word) => /^--parts(=|$)/.test(word))

if (process.argv[2] !== "start" || (await import("./launcher.js")).launch((await import("node:fs")).fstatSync) === "broker") {
  await import(hasParts ? "./lib/chunks/command.js" : "./bundle/main.js")
}
`

/** A project that compiles to CommonJS cannot import the declarations of an ES module, so it gets those of `effectmq/broker` in one file. */
const writeCommonJsTypes = () => {
  const declarationsOf = (name) => readFileSync(join(root, "services", "server", "dist", `${name}.d.ts`), "utf8")
  const text = ["BrokerTypes", "Broker"]
    .map(declarationsOf)
    .join("\n")
    .replace(/^(.*"\.\/BrokerTypes\.js";|\/\/# .*)$/gm, "")
  writeFileSync(join(target, "bundle", "broker.d.cts"), text)
}

const compiler = join(root, "node_modules", "typescript", "bin", "tsc")
const { npm_lifecycle_event: event, _PACOTE_NO_PREPARE_: clonedByNpm } = process.env
// Who works in a clone of his own packs nothing when he installs its tools.
if (event !== "postprepare" || (clonedByNpm !== undefined && existsSync(compiler))) {
  installPackages()
  if (!(await compile())) process.exit(1)
  const { bundle, bundleInputs } = await import("./bundle.mjs")
  const { buildDashboard, dashboardInputs } = await import("./dashboard.mjs")
  const { bundleLibraries, copyDeclarations } = await import("./libraries.mjs")
  await bundle()
  rmSync(target, { recursive: true, force: true })
  mkdirSync(join(target, "bundle"), { recursive: true })
  for (const name of readdirSync(join(made, "bundle"))) {
    if (/\.c?js$/.test(name)) cpSync(join(made, "bundle", name), join(target, "bundle", name))
  }
  await buildDashboard()
  cpSync(join(root, "services", "dashboard", "dist"), join(target, "bundle", "dashboard"), { recursive: true })
  for (const name of ["Testing.d.ts", "TestBrokerService.d.ts"]) {
    cpSync(join(root, "services", "server", "dist", name), join(target, "testing", name))
  }
  writeCommonJsTypes()
  const libraryInputs = await bundleLibraries(target)
  const declarations = copyDeclarations(target)
  writeNotices(target, [...bundleInputs(), ...(await dashboardInputs()), ...libraryInputs, ...declarations])
  cpSync(new URL("../packages/runtime/dist/memory/machineBytes.js", import.meta.url), join(target, "machineBytes.js"))
  for (const name of ["launcher.js", "heapFlag.js", "lifeline.js"]) {
    const code = readFileSync(join(made, "launcher", name), "utf8")
    writeFileSync(join(target, name), code.replace("@effectmq/runtime/memory/machineBytes", "./machineBytes.js"))
  }
  cpSync(join(root, "services", "cli", "bin", "requireNode.js"), join(target, "requireNode.js"))
  writeFileSync(join(target, "effectmq.js"), entry, { mode: 0o755 })
}
