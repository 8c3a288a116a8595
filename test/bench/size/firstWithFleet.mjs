/**
 * Starts fleetNode.mjs on a new data directory, and the command line on an existing one. A restart is thus measured as users have it.
 */
import { existsSync } from "node:fs"

const isRestart = existsSync(process.argv[process.argv.indexOf("--data-dir") + 1])
await import(isRestart ? "../../../services/cli/bin/effectmq.js" : "./fleetNode.mjs")
