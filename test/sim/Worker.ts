/**
 * A process of `npm run sim` that answers each order with the result of its seed.
 */
import process from "node:process"
import { runSeed, type SuiteName } from "./Suites.js"

export { hasNodes } from "./Suites.js"

export interface Order {
  readonly suite: SuiteName
  readonly seed: number
}

if (process.argv[2] === "worker") {
  process.on("message", ({ suite, seed }: Order) => {
    void runSeed(suite, seed).then((ran) => process.send?.(ran))
  })
  process.on("disconnect", () => process.exit(0))
}
