/**
 * The functions that one start of an entry file has put into Node's modules, as tracing libraries do. They are in place only during the
 * tasks of that process, so they do not run in other processes, and are collected with it.
 *
 * Comparing all of Node's functions takes too long for every task. It is done for the tasks that call `watch`.
 */
import Module from "node:module"
import process from "node:process"

type Functions = Map<PropertyKey, PropertyDescriptor>

interface Patch {
  readonly target: object
  readonly key: PropertyKey
  /** The property that is not in place now. Undefined if the object then has no such property of its own. */
  other: PropertyDescriptor | undefined
}

/** Getters are not called, because Node's load modules and print warnings. */
const propertiesOf = (target: object): Functions =>
  new Map(Reflect.ownKeys(target).map((key) => [key, Object.getOwnPropertyDescriptor(target, key) as PropertyDescriptor]))

const prototypeOf = (value: unknown): Array<object> => (typeof value === "function" && value.prototype ? [value.prototype] : [])

export class OwnPatches {
  private readonly targets = new Set<object>([globalThis, console, process, Error, Module, Module.prototype])
  private readonly modules = new Set<object>()
  private readonly patches: Array<Patch> = []
  /** Defined from `watch` until the end of the task. */
  private before: Map<object, Functions> | undefined

  /** Call it before code runs that may patch. */
  watch(): void {
    this.before ??= new Map(Array.from(this.targets, (target) => [target, propertiesOf(target)]))
  }

  /** Also watches one of Node's modules and its classes from now on. */
  addModule(exports: object): void {
    if (this.modules.has(exports)) return
    this.modules.add(exports)
    const members = Array.from(propertiesOf(exports).values(), ({ value }) => value)
    for (const target of [exports, ...[exports, ...members].flatMap(prototypeOf)]) {
      if (!this.targets.has(target)) this.before?.set(target, propertiesOf(target))
      this.targets.add(target)
    }
  }

  /** It is called before and after each task of the process. */
  swap(): void {
    for (const [target, before] of this.before ?? []) this.collect(target, before)
    this.before = undefined
    for (const patch of this.patches) {
      const { key, other, target } = patch
      patch.other = Object.getOwnPropertyDescriptor(target, key)
      if (other === undefined) Reflect.deleteProperty(target, key)
      else Reflect.defineProperty(target, key, other)
    }
  }

  private collect(target: object, before: Functions): void {
    for (const [key, { value }] of propertiesOf(target)) {
      const other = before.get(key)
      if (typeof value !== "function" || value === other?.value) continue
      // Node replaces its own lazy getters with their values, and `EntryProgram` keeps the new globals.
      if (other === undefined ? target === globalThis : other.get !== undefined) continue
      if (!this.patches.some((known) => known.target === target && known.key === key)) this.patches.push({ target, key, other })
    }
  }
}
