/**
 * One start of an entry file: its modules, its arguments, its patches of Node's modules, and the variables that it adds to the global object.
 */
import { resolve } from "node:path"
import process from "node:process"
import { runInThisContext } from "node:vm"
import type { EntryFile } from "../../Application.js"
import { effect3StoreKey } from "../effect3.js"
import { compiled, pathOf, resolverOf } from "./ModuleFiles.js"
import { ModuleRegistry } from "./ModuleRegistry.js"
import { OwnPatches } from "./OwnPatches.js"
import { OwnSubscriptions } from "./OwnSubscriptions.js"

export const isEntryFile = (main: unknown): main is EntryFile => typeof main === "object" && main !== null && "entry" in main

const entryPathOf = ({ entry }: EntryFile): string => {
  const path = resolve(pathOf(entry))
  return resolverOf(path).forRequire(path)
}

export const problemOfEntry = (file: EntryFile): string | undefined => {
  // The file would run with Node's global object, whose timers the simulation has not replaced.
  if (runInThisContext("globalThis") !== globalThis) return "under this test runner, an entry file needs checkApplicationFile"
  try {
    return void compiled(entryPathOf(file))
  } catch (error) {
    return (error as Error).message.split("\n")[0]
  }
}

/** A program installs its patches while it starts or loads modules. */
const watchedTasksMax = 20

export class EntryProgram {
  /** The code at the top level of the entry file has run to its end. */
  isEvaluated = false
  readonly subscriptions = new OwnSubscriptions()
  private readonly path: string
  private argv: Array<string>
  /** TypeORM and Prisma keep state there. */
  private readonly globals = new Map<PropertyKey, PropertyDescriptor>()
  private readonly patches = new OwnPatches()
  /** The store of Effect 3 that is not in place now. The program must not share that of a test which has imported Effect 3 too. */
  private otherEffect3Store: unknown = new Map()
  private taskCount = 0
  /** Defined during a task of the process. */
  private sharedKeys: ReadonlySet<PropertyKey> | undefined

  constructor(file: EntryFile) {
    this.path = entryPathOf(file)
    this.argv = [process.execPath, this.path, ...(file.args ?? [])]
  }

  async run(): Promise<void> {
    await new ModuleRegistry(this.path, this.patches).runEntry()
    this.isEvaluated = true
  }

  /** It is called before and after each task of the process. */
  swap(): void {
    const { argv, globals, sharedKeys } = this
    this.argv = process.argv
    process.argv = argv
    this.patches.swap()
    this.subscriptions.swap()
    this.swapEffect3Store()
    const keys = Reflect.ownKeys(globalThis)
    if (sharedKeys === undefined) {
      this.sharedKeys = new Set(keys)
      for (const [key, descriptor] of globals) if (!this.sharedKeys.has(key)) Object.defineProperty(globalThis, key, descriptor)
      if (this.taskCount++ < watchedTasksMax) this.patches.watch()
      return
    }
    this.sharedKeys = undefined
    globals.clear()
    for (const key of keys) {
      const descriptor = sharedKeys.has(key) ? undefined : Object.getOwnPropertyDescriptor(globalThis, key)
      if (descriptor !== undefined && Reflect.deleteProperty(globalThis, key)) globals.set(key, descriptor)
    }
  }

  private swapEffect3Store(): void {
    const store = this.otherEffect3Store
    this.otherEffect3Store = Reflect.get(globalThis, effect3StoreKey)
    if (store === undefined) Reflect.deleteProperty(globalThis, effect3StoreKey)
    else Reflect.set(globalThis, effect3StoreKey, store)
  }
}
