/**
 * Property tests without a seed of their own try the same values in every `npm test`. At full size they try new ones; a failure names its seed.
 */
import * as fc from "fast-check"
import { isFull } from "./Full.js"

if (!isFull) fc.configureGlobal({ seed: 1 })
