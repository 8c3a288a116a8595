/**
 * Adds the check of the project's Effect version to the entries of the libraries' bundle.
 *
 * The check is in a separate entry that re-exports the module, because the bundle also imports some public modules on demand.
 */
import { dirname } from "node:path"

/** Modules that a project can use without running an effect itself: `startBroker`, the test broker, the simulator, and the parts of a simulated broker. */
const usableWithAnyEffect =
  /^(testing\/.*|server\/(Broker|Testing)|messaging\/Interceptor|\w+\/(Mqtt|Kafka|Amqp|RocketMq)Protocol)$/

/** The simulator needs `Presets.simulated` and `Presets.passwords`, so this module checks when one of its other functions is called. */
const presets = "server/Presets"
const checkedPresets = ["server", "protocols", "inMemory", "onDisk"]

const namespace = "checked-entry"

/** The entry point of a public module for esbuild. */
export const entryPointOf = ({ compiled, name }) => ({
  in: usableWithAnyEffect.test(name) ? `${compiled}.js` : `${namespace}:${name}`,
  out: name
})

const sourceOf = ({ compiled, name }) => {
  const path = JSON.stringify(`${compiled}.js`)
  const wrappers = (name === presets ? checkedPresets : []).map(
    (member) => `import { ${member} as ${member}Unchecked } from ${path}
export const ${member} = (...args) => (requireEffect(), ${member}Unchecked(...args))`
  )
  return [`export * from ${path}`, ...wrappers].join("\n")
}

/** The esbuild plugin that provides those entry points. */
export const checkedEntries = (modules) => ({
  name: namespace,
  setup: (build) => {
    const modulesByName = new Map(modules.map((module) => [module.name, module]))
    build.onResolve({ filter: new RegExp(`^${namespace}:`) }, ({ path }) => ({
      path: path.slice(namespace.length + 1),
      namespace
    }))
    build.onLoad({ filter: /./, namespace }, ({ path }) => {
      const module = modulesByName.get(path)
      return { contents: sourceOf(module), resolveDir: dirname(module.compiled) }
    })
  }
})

const importsEffect = (inputs, entryPoint) => {
  const reached = new Set([entryPoint])
  // The loop also visits the entries that it adds.
  for (const path of reached) {
    if (/^effect(\/|$)/.test(path)) return true
    for (const imported of inputs[path]?.imports ?? []) reached.add(imported.path)
  }
  return false
}

/** The first lines of an output file. `checkPath` leads from that file to `requireEffect`. A module without Effect gets no check. */
export const checkOf = ({ inputs }, { entryPoint }, checkPath) => {
  if (!entryPoint?.startsWith(`${namespace}:`) || !importsEffect(inputs, entryPoint)) return ""
  const call = entryPoint === `${namespace}:${presets}` ? "" : " requireEffect();"
  return `import { requireEffect } from "${checkPath}";${call}\n`
}
