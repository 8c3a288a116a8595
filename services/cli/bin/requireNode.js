/**
 * Ends the process with a clear message on a release of Node that is too old. Import it first, and keep its syntax readable for old releases.
 */
import process from "node:process"

const [major, minor] = process.versions.node.split(".").map(Number)
if (major < 26 || (major === 26 && minor < 15)) {
  process.stderr.write(`effectmq: Node 26.15 or newer is needed; this is ${process.version}\n`)
  process.exit(1)
}
