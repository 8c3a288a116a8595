/**
 * `headers`: the binding's arguments are compared with the message's headers [AMQP 3.1.3.4].
 *
 * `x-match` is `all` (also where it is missing), `any`, `all-with-x` or `any-with-x`; without `-with-x` the binding's other arguments
 * that begin with `x-` are passed over. An argument without a value (void) asks that the header be there.
 *
 * Bindings are indexed by the name and the value of their arguments, so a message is compared only with those that one of its headers finds.
 */
import { LargeMap } from "@effectmq/runtime/collections/LargeMap"
import { AmqpError } from "../codec/ReplyCode.js"
import { type Field, type FieldTable, sameField } from "../codec/FieldTable.js"
import type { Binding } from "./Binding.js"
import { BindingLists, type Matcher, type Routed } from "./Matcher.js"
import { work } from "@effectmq/queues/scheduling/Work"

const kinds = ["all", "any", "all-with-x", "any-with-x"]

type Condition = readonly [name: string, field: Field]

interface Wanted {
  readonly any: boolean
  readonly conditions: ReadonlyArray<Condition>
  /** The conditions under which it is indexed. A message that matches the binding meets at least one of them. */
  readonly indexed: ReadonlyArray<Condition>
}

/** The key of the conditions that ask only for the header, or for a value that is no primitive. */
const anyValue = undefined

type IndexKey = string | number | bigint | boolean | typeof anyValue

/** Equal fields have the same key. Fields of different types may have the same key too. */
const indexKeyOf = ({ value }: Field): IndexKey => (typeof value === "object" ? anyValue : value)

const kindOf = ({ arguments: given }: Binding): string => {
  const kind = given.get("x-match")
  return kind === undefined ? "all" : String(kind.value)
}

const isMet = (headers: FieldTable, [name, wanted]: Condition): boolean => {
  const header = headers.get(name)
  return header !== undefined && (wanted.type === "V" || sameField(header, wanted))
}

/** Whether the binding matches, and is to be reported for the header `name`. With `any`, that is only so for its first condition that is met. */
const matchesAt = ({ any, conditions }: Wanted, headers: FieldTable, name: string): boolean => {
  work.units += 1 + conditions.length
  for (const condition of conditions) {
    if (isMet(headers, condition) === any) return any && condition[0] === name
  }
  return !any
}

export class HeadersMatcher implements Matcher {
  readonly byKeyOnly = false
  private readonly wantedByBinding = new Map<Binding, Wanted>()
  private readonly listsByName = new LargeMap<string, BindingLists<IndexKey>>()
  /** Bindings with `all` and no condition, which every message matches. */
  private readonly unconditional = new Set<Binding>()

  check(binding: Binding): void {
    const kind = binding.arguments.get("x-match")
    if (kind === undefined || (kind.type === "S" && kinds.includes(kind.value))) return
    throw new AmqpError("preconditionFailed", `Invalid x-match field value "${String(kind.value)}"; expected one of ${kinds}`)
  }

  add(binding: Binding): void {
    const kind = kindOf(binding)
    const [any, withX] = [kind.startsWith("any"), kind.endsWith("-with-x")]
    const conditions = [...binding.arguments].filter(([name]) => name !== "x-match" && (withX || !name.startsWith("x-")))
    const indexed = any || conditions.length === 0 ? conditions : [this.rarestOf(conditions)]
    this.wantedByBinding.set(binding, { any, conditions, indexed })
    if (!any && conditions.length === 0) this.unconditional.add(binding)
    for (const [name, field] of indexed) {
      const lists = this.listsByName.get(name) ?? new BindingLists<IndexKey>()
      this.listsByName.set(name, lists)
      lists.add(indexKeyOf(field), binding)
    }
  }

  remove(binding: Binding): void {
    for (const [name, field] of this.wantedByBinding.get(binding)?.indexed ?? []) {
      const lists = this.listsByName.get(name)
      lists?.remove(indexKeyOf(field), binding)
      if (lists?.isEmpty) this.listsByName.delete(name)
    }
    this.wantedByBinding.delete(binding)
    this.unconditional.delete(binding)
  }

  match(routed: Routed, found: (binding: Binding) => void): void {
    const headers = routed.headers()
    work.units += this.unconditional.size + headers.size
    for (const binding of this.unconditional) found(binding)
    let name = ""
    const compare = (binding: Binding) => {
      const wanted = this.wantedByBinding.get(binding)
      if (wanted !== undefined && matchesAt(wanted, headers, name)) found(binding)
    }
    for (const header of headers) {
      name = header[0]
      const [lists, key] = [this.listsByName.get(name), indexKeyOf(header[1])]
      lists?.each(key, compare)
      if (key !== anyValue) lists?.each(anyValue, compare)
    }
  }

  /** The condition under which the fewest bindings are indexed. Arguments that most bindings share then do not make the lists long. */
  private rarestOf(conditions: ReadonlyArray<Condition>): Condition {
    const countOf = ([name, field]: Condition) => this.listsByName.get(name)?.countOf(indexKeyOf(field)) ?? 0
    return conditions.reduce((rarest, condition) => (countOf(condition) < countOf(rarest) ? condition : rarest))
  }
}
