/**
 * Ends the process with a clear message on a release of Node that is too old, and on Bun and Deno, which report a version of Node
 * but lack functions that the broker needs. Import it first, and keep its syntax readable for old releases.
 */
import process from "node:process"

const [major, minor] = process.versions.node.split(".").map(Number)
const other = ["Bun", "Deno"].find((name) => name.toLowerCase() in process.versions)
if (other !== undefined || major < 26 || (major === 26 && minor < 15)) {
  process.stderr.write(`effectmq: Node 26.15 or newer is needed; this is ${other ?? process.version}\n`)
  process.exit(1)
}
