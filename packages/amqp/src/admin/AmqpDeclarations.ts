/**
 * Exchanges, queues and bindings from JSON, for the admin API and the import. They are checked for what the wire format and the channel
 * would refuse a client.
 */
import { awaitCallback } from "@effectmq/runtime/scheduler/awaitCallback"
import type { Field } from "../codec/FieldTable.js"
import { tableFromJson } from "../codec/JsonTable.js"
import { AmqpError } from "../codec/ReplyCode.js"
import { checkNotDefault, checkReserved } from "../connections/hostRights.js"
import { type Binding, bindingKey } from "../exchanges/Binding.js"
import type { QueueDefinition } from "../topology/Definition.js"
import type { ExchangeDeclaration } from "../exchanges/Exchange.js"
import { policyKeyProblem } from "../topology/Policies.js"
import type { HostedQueue } from "../topology/Topology.js"
import { guarded } from "../codec/guarded.js"
import { Gathering } from "@effectmq/queues/publishing/Gathering"
import type { VirtualHost } from "../hosts/VirtualHost.js"
import type { Done } from "../hosts/HostPorts.js"
import { engineArgument } from "../queue/QueueArguments.js"
import type { AmqpBindingBody } from "@effectmq/schemas/admin/Amqp"
import { problemOf, ShardEngines } from "@effectmq/storage/ShardEngines"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import { badRequest } from "@effectmq/admin/http/AdminRequest"
import { asked, isDetached } from "./AmqpHost.js"

type FromJson<A> = Omit<A, "arguments"> & { readonly arguments: object }

const shortTextBytesMax = 255
const depthMax = 16

const fits = (name: string): boolean => Buffer.byteLength(name) <= shortTextBytesMax

const keysFit = (value: unknown, depth: number): boolean =>
  typeof value !== "object" ||
  value === null ||
  (depth < depthMax && Object.entries(value).every(([key, one]) => fits(key) && keysFit(one, depth + 1)))

/** The arguments as a table, if AMQP can carry them and the name. */
export const checkedTable = (given: object, name = "") =>
  fits(name) && keysFit(given, 0)
    ? Effect.succeed(tableFromJson(given))
    : Effect.fail(badRequest(`names and keys have at most ${shortTextBytesMax} bytes, and arguments at most ${depthMax} levels`))

export const declareExchange = (host: VirtualHost, given: FromJson<ExchangeDeclaration>) =>
  Effect.flatMap(checkedTable(given.arguments, given.name), (table) =>
    asked((done) => {
      if (host.topology.exchange(given.name) === undefined) checkReserved("exchange", given.name)
      if (!given.durable && isDetached(host)) {
        throw new AmqpError("resourceError", "a transient exchange needs the node of its virtual host")
      }
      host.declareExchange({ ...given, arguments: table }, done)
    })
  )

/** Whoever asks here is no connection. */
const nobody = {}

export const declareQueue = (host: VirtualHost, given: FromJson<QueueDefinition>) =>
  Effect.flatMap(checkedTable(given.arguments, given.name), (table) =>
    asked<HostedQueue>((done) => {
      if (host.topology.queue(given.name) === undefined) checkReserved("queue", given.name)
      host.declareQueue(host.withDefaultType({ ...given, arguments: table }), undefined, nobody, done)
    })
  )

const checkEnds = (host: VirtualHost, { destination, destinationKind, source }: AmqpBindingBody | Binding): void => {
  host.exchangeNamed(source)
  if (destinationKind === "exchange") host.exchangeNamed(destination)
  else host.queueNamed(destination, nobody)
}

/** It is given the equal binding that exists, if one does. */
type BindersOf = (known: Binding | undefined) => Binding["binders"]

const beginBinding = (host: VirtualHost, binding: Binding, bindersOf: BindersOf, done: Done): void => {
  checkEnds(host, binding)
  checkNotDefault(binding.source)
  checkNotDefault(binding.destination)
  const binders = bindersOf(host.exchangeNamed(binding.source).bindingsByKey.get(bindingKey(binding)))
  host.bind({ ...binding, binders }, done)
}

export const bind = (host: VirtualHost, given: AmqpBindingBody, bindersOf: BindersOf = () => undefined) =>
  Effect.flatMap(checkedTable(given.arguments, given.routingKey), (table) =>
    asked((done) => beginBinding(host, { ...given, arguments: table }, bindersOf, done))
  )

/** Makes bindings with as few changes of the metadata as possible. Returns those that were not made, for which `bind` tells the reason. */
export const bindAll = (host: VirtualHost, all: ReadonlyArray<AmqpBindingBody>, bindersOf: BindersOf) =>
  awaitCallback<ReadonlyArray<AmqpBindingBody>>((resume) => {
    const made = new Set<AmqpBindingBody>()
    const answers = new Gathering(
      all.length + 1,
      { settled: () => resume(Effect.succeed(all.filter((one) => !made.has(one)))) },
      0
    )
    host.bindTogether(() => {
      for (const given of all) {
        const done: Done = (error) => {
          if (error === undefined) made.add(given)
          answers.settled(0, true)
        }
        if (!fits(given.routingKey) || !keysFit(given.arguments, 0)) answers.settled(0, true)
        else guarded(done, () => beginBinding(host, { ...given, arguments: tableFromJson(given.arguments) }, bindersOf, done))
      }
    })
    answers.settled(0, true)
  })

export const unbind = (host: VirtualHost, given: AmqpBindingBody) =>
  Effect.flatMap(checkedTable(given.arguments), (table) =>
    asked((done) => {
      checkEnds(host, given)
      host.unbind({ ...given, arguments: table }, done)
    })
  )

/** Why a policy cannot have that key with that value on this broker; undefined where it can. */
export const policyProblem = (key: string, field: Field): Effect.Effect<string | undefined> =>
  Effect.map(Effect.serviceOption(ShardEngines), (engines) =>
    key === engineArgument && field.type === "S" && Option.isSome(engines)
      ? problemOf(engines.value, field.value, { durability: "fsync", cleanup: "delete" })?.message
      : policyKeyProblem(key, field)
  )
