/**
 * One exchange: what it was declared as, its bindings, and the routes it has found already.
 */
import type { Queue } from "@effectmq/queues/Queue"
import { LargeMap } from "@effectmq/runtime/collections/LargeMap"
import { amqpIdOf } from "@effectmq/schemas/metadata/AmqpDefinition"
import type { FieldTable } from "../codec/FieldTable.js"
import { AmqpError } from "../codec/ReplyCode.js"
import { type Binding, bindingKey } from "./Binding.js"
import { DirectMatcher } from "./DirectMatcher.js"
import { FanoutMatcher } from "./FanoutMatcher.js"
import { HashMatcher } from "./HashMatcher.js"
import { HeadersMatcher } from "./HeadersMatcher.js"
import type { Matcher } from "./Matcher.js"
import { ModulusMatcher } from "./ModulusMatcher.js"
import { RandomMatcher } from "./RandomMatcher.js"
import { RecentHistoryMatcher } from "./RecentHistoryMatcher.js"
import { TopicMatcher } from "./TopicMatcher.js"

export interface ExchangeDeclaration {
  readonly name: string
  readonly type: string
  readonly durable: boolean
  readonly autoDelete: boolean
  /** Only exchanges publish to it. */
  readonly internal: boolean
  readonly arguments: FieldTable
  /** The metadata give a durable exchange a positive id, and the virtual host gives a transient one a negative id. */
  readonly id?: number | undefined
}

/** Where one message goes. */
export interface Route {
  /** Of the virtual host when it was found: another one since then may lead elsewhere. */
  readonly epoch: number
  readonly queues: ReadonlyArray<Queue>
  /** All that it passes. */
  readonly exchanges?: ReadonlyArray<Exchange>
  /** It passes `amq.topic`, whose messages MQTT clients get as well. */
  readonly isShared: boolean
  /** One of its queues is a stream, whose topic has rights of its own. */
  readonly hasForeignTopic?: boolean
  /** The same for every message with this key. */
  readonly isKept: boolean
}

export const delayedType = "x-delayed-message"

const matchers: { readonly [type: string]: ((given: FieldTable, random: () => number) => Matcher) | undefined } = {
  direct: () => new DirectMatcher(),
  fanout: () => new FanoutMatcher(),
  topic: () => new TopicMatcher(),
  headers: () => new HeadersMatcher(),
  "x-consistent-hash": (given) => new HashMatcher(given),
  "x-modulus-hash": () => new ModulusMatcher(),
  "x-recent-history": (given) => new RecentHistoryMatcher(given),
  "x-random": (_, random) => new RandomMatcher(random),
  "x-local-random": (_, random) => new RandomMatcher(random)
}

export const exchangeTypes: ReadonlyArray<string> = [...Object.keys(matchers), delayedType]

/** Where a delayed exchange sends what is due: the type that its argument names. */
const routedType = ({ type, arguments: given }: ExchangeDeclaration): string => {
  if (type !== delayedType) return type
  const delayed = given.get("x-delayed-type")
  if (delayed?.type === "S" && delayed.value !== delayedType && Object.hasOwn(matchers, delayed.value)) return delayed.value
  throw new AmqpError("preconditionFailed", "Invalid argument, 'x-delayed-type' must be an existing exchange type")
}

const matcherOf = (declaration: ExchangeDeclaration, random: () => number): Matcher => {
  const type = routedType(declaration)
  const make = Object.hasOwn(matchers, type) ? matchers[type] : undefined
  if (make === undefined) throw new AmqpError("preconditionFailed", `invalid exchange type '${type}'`)
  return make(declaration.arguments, random)
}

/** Throws what is wrong with a declaration. */
export const checkExchange = (declaration: ExchangeDeclaration): void => {
  matcherOf(declaration, () => 0)
  const alternate = declaration.arguments.get("alternate-exchange")
  if (alternate !== undefined && alternate.type !== "S") {
    throw new AmqpError("preconditionFailed", `invalid type '${alternate.type}' for arg 'alternate-exchange'`)
  }
}

/** Enough for a fleet with a routing key for each device. */
const routesMax = 50_000

export class Exchange {
  /** Set when it leaves the topology. A later exchange of its name is another object. */
  isDeleted = false
  readonly matcher: Matcher
  readonly bindingsByKey: LargeMap<string, Binding>
  /** The number of its bindings whose destination is an exchange. */
  exchangeBindingCount: number
  readonly isDelayed: boolean
  /** From a policy, where the declaration has none. */
  policyAlternate: string | undefined = undefined
  /** An estimate. */
  keptRouteBytes = 0
  private readonly routesByKey = new Map<string, Route>()
  private routesEpoch = 0

  constructor(
    readonly declaration: ExchangeDeclaration,
    random: () => number,
    /** An exchange of the same type, whose bindings this one takes over. */
    predecessor?: Exchange
  ) {
    this.matcher =
      predecessor?.matcher.withArguments?.(declaration.arguments) ?? predecessor?.matcher ?? matcherOf(declaration, random)
    this.bindingsByKey = predecessor?.bindingsByKey ?? new LargeMap()
    this.exchangeBindingCount = predecessor?.exchangeBindingCount ?? 0
    this.isDelayed = declaration.type === delayedType
  }

  get id(): string {
    return amqpIdOf(this.declaration)
  }

  get name(): string {
    return this.declaration.name
  }

  /** The exchange that gets what no binding takes. */
  get alternate(): string | undefined {
    const given = this.declaration.arguments.get("alternate-exchange")
    return given?.type === "S" ? given.value : this.policyAlternate
  }

  bind(binding: Binding, key = bindingKey(binding)): boolean {
    if (this.bindingsByKey.has(key)) return false
    this.bindingsByKey.set(key, binding)
    if (binding.destinationKind === "exchange") this.exchangeBindingCount++
    this.matcher.add(binding)
    return true
  }

  unbind(binding: Binding, key = bindingKey(binding)): boolean {
    const known = this.bindingsByKey.get(key)
    if (known === undefined) return false
    this.bindingsByKey.delete(key)
    if (known.destinationKind === "exchange") this.exchangeBindingCount--
    this.matcher.remove(known)
    return true
  }

  /** The route of a key as it was found at `epoch` of the virtual host. */
  keptRoute(routingKey: string, epoch: number): Route | undefined {
    const route = this.routesByKey.get(routingKey)
    return route?.epoch === epoch ? route : undefined
  }

  /** Returns false if there is no room. Replacing routes instead would keep none long enough if more keys than that take turns. */
  keepRoute(routingKey: string, route: Route): boolean {
    if (route.epoch !== this.routesEpoch) this.forgetRoutes()
    if (this.routesByKey.size >= routesMax) return false
    this.routesEpoch = route.epoch
    this.keptRouteBytes += 256 + routingKey.length + 8 * (route.queues.length + (route.exchanges?.length ?? 0))
    this.routesByKey.set(routingKey, route)
    return true
  }

  forgetRoutes(): void {
    this.routesByKey.clear()
    this.keptRouteBytes = 0
  }
}
