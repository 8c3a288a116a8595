/**
 * The replacements of Node's functions that a sandbox has made, and how to undo them.
 */
import type { ApplicationProcess } from "../ApplicationProcess.js"

type AnyFunction = (this: never, ...values: Array<never>) => unknown

export interface Call {
  readonly self: unknown
  /** Calls the function that was replaced, with the same arguments. */
  original(): unknown
}

export class Patches {
  private readonly undos: Array<() => void> = []

  constructor(
    /** The process whose code is running, if any. */
    private readonly confined: () => ApplicationProcess | undefined,
    /** Fails the run because of real I/O, and returns an error to throw. */
    readonly refuse: (who: { readonly name: string }, what: string) => Error
  ) {}

  /** Calls by a process of the application go to `inside`. All other code reaches the original function. */
  replace(target: object, name: string, inside: (one: ApplicationProcess, values: Array<unknown>, call: Call) => unknown): void {
    const apply = (replaced: AnyFunction, self: unknown, values: Array<unknown>) => {
      const one = this.confined()
      const original = () => Reflect.apply(replaced, self, values)
      return one === undefined ? original() : inside(one, values, { self, original })
    }
    this.assign(target, name, new Proxy(Reflect.get(target, name) as AnyFunction, { apply }))
  }

  /** `describe` gets the name of the function and its first argument. */
  forbid(target: object, name: string, describe: (call: string, first: unknown) => string): void {
    this.replace(target, name, (one, [first]) => {
      throw this.refuse(one, describe(name, first))
    })
  }

  assign(target: object, name: string, value: unknown): void {
    const wasOwn = Object.hasOwn(target, name)
    const original: unknown = Reflect.get(target, name)
    Reflect.set(target, name, value)
    this.onRestore(() => (wasOwn ? Reflect.set(target, name, original) : Reflect.deleteProperty(target, name)))
  }

  /** Processes of the application read their own value of a property. */
  redefine(target: object, name: string, inside: (one: ApplicationProcess) => unknown): void {
    const descriptor = Object.getOwnPropertyDescriptor(target, name) as PropertyDescriptor
    const original: unknown = Reflect.get(target, name)
    const get = () => {
      const one = this.confined()
      return one === undefined ? original : inside(one)
    }
    Object.defineProperty(target, name, { get })
    this.onRestore(() => Object.defineProperty(target, name, descriptor))
  }

  onRestore(undo: () => void): void {
    this.undos.push(undo)
  }

  restore(): void {
    for (const undo of this.undos.splice(0).reverse()) undo()
  }
}
