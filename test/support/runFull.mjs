/**
 * `npm run test:full -- [PART...] [--resume] [options of vitest]`: runs the suites at full size.
 */
import process from "node:process"
import { runSuites } from "./runSuites.mjs"

process.env.EFFECTMQ_TEST_FULL = "1"
await runSuites({ name: "full", words: process.argv.slice(2) })
