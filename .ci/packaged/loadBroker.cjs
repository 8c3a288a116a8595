/**
 * Loads the embedded broker at its first start. A program's bundler may move this code anywhere, as CommonJS or as a module. So the code
 * requires only its own files directly, and gets Node's modules and native addons through a `require` that bundlers do not see.
 *
 * This file also keeps the large script away from `import`, which would scan all of it for exports.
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

const loadBroker = (nodeModule, location) => {
  const load = nodeModule.createRequire(location)
  const folder = folderOf(load, location) + load("node:path").sep
  const url = load("node:url").pathToFileURL(`${folder}embeddedBroker.cjs`).href
  const patternLibraries = () => require("./patternLibraries.cjs")
  return new Promise((resolve) =>
    require("./embeddedBroker.cjs")(nodeModule.createRequire(url), url, folder, patternLibraries, resolve)
  )
}

let loaded

exports.startBrokerAt = (nodeModule, location) =>
  async function startBroker(options) {
    loaded ??= loadBroker(nodeModule, location)
    return (await loaded).startBroker(options)
  }
