/**
 * Property tests without a seed of their own try the same values in every `npm test`. At full size they try new ones; a failure names its seed.
 */
import * as FastCheck from "effect/FastCheck"
import fc from "fast-check"
import { isFull } from "./Full.js"

if (!isFull) {
  fc.configureGlobal({ seed: 1 })
  // Effect has its own copy of fast-check, with its own global configuration.
  FastCheck.configureGlobal({ seed: 1 })
}
