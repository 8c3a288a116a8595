/**
 * Loads a module of `test/support`. Those are written for Vitest, with syntax and import paths that Node cannot run by itself.
 */
import { fileURLToPath } from "node:url"

interface Modules {
  readonly LdapServer: typeof import("../../support/LdapServer.js")
  readonly startMemoryCatalog: typeof import("../../support/startMemoryCatalog.js")
}

export const importSupport = async <Name extends keyof Modules>(name: Name): Promise<Modules[Name]> => {
  const { runnerImport } = await import("vite")
  return (await runnerImport<Modules[Name]>(fileURLToPath(new URL(`../../support/${name}.ts`, import.meta.url)))).module
}
