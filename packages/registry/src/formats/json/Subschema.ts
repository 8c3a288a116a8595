/**
 * A subschema, which is compiled to a list of checks when a value first reaches it. So a payload pays only for the part of a schema that it uses.
 */
import type { Fields } from "../../payloads/values.js"
import type { Draft } from "./drafts.js"
import type { Pattern } from "./patterns.js"
import type { Validation } from "./Validation.js"

/** The properties or positions of a value that keywords have evaluated. It is kept only below an `unevaluated*` keyword [Core 2020-12, 11]. */
export type Evaluated = Array<string | number>

/** `value` is the member `key` of `parent`. A check that returns false has called `Validation.fail`. */
export type Check<A = unknown> = (value: A, parent: unknown, key: string | number, evaluated: Evaluated | undefined) => boolean

/** What the keywords of one subschema are compiled from. */
export interface KeywordContext {
  readonly node: Fields
  /** The same with exact numbers. */
  readonly exactNode: Fields
  readonly draft: Draft
  readonly validation: Validation
  subschema(schema: unknown): Subschema
  pattern(source: string): Pattern
}

/** The positions are those that `typeOf` returns. */
export const typeNames = ["null", "boolean", "number", "string", "array", "object"] as const
export const integerBit = 1 << typeNames.length

const numberType = 2

const typeOf = (value: unknown): number => {
  if (typeof value === "string") return 3
  if (typeof value === "number") return numberType
  if (typeof value === "boolean") return 1
  return value === null ? 0 : Array.isArray(value) ? 4 : 5
}

export interface Compiled {
  /** A bit for each allowed type, by its position in `typeNames`, and `integerBit`. */
  readonly typeBits: number
  readonly typeReason: string
  /** By position in `typeNames`. */
  readonly checksByType: ReadonlyArray<ReadonlyArray<Check>>
}

export class Subschema {
  private compiled: Compiled | undefined = undefined

  constructor(
    private readonly validation: Validation,
    private readonly compile: () => Compiled
  ) {}

  prepare(): Compiled {
    return (this.compiled ??= this.compile())
  }

  check(value: unknown, parent: unknown, key: string | number, evaluated: Evaluated | undefined): boolean {
    const { checksByType, typeBits, typeReason } = this.compiled ?? this.prepare()
    const { validation } = this
    const type = typeOf(value)
    if ((typeBits & (1 << type)) === 0) {
      const mayBeInteger = type === numberType && (typeBits & integerBit) !== 0
      if (!mayBeInteger || !validation.numbers.isInteger(value as number, parent, key)) return validation.fail(typeReason)
    }
    const checks = checksByType[type]
    if (checks.length === 0) return true
    validation.steps.take(checks.length)
    for (let at = 0; at < checks.length; at++) if (!checks[at](value, parent, key, evaluated)) return false
    return true
  }

  checkMember(parent: Fields | ReadonlyArray<unknown>, key: string | number): boolean {
    return this.check((parent as Fields)[key], parent, key, undefined) || this.validation.failWithin(key)
  }
}
