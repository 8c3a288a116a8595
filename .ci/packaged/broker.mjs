/**
 * `import "effectmq/broker"`. A bundler that converts this module to CommonJS leaves `import.meta` empty, and provides `__filename`.
 */
import nodeModule from "node:module"
import loader from "./loadBroker.cjs"

export const startBroker = loader.startBrokerAt(nodeModule, import.meta.url ?? __filename)
