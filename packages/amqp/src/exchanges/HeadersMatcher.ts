/**
 * `headers`: the binding's arguments are compared with the message's headers [AMQP 3.1.3.4].
 *
 * `x-match` is `all` (also where it is missing), `any`, `all-with-x` or `any-with-x`; without `-with-x` the binding's other arguments
 * that begin with `x-` are passed over. An argument without a value (void) asks that the header be there.
 */
import { AmqpError } from "../codec/ReplyCode.js"
import { type Field, type FieldTable, sameField } from "../codec/FieldTable.js"
import type { Binding } from "./Binding.js"
import type { Matcher, Routed } from "./Matcher.js"
import { work } from "@effectmq/queues/scheduling/Work"

const kinds = ["all", "any", "all-with-x", "any-with-x"]

interface Wanted {
  readonly any: boolean
  readonly fields: ReadonlyArray<readonly [name: string, field: Field]>
}

const kindOf = ({ arguments: given }: Binding): string => {
  const kind = given.get("x-match")
  return kind === undefined ? "all" : String(kind.value)
}

const wantedOf = (binding: Binding): Wanted => {
  const kind = kindOf(binding)
  const withX = kind.endsWith("-with-x")
  const fields = [...binding.arguments].filter(([name]) => name !== "x-match" && (withX || !name.startsWith("x-")))
  return { any: kind.startsWith("any"), fields }
}

export class HeadersMatcher implements Matcher {
  readonly byKeyOnly = false
  private readonly wantedByBinding = new Map<Binding, Wanted>()

  check(binding: Binding): void {
    const kind = binding.arguments.get("x-match")
    if (kind === undefined || (kind.type === "S" && kinds.includes(kind.value))) return
    throw new AmqpError("preconditionFailed", `Invalid x-match field value "${String(kind.value)}"; expected one of ${kinds}`)
  }

  add(binding: Binding): void {
    this.wantedByBinding.set(binding, wantedOf(binding))
  }

  remove(binding: Binding): void {
    this.wantedByBinding.delete(binding)
  }

  match(routed: Routed, found: (binding: Binding) => void): void {
    const headers = routed.headers()
    for (const [binding, { any, fields }] of this.wantedByBinding) {
      work.units += 1 + fields.length
      const fits = ([name, field]: readonly [string, Field]) => isThere(headers, name, field)
      if (any ? fields.some(fits) : fields.every(fits)) found(binding)
    }
  }
}

const isThere = (headers: FieldTable, name: string, wanted: Field): boolean => {
  const header = headers.get(name)
  return header !== undefined && (wanted.type === "V" || sameField(header, wanted))
}
