/**
 * Imports the module of `effectmq start --parts`.
 *
 * The module must use the broker's own copies of Effect and of the libraries, because a second copy has other classes and another registry of
 * metrics. It may lie in a project with other copies, or in a folder without any packages, as in a container.
 */
import { createRequire, registerHooks } from "node:module"
import { resolve } from "node:path"
import { pathToFileURL } from "node:url"
import { assertParts, optionNames, type ServerOptions } from "./parts.js"

/** An installed package that is written for Effect 3 cannot run on Effect 4, so it keeps its own copy. */
const needsEffect3 = (importerUrl = ""): boolean => {
  const folder = /^file:.*\/node_modules\/(@[^/]+\/)?[^/]+\//.exec(importerUrl)?.[0]
  if (folder === undefined) return false
  const { dependencies, peerDependencies } = createRequire(folder)("./package.json")
  return /^\D*3[^|]*$/.test({ ...peerDependencies, ...dependencies }.effect ?? "")
}

let areLibrariesShared = false

/** The hooks stay, because a part may import further modules later. */
const shareLibraries = (): void => {
  if (areLibrariesShared) return
  areLibrariesShared = true
  registerHooks({
    resolve: (specifier, context, next) => {
      const isShared = /^effect(mq)?(\/|$)/.test(specifier) && !needsEffect3(context.parentURL)
      return next(specifier, isShared ? { ...context, parentURL: import.meta.url } : context)
    }
  })
}

/** The options are the module's default export, or else its named exports. */
export const loadParts = async (path: string): Promise<ServerOptions> => {
  shareLibraries()
  const exported = await import(pathToFileURL(resolve(path)).href)
  const parts: unknown = "default" in exported ? exported.default : { ...exported }
  assertParts(parts)
  // Ignoring such an export would leave the built-in part in force.
  const ignored = optionNames.find((name) => exported[name] !== undefined && !(name in parts))
  if (ignored !== undefined) throw new TypeError(`${ignored} is exported by name, but the default export does not have it`)
  if (Object.keys(parts).length === 0) throw new TypeError("the module exports no options of Presets.server")
  return parts
}
