/**
 * Loads the embedded broker at its first start. A program's bundler may move this code anywhere, as CommonJS or as a module. So the code
 * requires only its own files directly, and gets Node's modules and native addons through a `require` that bundlers do not see.
 *
 * This file also keeps the large scripts away from `import`, which would scan them for exports.
 */

/** The folder `dist/bundle` of the installed package, beside which the native addons are. Without the package, the program's own folder. */
const folderOf = (load, location) => {
  const { dirname, join } = load("node:path")
  const own = dirname(location.startsWith("file:") ? load("node:url").fileURLToPath(location) : location)
  if (load("node:fs").existsSync(join(own, "embeddedBroker.cjs"))) return own
  try {
    return join(dirname(load.resolve("effectmq/package.json")), "dist", "bundle")
  } catch {
    return own
  }
}

const run = (script, nodeModule, location) => {
  const load = nodeModule.createRequire(location)
  const folder = folderOf(load, location) + load("node:path").sep
  const url = load("node:url").pathToFileURL(`${folder}embeddedBroker.cjs`).href
  const patternLibraries = () => require("./patternLibraries.cjs")
  return new Promise((resolve) => script(nodeModule.createRequire(url), url, folder, patternLibraries, resolve))
}

/** The script checks the options. */
const isOnlyMqttInMemory = (options) => {
  const names = [options?.protocols ?? [], Object.keys(options?.listen ?? {})].flat()
  return options?.directory === undefined && names.every((name) => String(name).startsWith("mqtt"))
}

const brokersByScript = new Map()

exports.startBrokerAt = (nodeModule, location) =>
  async function startBroker(options) {
    const script = isOnlyMqttInMemory(options) ? require("./embeddedMqtt.cjs") : require("./embeddedBroker.cjs")
    if (!brokersByScript.has(script)) brokersByScript.set(script, run(script, nodeModule, location))
    return (await brokersByScript.get(script)).startBroker(options)
  }
