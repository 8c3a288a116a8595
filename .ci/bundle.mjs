/**
 * Bundles the command line with the broker in it, the embedded broker and the broker for tests into `services/cli/dist/bundle`: a few files are read several
 * times faster than a thousand. Does nothing where no input is newer than the bundle.
 *
 * The bundle is a copy of what `tsc -b` made, no more: `bin/effectmq.js` runs the compiled files themselves where they are newer.
 */
import { isAscii } from "node:buffer"
import { createHash } from "node:crypto"
import { cpSync, existsSync, readFileSync, readdirSync, rmSync, statSync, utimesSync, writeFileSync } from "node:fs"
import { createRequire } from "node:module"
import { basename, dirname, join } from "node:path"
import { fileURLToPath } from "node:url"
import { lateModules } from "./lateModules.mjs"
import { machineCode } from "./machineCode.mjs"

const root = dirname(dirname(fileURLToPath(import.meta.url)))
const folder = join(root, "services", "cli", "dist", "bundle")
const inputsPath = join(folder, "inputs.json")

/** The packages that `ws` and `pg` use only if they are installed. */
const optional = ["bufferutil", "utf-8-validate", "pg-native"]

/** What CommonJS packages inside the bundle expect. */
const forCommonJs = [
  'import { createRequire as requireFrom } from "node:module";',
  "const require = requireFrom(import.meta.url);",
  'const bundleFolder = require("node:url").fileURLToPath(new globalThis.URL(".", import.meta.url));'
].join(" ")

/** These modules load large libraries synchronously on first use. The libraries of each module go into a CommonJS file of their own. */
const libraryLoaders = [
  "packages/registry/dist/formats/schemaLibraries.js",
  "packages/security/dist/patterns/patternLibraries.js"
]
const libraryFileOf = (loader) => `${basename(loader, ".js")}.cjs`
const loadsFromOwnFile = {
  name: "libraries-on-first-use",
  setup: (build) =>
    build.onLoad({ filter: /(schema|pattern)Libraries\.js$/ }, ({ path }) => ({
      contents: readFileSync(path, "utf8").replace(
        /^const load = .*$/m,
        `const load = (name) => createRequire(import.meta.url)("./${libraryFileOf(path)}")[name]()`
      )
    }))
}

/** The broker uses only the registry of prom-client. The package's index would also load all its collectors, and OpenTelemetry. */
const onlyPrometheusRegistry = {
  name: "only-prometheus-registry",
  setup: (build) =>
    build.onLoad({ filter: /prom-client[\\/]index\.js$/ }, () => ({
      contents: 'export { default as Registry } from "./lib/registry.js"'
    }))
}

const bundleLibrariesOf = (build, loader) => {
  const names = Array.from(readFileSync(join(root, loader), "utf8").matchAll(/load\(("[^"]+")\)/g), ([, name]) => name)
  const contents = `module.exports = { ${names.map((name) => `${name}: () => require(${name})`).join(", ")} }`
  return build({
    stdin: { contents, resolveDir: dirname(join(root, loader)) },
    outfile: join(folder, libraryFileOf(loader)),
    bundle: true,
    platform: "node",
    target: "node26",
    absWorkingDir: root,
    metafile: true,
    legalComments: "none",
    logLevel: "warning"
  })
}

/** The sources of the small files through which programs reach the embedded broker. */
const brokerEntries = {
  "broker.js": ".ci/packaged/broker.mjs",
  "broker.cjs": ".ci/packaged/broker.cjs",
  "loadBroker.cjs": ".ci/packaged/loadBroker.cjs"
}

/** The files that are in the bundle, relative to the repository. */
export const bundleInputs = () => JSON.parse(readFileSync(inputsPath, "utf8"))

const isFresh = () => {
  try {
    const madeAtMs = statSync(inputsPath).mtimeMs
    const inputs = [".ci/bundle.mjs", ".ci/lateModules.mjs", ...Object.values(brokerEntries), ...bundleInputs()]
    return inputs.every((path) => statSync(join(root, path)).mtimeMs < madeAtMs)
  } catch {
    return false
  }
}

/** A CommonJS file that is imported on demand has no names in a bundle: only modules may be. */
export const importedOnDemandOnlyModules = ({ inputs }) => {
  for (const [path, { imports }] of Object.entries(inputs)) {
    const wrong = imports.find((each) => each.kind === "dynamic-import" && inputs[each.path]?.format === "cjs")
    if (wrong !== undefined) throw new Error(`${path} imports ${wrong.path} on demand, which is CommonJS`)
  }
}

/** The options of esbuild that the bundle of the libraries has too. */
export const commonOptions = () => ({
  absWorkingDir: root,
  bundle: true,
  splitting: true,
  format: "esm",
  platform: "node",
  target: "node26",
  metafile: true,
  legalComments: "none",
  logLevel: "warning",
  external: [...Object.keys(machineCode()), ...optional],
  plugins: [loadsFromOwnFile, onlyPrometheusRegistry],
  define: { __dirname: "bundleFolder" }
})

const writeHelpPages = async () => {
  const { helpPages } = await import("../services/cli/dist/helpPages.js")
  writeFileSync(join(folder, "help.js"), `export const pagesByCommand = new Map(${JSON.stringify(helpPages)})\n`)
}

/**
 * Makes one function expression around all modules, whose first parameters are `require`, `bundleUrl` and `bundleFolder`.
 * A module that is imported on demand still runs only then.
 */
const bundleScript = async (build, options, moreParameters = []) => {
  const script = await build({
    ...options,
    write: false,
    splitting: false,
    format: "cjs",
    // The whole text stays in memory. Names are kept for stack traces.
    minifyWhitespace: true,
    lineLimit: 200,
    supported: { "dynamic-import": false },
    define: { ...options.define, "import.meta.url": "bundleUrl" },
    banner: { js: `(function (${["require", "bundleUrl", "bundleFolder", ...moreParameters].join(", ")}) { "use strict";` },
    footer: { js: "})" }
  })
  return { metafile: script.metafile, bytes: Buffer.from(script.outputFiles[0].text) }
}

/** `loadBroker.cjs` requires the libraries for patterns, so that a program's bundler finds them. */
const patternsFromLoader = {
  name: "patterns-from-loader",
  setup: (build) =>
    build.onLoad({ filter: /patternLibraries\.js$/ }, ({ path }) => ({
      contents: readFileSync(path, "utf8").replace(/^const load = .*$/m, "const load = (name) => loadPatternLibraries()[name]()")
    }))
}

/** An embedded broker loads these modules only for `directory` or for another protocol than MQTT, or never, as it traces no packets. */
const onlyMqttInMemory = {
  name: "only-mqtt-in-memory",
  setup: (build) => {
    build.onResolve({ filter: /\/(KafkaProtocol|AmqpProtocol|onDisk\.js|decodeTraced\.js)$/ }, ({ path }) => ({
      path,
      namespace: "left-out"
    }))
    build.onLoad({ filter: /./, namespace: "left-out" }, ({ path }) => ({
      contents: `throw new Error("${path} is not part of this script"); module.exports = {}`
    }))
  }
}

/**
 * `effectmq/broker` is a script too, because any bundler can take that as it is. Parsing is a third of its start, so the most common
 * broker has a second script of half the size. `loadBroker.cjs` chooses one.
 */
const bundleEmbeddedBroker = (build, options) => {
  for (const [name, source] of Object.entries(brokerEntries)) cpSync(join(root, source), join(folder, name))
  const stdin = { contents: 'provideBroker(import("./services/server/dist/Broker.js"))', resolveDir: root }
  return Object.entries({ embeddedBroker: [], embeddedMqtt: [onlyMqttInMemory] }).map(async ([name, own]) => {
    const plugins = [...own, patternsFromLoader, ...options.plugins]
    const script = await bundleScript(build, { ...options, stdin, plugins }, ["loadPatternLibraries", "provideBroker"])
    writeFileSync(join(folder, `${name}.cjs`), `module.exports = ${script.bytes}`)
    return script
  })
}

/** The command is one script, because Node can keep the compiled code of a script, including that of the functions which have run. */
const bundleCommand = async (build, options) => {
  const outfile = join(folder, "command.cjs")
  const script = await bundleScript(build, { ...options, entryPoints: ["services/cli/dist/main.js"], outfile })
  const { bytes } = script
  writeFileSync(outfile, bytes)
  if (!isAscii(bytes)) throw new Error(`${outfile} is read as ASCII: escape the other characters in regular expressions`)
  const buildId = createHash("sha256").update(bytes).digest("hex").slice(0, 16)
  await writeHelpPages()
  const contents = `import { runScript } from "./services/cli/dist/launcher/runScript.js"
    const words = process.argv.slice(2)
    const help = words.pop() === "--help" ? await import(new URL("./help.js", import.meta.url).href) : undefined
    const page = help?.pagesByCommand.get(words.join(" "))
    if (page !== undefined) console.log(page)
    else runScript(new URL("./command.cjs", import.meta.url), "${buildId}")`
  const main = await build({
    ...options,
    stdin: { contents, resolveDir: root },
    outfile: join(folder, "main.js"),
    splitting: false
  })
  return [script, main]
}

/** Brings the bundle up to date; throws where that fails, and leaves none then. */
export const bundle = async () => {
  const startedAt = new Date()
  // A compilation that made the same files again is no reason to make the bundle again, only to say that it is newer.
  if (isFresh()) return utimesSync(inputsPath, startedAt, startedAt)
  rmSync(inputsPath, { force: true })
  const { build } = createRequire(import.meta.url)("esbuild")
  const options = commonOptions()
  const { metafile } = await build({
    ...options,
    external: [...options.external, "effectmq/server/Testing"],
    plugins: [...options.plugins, lateModules],
    entryPoints: [
      { in: ".ci/packaged/testing.mjs", out: "testing" },
      { in: "packages/export/dist/encoderThread.js", out: "encoderThread" },
      { in: "packages/network/dist/threads/socketThread.js", out: "socketThread" },
      { in: "packages/raft/dist/stores/sqlite/pageCheckThread.js", out: "pageCheckThread" },
      { in: "packages/registry/dist/inspection/inspectorThread.js", out: "inspectorThread" },
      { in: "packages/rules/dist/jq/jqThread.js", out: "jqThread" }
    ],
    logOverride: { "ignored-bare-import": "silent" },
    outdir: folder,
    banner: { js: forCommonJs }
  })
  importedOnDemandOnlyModules(metafile)
  const made = new Set(Object.keys(metafile.outputs).map((path) => basename(path)))
  for (const name of readdirSync(folder)) if (!made.has(name)) rmSync(join(folder, name))
  const command = await bundleCommand(build, options)
  const brokers = await Promise.all(bundleEmbeddedBroker(build, options))
  const libraries = await Promise.all(libraryLoaders.map((loader) => bundleLibrariesOf(build, loader)))
  const inputs = Object.keys(
    Object.assign({}, metafile.inputs, ...[...command, ...brokers, ...libraries].map((one) => one.metafile.inputs))
  )
  writeFileSync(inputsPath, JSON.stringify(inputs.filter((path) => existsSync(join(root, path)))))
  // What changed while it was made is not in it.
  utimesSync(inputsPath, startedAt, startedAt)
}
