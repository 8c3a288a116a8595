/**
 * Carries values through JSON text that is parsed again at once, as a payload template is before a schema encodes it. JSON would drop the
 * unit of a time and turn bytes into Base64, so each such value is written as a token, and is put back after parsing.
 */
import { Decimal } from "@effectmq/registry/logical/Decimal"
import { LogicalValue } from "@effectmq/registry/logical/LogicalValue"
import { TimeCount } from "@effectmq/registry/logical/TimeCount"
import { TimeValue } from "@effectmq/registry/logical/TimeValue"
import { stringifyExact } from "@effectmq/schemas/json/ExactJson"
import type { Frame } from "./Frame.js"
import { fail, isMap, limits, parseJson, setField, unwrapped } from "./Values.js"

export class TypedJson {
  private readonly valuesByToken = new Map<string, unknown>()
  /** It is random, so that no text of a message can pass for a token. */
  private prefix: string | undefined

  constructor(private readonly frame: Frame) {}

  /** @throws RuleError */
  write(value: unknown): string {
    return stringifyExact(value, { replace: (part, depth) => this.replace(part, depth) })
  }

  /** @throws RuleError */
  parse(text: string): unknown {
    const value = parseJson(text, "the payload")
    return this.valuesByToken.size === 0 ? value : this.restored(value, 0)
  }

  private replace(given: unknown, depth: number): unknown {
    const [meaning, written] = [unwrapped(given), this.frame.replace(given, depth)]
    if (meaning instanceof TimeValue || meaning instanceof Decimal || given instanceof TimeCount) return this.tokenOf(given)
    // A field of bytes gets the bytes, and any other field gets their JSON form.
    return Buffer.isBuffer(meaning) ? this.tokenOf(new LogicalValue("bytes", written, meaning)) : written
  }

  private tokenOf(value: unknown): string {
    this.prefix ??= `${this.frame.environment.random()}/`
    const token = this.prefix + this.valuesByToken.size
    this.valuesByToken.set(token, value)
    return token
  }

  private restored(value: unknown, depth: number): unknown {
    if (typeof value === "string") return this.valuesByToken.get(value) ?? value
    // The template can nest a value that is itself at the limit.
    if (depth > 2 * limits.depthMax) fail(`a value is nested deeper than ${2 * limits.depthMax}`)
    if (Array.isArray(value)) return value.map((item) => this.restored(item, depth + 1))
    if (isMap(value)) for (const [name, item] of Object.entries(value)) setField(value, name, this.restored(item, depth + 1))
    return value
  }
}
