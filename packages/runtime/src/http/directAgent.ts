/**
 * The only import of the package `undici`, which is loaded with the first request that needs it.
 */
export { Agent } from "undici"
