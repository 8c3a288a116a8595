/**
 * Runs a command with another release of Node first on the PATH: `node .ci/onNode.mjs 24 npm test --ignore-scripts`.
 * The versions are pinned in test/peers/platforms/peers.json. They come from npm, and are for Linux on x64.
 */
import { spawnSync } from "node:child_process"
import { delimiter, join } from "node:path"
import { install, installed } from "../test/peers/installs.mjs"

const [major, command, ...args] = process.argv.slice(2)
if (command === undefined) {
  process.stderr.write("Usage: node .ci/onNode.mjs MAJOR COMMAND...\n")
  process.exit(2)
}
const name = `node-${major}`
install("platforms", [name])
const PATH = [join(installed(name), "bin"), process.env.PATH].join(delimiter)
const { error, status } = spawnSync(command, args, { stdio: "inherit", env: { ...process.env, PATH } })
if (error !== undefined) throw error
process.exit(status ?? 1)
