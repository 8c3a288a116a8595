/**
 * Verifies chains against a tenant's rules, and keeps them valid where an interceptor changes the payload.
 */
import * as Interceptor from "@effectmq/messaging/Interceptor"
import type { Image } from "@effectmq/metadata/core/Image"
import * as Definitions from "@effectmq/metadata/Definitions"
import type { MetadataService } from "@effectmq/metadata/Metadata"
import { rules } from "@effectmq/schemas/metadata/Rule"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { chainHeader, markOf, signChain, verifyChain } from "../core/Chain.js"

/** By the set of a tenant's rules, which is another object when one changes. */
const runsBySet = new WeakMap<object, ReadonlyMap<string, string>>()

export const verifiedChain = (image: Image, tenant: string, header: string | undefined, payload: Buffer | undefined) => {
  if (header === undefined) return undefined
  const set = image.definitions.setOf(rules.kind, tenant)
  const runs =
    runsBySet.get(set) ?? new Map(Definitions.list(image, rules, tenant).map(({ value }) => [markOf(value.run), value.run]))
  runsBySet.set(set, runs)
  return verifyChain(header, payload, (mark) => runs.get(mark))
}

/** One interceptor before all others verifies the chain, and one after them signs it for the new payload. */
export const resignChains = (metadata: MetadataService): Layer.Layer<never> => {
  const verified = new WeakMap<Interceptor.MessageView, NonNullable<ReturnType<typeof verifiedChain>>>()
  const hasRules = ({ tenant }: Interceptor.MessageSource) => Definitions.count(metadata.image(), rules, tenant) > 0
  const around = (others: ReadonlyArray<Interceptor.Interceptor>) => {
    const wanted = {
      isActive: () => others.some((one) => one.isActive?.() !== false),
      appliesTo: hasRules
    }
    return Layer.merge(
      Interceptor.layer({
        ...wanted,
        name: "rule-chains-verify",
        order: -Number.MAX_SAFE_INTEGER,
        intercept: ({ messages, tenant }) => {
          for (const message of messages) {
            const header = message.header(chainHeader)
            const found = header === undefined ? undefined : verifiedChain(metadata.image(), tenant, header, message.payload)
            if (found !== undefined) verified.set(message, found)
          }
        }
      }),
      Interceptor.layer({
        ...wanted,
        name: "rule-chains-sign",
        order: Number.MAX_SAFE_INTEGER,
        intercept: ({ messages }) => {
          for (const message of messages) {
            const found = verified.get(message)
            const header = found && signChain(found.chain, found.run, message.payload)
            if (found !== undefined && header !== message.header(chainHeader))
              message.change({ headers: { [chainHeader]: header } })
          }
        }
      })
    )
  }
  return Layer.unwrapEffect(Effect.map(Interceptor.all, (others) => (others.length === 0 ? Layer.empty : around(others))))
}
