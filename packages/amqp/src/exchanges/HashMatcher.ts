/**
 * `x-consistent-hash`: each message takes one of the bindings, the same for the same key; the binding's key is its weight, a whole
 * number from 1 on. With the exchange's argument `hash-header` or `hash-property` that is hashed instead of the routing key.
 *
 * Rendezvous hashing: every binding draws a number from the key and its own name, weighted, and the highest wins. So a binding that comes
 * or goes moves only the keys that it gets or had.
 */
import { crc32c } from "@effectmq/bytes/Crc32c"
import { AmqpError } from "../codec/ReplyCode.js"
import type { FieldTable } from "../codec/FieldTable.js"
import type { Binding } from "./Binding.js"
import { BindingSet, type Matcher, type Routed } from "./Matcher.js"
import { work } from "@effectmq/queues/scheduling/Work"

const properties = ["correlation_id", "message_id", "timestamp"]

/** What the exchange hashes; undefined: the routing key. @throws AmqpError */
const hashedBy = (given: FieldTable): ((routed: Routed) => string) | undefined => {
  const header = given.get("hash-header")
  const property = given.get("hash-property")
  if (header === undefined && property === undefined) return undefined
  if (header !== undefined && property !== undefined) {
    throw new AmqpError("preconditionFailed", "hash-header and hash-property are mutually exclusive")
  }
  if (property !== undefined) {
    const name = String(property.value)
    if (!properties.includes(name)) throw new AmqpError("preconditionFailed", `Unsupported property: ${name}`)
    return (routed) => routed.property(name) ?? ""
  }
  const name = String((header as { readonly value: unknown }).value)
  return (routed) => String(routed.headers().get(name)?.value ?? "")
}

export class HashMatcher implements Matcher {
  readonly byKeyOnly: boolean
  private readonly hashed: (routed: Routed) => string

  constructor(
    given: FieldTable,
    /** One binding of a queue counts: the first. */
    private readonly bindings = new BindingSet()
  ) {
    const hashed = hashedBy(given)
    this.byKeyOnly = hashed === undefined
    this.hashed = hashed ?? ((routed) => routed.routingKey)
  }

  withArguments(given: FieldTable): Matcher {
    return new HashMatcher(given, this.bindings)
  }

  check({ routingKey }: Binding): void {
    if (!/^\d+$/.test(routingKey) || Number(routingKey) < 1) {
      throw new AmqpError(
        "preconditionFailed",
        `The binding key must be a non-negative integer greater than zero, got: ${routingKey}`
      )
    }
  }

  add(binding: Binding): void {
    this.bindings.add(binding)
  }

  remove(binding: Binding): void {
    this.bindings.remove(binding)
  }

  match(routed: Routed, found: (binding: Binding) => void, isLive?: (binding: Binding) => boolean): void {
    const key = this.hashed(routed)
    let best: Binding | undefined
    let bestScore = Number.NEGATIVE_INFINITY
    const seen = new Set<string>()
    for (const binding of this.bindings.list) {
      work.units += 4 + (key.length >> 6)
      const name = `${binding.destinationKind}/${binding.destination}`
      if (seen.has(name)) continue
      seen.add(name)
      const score = -Number(binding.routingKey) / Math.log(drawn(`${name}\u0000${key}`))
      if (score > bestScore && isLive?.(binding) !== false) {
        best = binding
        bestScore = score
      }
    }
    if (best !== undefined) found(best)
  }
}

/** A number of 32 bits; CRC alone gives keys that differ in little numbers that do as well, so it is mixed. */
export const hashOf = (name: string): number => {
  let hash = crc32c(Buffer.from(name))
  hash = Math.imul(hash ^ (hash >>> 16), 0x85ebca6b)
  hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2ae35)
  return (hash ^ (hash >>> 16)) >>> 0
}

/** Between 0 and 1, both excluded. */
const drawn = (name: string): number => (hashOf(name) + 1) / 4294967298
