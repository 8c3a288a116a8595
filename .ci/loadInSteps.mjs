/**
 * Node compiles and runs all static imports of a module in a few turns of its event loop, and for the broker these take hundreds of
 * milliseconds. This step replaces an entry of the bundle by a module that imports the entry's chunks one after the other.
 */
import { renameSync, writeFileSync } from "node:fs"
import { basename, join } from "node:path"

/** Returns the chunks in the order in which Node would run them. The chunks of esbuild form no circles. */
const chunksOf = (outputs, path, found = new Set()) => {
  for (const { external, kind, path: chunk } of outputs[path].imports) {
    if (external || kind !== "import-statement" || found.has(chunk)) continue
    chunksOf(outputs, chunk, found).add(chunk)
  }
  return found
}

/** `entryPoint` is the compiled file, relative to `root`, that the bundle's entry was made from. */
export const loadInSteps = (root, { outputs }, entryPoint) => {
  const path = Object.keys(outputs).find((one) => outputs[one].entryPoint === entryPoint)
  const body = path.replace(/\.js$/, ".body.js")
  const specifierOf = (one) => `./${basename(one)}`
  renameSync(join(root, path), join(root, body))
  const lines = [
    `for (const chunk of ${JSON.stringify(Array.from(chunksOf(outputs, path), specifierOf))}) {`,
    "  await import(chunk)",
    "  await new Promise((resolve) => setImmediate(resolve))",
    "}",
    `export const { ${outputs[path].exports.join(", ")} } = await import("${specifierOf(body)}")`
  ]
  writeFileSync(join(root, path), `${lines.join("\n")}\n`)
}
