/**
 * The modules of one start of an entry file, including those of its packages. Only Node's own modules and native addons are shared.
 *
 * Loading needs no turn of the real event loop, so all code runs in a task of its simulated process.
 */
import Module, { isBuiltin } from "node:module"
import { dirname } from "node:path"
import { pathToFileURL } from "node:url"
import { resolve } from "import-meta-resolve"
import { type Compiled, compiled, pathOf, resolverOf } from "./ModuleFiles.js"
import type { OwnPatches } from "./OwnPatches.js"
import type { Binding } from "./translate.js"

type Namespace = Record<string, unknown>

interface CommonJsModule {
  exports: unknown
  loaded: boolean
  require?: (specifier: string) => unknown
}

/** A module as `import` sees it. */
interface Imported {
  readonly namespace: Namespace
  readonly dependencies: Array<Imported>
  /** Returns a promise only if the module awaits at its top level. */
  run(): Promise<unknown> | undefined
  hasBegun?: boolean
  pending?: Promise<unknown> | undefined
  failure?: { readonly error: unknown }
}

const define = (target: Namespace, name: string, get: () => unknown): void => {
  if (!(name in target)) Object.defineProperty(target, name, { get, enumerable: true })
}

const forwardNames = (target: Namespace, source: Namespace): void => {
  for (const name of Object.keys(source)) if (name !== "default") define(target, name, () => source[name])
}

const bind = (target: Namespace, bindings: ReadonlyArray<Binding>, source: Namespace): void => {
  for (const { imported, name } of bindings) define(target, name, imported === undefined ? () => source : () => source[imported])
}

/** Runs a module after its dependencies. In a cycle, a module that has begun is not waited for. */
const evaluate = (one: Imported): Promise<unknown> | undefined => {
  if (one.failure !== undefined) throw one.failure.error
  if (one.hasBegun) return one.pending
  one.hasBegun = true
  try {
    const waits = one.dependencies.flatMap((dependency) => evaluate(dependency) ?? [])
    one.pending = waits.length === 0 ? one.run() : Promise.all(waits).then(() => one.run())
    return one.pending
  } catch (error) {
    one.failure = { error }
    throw error
  }
}

const isShared = (path: string): boolean => isBuiltin(path) || path.endsWith(".node")

/** Loads one of Node's modules past the hooks in `Module.prototype.require`. */
const loadBuiltin = (Module as unknown as { _load(name: string): object })._load.bind(Module)

export class ModuleRegistry {
  private readonly cache: Record<string, CommonJsModule | undefined> = Object.create(null)
  private readonly importedByPath = new Map<string, Imported>()
  /** `node:module`, whose `createRequire` stays in this registry. */
  private readonly ownModule = new Proxy(Module, {
    get: (target, key) =>
      key === "createRequire" ? (file: string | URL) => this.requireOf(pathOf(file)) : Reflect.get(target, key)
  })

  constructor(
    private readonly entryPath: string,
    private readonly patches: OwnPatches
  ) {}

  runEntry(): Promise<unknown> | undefined {
    return evaluate(this.link(this.entryPath))
  }

  private loadOf(parent: string) {
    return async (specifier: unknown): Promise<Namespace> => {
      // The importing module must finish first.
      await undefined
      const one = this.link(resolverOf(parent).forImport(String(specifier)))
      await evaluate(one)
      return one.namespace
    }
  }

  private requireOf(parent: string) {
    const { cache, entryPath } = this
    const { forRequire, native } = resolverOf(parent)
    const members = { resolve: native.resolve, extensions: { ...native.extensions }, cache, main: cache[entryPath] }
    return Object.assign((specifier: string) => this.exportsOf(forRequire(specifier), cache[parent]), members)
  }

  private exportsOf(path: string, parent?: CommonJsModule): unknown {
    const known = this.cache[path]
    if (known !== undefined) return known.exports
    if (isShared(path)) return /^(node:)?module$/.test(path) ? this.ownModule : this.sharedExportsOf(path)
    this.patches.watch()
    const file = compiled(path)
    const place = {
      id: path,
      filename: path,
      path: dirname(path),
      parent: path === this.entryPath ? null : parent,
      children: [],
      paths: []
    }
    const module: CommonJsModule = { ...place, exports: {}, loaded: false }
    this.cache[path] = module
    try {
      module.require = this.requireOf(path)
      if (file.format === "json") module.exports = JSON.parse(file.text)
      else if (file.format === "module") module.exports = this.requireModule(path)
      else file.body.call(module.exports, module.exports, module.require, module, path, place.path, { load: this.loadOf(path) })
    } catch (error) {
      delete this.cache[path]
      throw error
    }
    module.loaded = true
    return module.exports
  }

  private sharedExportsOf(path: string): unknown {
    // A hook in `require` patches the module before it returns it.
    if (isBuiltin(path)) this.patches.addModule(loadBuiltin(path))
    return resolverOf(this.entryPath).native(path)
  }

  private requireModule(path: string): unknown {
    const one = this.link(path)
    if (evaluate(one) !== undefined)
      throw Object.assign(new Error(`require cannot load ${path}, which awaits at its top level`), {
        code: "ERR_REQUIRE_ASYNC_MODULE"
      })
    const { namespace } = one
    if ("module.exports" in namespace) return namespace["module.exports"]
    if (!("default" in namespace)) return namespace
    return Object.create(null, { __esModule: { value: true, enumerable: true }, ...Object.getOwnPropertyDescriptors(namespace) })
  }

  private link(path: string): Imported {
    const known = this.importedByPath.get(path)
    if (known !== undefined) return known
    const file = isShared(path) ? undefined : compiled(path)
    const namespace: Namespace = Object.create(null, { [Symbol.toStringTag]: { value: "Module" } })
    const run = (): undefined => {
      const exports = this.exportsOf(path)
      define(namespace, "default", () => exports)
      if (file?.format === "commonjs") define(namespace, "module.exports", () => exports)
      if (file?.format !== "json" && Object(exports) === exports) forwardNames(namespace, exports as Namespace)
    }
    const one: Imported = { namespace, dependencies: [], run }
    this.importedByPath.set(path, one)
    try {
      if (file?.format === "module") this.linkModule(path, file, one)
      else if (isBuiltin(path)) void evaluate(one)
    } catch (error) {
      one.failure = { error }
      throw error
    }
    return one
  }

  private linkModule(path: string, file: Extract<Compiled, { format: "module" }>, one: Imported): void {
    const { dependencies, namespace } = one
    const url = pathToFileURL(path).href
    const meta = {
      url,
      filename: path,
      dirname: dirname(path),
      main: path === this.entryPath,
      resolve: (name: string) => resolve(name, url)
    }
    const imports: Namespace = Object.create(null)
    const publish = (getters: ReadonlyArray<readonly [string, () => unknown]>) => {
      for (const [name, get] of getters) define(namespace, name, get)
    }
    const steps = (file.body({ imports, load: this.loadOf(path), meta, publish }) as () => Generator | AsyncGenerator)()
    void steps.next()
    const reexported: Array<Namespace> = []
    for (const request of file.requests) {
      const dependency = this.link(resolverOf(path).forImport(request.specifier))
      dependencies.push(dependency)
      bind(imports, request.imports, dependency.namespace)
      if (request.exports === "all") reexported.push(dependency.namespace)
      else bind(namespace, request.exports, dependency.namespace)
    }
    for (const source of reexported) forwardNames(namespace, source)
    one.run = () => {
      // The names of a CommonJS module are known only now that it has run.
      for (const source of reexported) forwardNames(namespace, source)
      this.patches.watch()
      const result = steps.next()
      return file.isAsync ? Promise.resolve(result) : undefined
    }
  }
}
