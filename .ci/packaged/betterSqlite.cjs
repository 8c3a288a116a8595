/**
 * Stands for `better-sqlite3` in the bundles, and chooses among the installed versions (docs/adr/0008-what-is-installed.md).
 *
 * The package `effectmq` installs version 13 under another name. Its binaries are in its npm package, but need Node-API 10 (Node 22.14),
 * and crash an older Node. Version 12 runs on Node 20 too, and is used if the user has installed it.
 */
const names = ["better-sqlite3-prebuilt", "better-sqlite3"]

const isSupported = (version) => version.startsWith("12.") || (version.startsWith("13.") && Number(process.versions.napi) >= 10)

const load = (name) => {
  const { version } = require(`${name}/package.json`)
  if (!isSupported(version)) throw new Error(`better-sqlite3 ${version} is not supported on Node ${process.version}`)
  const Library = require(name)
  // The binary is loaded with the first database.
  new Library(":memory:").close()
  return Library
}

const loadFirst = () => {
  const errors = []
  for (const name of names) {
    try {
      return load(name)
    } catch (error) {
      errors.push(error)
    }
  }
  throw new AggregateError(errors, "no installed version of better-sqlite3 loads")
}

let Chosen

/** Throws if no version loads. */
module.exports = function Database(...args) {
  Chosen ??= loadFirst()
  return new Chosen(...args)
}
