/**
 * Verifies chains against a tenant's rules, keeps clients from repeating them, and keeps them valid where an interceptor changes the payload.
 */
import * as Interceptor from "@effectmq/messaging/Interceptor"
import { headerBytes } from "@effectmq/messaging/messages/MessageHeaders"
import type { Image } from "@effectmq/metadata/core/image/Image"
import * as Definitions from "@effectmq/metadata/Definitions"
import type { MetadataService } from "@effectmq/metadata/Metadata"
import { connectors } from "@effectmq/schemas/metadata/Connector"
import { rules } from "@effectmq/schemas/metadata/Rule"
import { userHeaderFromStored } from "@effectmq/schemas/record/Headers"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import {
  afterReturn,
  chainHeader,
  isOutOfReturns,
  markOf,
  signChain,
  signerOf,
  tooManyReturns,
  verifyChain
} from "../core/Chain.js"

/** By the set of a tenant's rules, which is another object when one changes. */
const runsBySet = new WeakMap<object, ReadonlyMap<string, string>>()

const runsByMark = (image: Image, tenant: string): ReadonlyMap<string, string> => {
  const set = image.definitions.setOf(rules.kind, tenant)
  const runs =
    runsBySet.get(set) ?? new Map(Definitions.list(image, rules, tenant).map(({ value }) => [markOf(value.run), value.run]))
  runsBySet.set(set, runs)
  return runs
}

export const verifiedChain = (image: Image, tenant: string, header: string | undefined, payload: Buffer | undefined) =>
  header === undefined ? undefined : verifyChain(header, payload, (mark) => runsByMark(image, tenant).get(mark))

const connectorPrefix = "$connector/"

/**
 * Rules, dead letters and shovels with a local source continue a chain. A client may choose the id of a rule, the admin API publishes for
 * its caller, and other connectors for the clients of another broker.
 */
const mayContinue = (image: Image, { cause, clientId, isFromBroker, tenant }: Interceptor.MessageSource): boolean => {
  if (cause === "dead-letter") return true
  if (isFromBroker !== true) return false
  if (!clientId.startsWith(connectorPrefix)) return clientId.startsWith("$rule/")
  const options = Definitions.get(image, connectors, tenant, clientId.slice(connectorPrefix.length))?.value.options
  return options?.type === "shovel" && options.from?.url === undefined
}

/** A Kafka record's `user.effectmq-rules` loses its prefix on the way to the shared topics. */
const chainHeadersOf = ({ headers }: Interceptor.MessageView) =>
  headers
    .filter(({ name }) => userHeaderFromStored(name) === chainHeader)
    .map(({ name, value }) => ({ name, text: headerBytes(value).toString() }))

/**
 * Replaces this tenant's chains in what clients publish by the count of returns, and refuses a message at that count's limit. Chains of
 * another broker stay: its bridge is a client here, and may take the message back. It keeps in `tenants` those that have rules.
 */
const removeFromClients = (metadata: MetadataService, tenants: Set<string>) =>
  Effect.gen(function* () {
    const stop = Definitions.follow(metadata, rules, (changes, image) => {
      for (const { tenant } of changes) {
        if (Definitions.count(image, rules, tenant) > 0) tenants.add(tenant)
        else tenants.delete(tenant)
      }
    })
    yield* Effect.addFinalizer(() => Effect.sync(stop))
    const isOurs = (tenant: string, header: string) => runsByMark(metadata.image(), tenant).has(signerOf(header))
    const interceptor: Interceptor.Interceptor = {
      name: "rule-chains-remove",
      order: -Number.MAX_SAFE_INTEGER,
      onlyWithHeader: chainHeader,
      isActive: () => tenants.size > 0,
      appliesTo: (source) => tenants.has(source.tenant) && !mayContinue(metadata.image(), source),
      intercept: ({ messages, tenant }) => {
        for (const message of messages) {
          for (const { name, text } of chainHeadersOf(message)) {
            if (!isOurs(tenant, text)) continue
            if (isOutOfReturns(text)) message.refuse("invalid", tooManyReturns)
            else message.change({ headers: { [name]: afterReturn(text) } })
          }
        }
      },
      explain: ({ tenant }, message) =>
        chainHeadersOf(message).some(({ text }) => isOurs(tenant, text) && isOutOfReturns(text))
          ? [{ name: "rule chains", verdict: "stops", reason: tooManyReturns }]
          : []
    }
    return interceptor
  })

/** Where there are other interceptors, one before them verifies the chain, and one after them signs it for the new payload. */
export const guardChains = (metadata: MetadataService): Layer.Layer<never> => {
  const verified = new WeakMap<Interceptor.MessageView, NonNullable<ReturnType<typeof verifiedChain>>>()
  const tenants = new Set<string>()
  const mayHaveChain = (source: Interceptor.MessageSource) => tenants.has(source.tenant) && mayContinue(metadata.image(), source)
  const around = (others: ReadonlyArray<Interceptor.Interceptor>) => {
    const wanted = {
      onlyWithHeader: chainHeader,
      isActive: () => tenants.size > 0 && others.some(Interceptor.isActive),
      appliesTo: mayHaveChain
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
  return Layer.merge(
    Interceptor.layerEffect(removeFromClients(metadata, tenants)),
    Layer.unwrap(Effect.map(Interceptor.all, (others) => (others.length === 0 ? Layer.empty : around(others))))
  )
}
