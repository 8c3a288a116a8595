/**
 * The entry of `effectmq/testing`, whose bundle contains its own Effect. A user's parts are made with the project's Effect, so a broker with
 * parts comes from the libraries.
 */
import { startTestBroker as startBundled } from "../../services/server/dist/Testing.js"

export const startTestBroker = async (options = {}) =>
  options.parts === undefined ? startBundled(options) : (await import("effectmq/server/Testing")).startTestBroker(options)
