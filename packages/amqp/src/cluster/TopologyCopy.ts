/**
 * Applies the definitions that a home sends to the topology of a mirror.
 *
 * A new home sends all definitions again. Objects that are unchanged keep their identity, so routes and consumers are not disturbed. Objects
 * that it has not sent are removed afterwards.
 */
import { thresholds } from "@effectmq/runtime/Thresholds"
import { RemoteQueue } from "@effectmq/queues/links/client/RemoteQueue"
import { LargeMap } from "@effectmq/runtime/collections/LargeMap"
import { amqpIdOf } from "@effectmq/schemas/metadata/AmqpDefinition"
import type { SentQueue } from "@effectmq/schemas/rpc/HostLink"
import type { AmqpMessage } from "../messages/AmqpMessage.js"
import { definitionKey } from "../Definitions.js"
import type { Definition, QueueDefinition } from "../topology/Definition.js"
import type { ExchangeDeclaration } from "../exchanges/Exchange.js"
import { policyFor } from "../topology/Policies.js"
import { RecentHistoryMatcher } from "../exchanges/RecentHistoryMatcher.js"
import { type HostedQueue, isKept } from "../topology/Topology.js"
import type { VirtualHost } from "../hosts/VirtualHost.js"
import type { HostPorts } from "../hosts/HostPorts.js"
import { declarationOf } from "../queue/QueueArguments.js"
import type { QueueLinks } from "./QueueLinks.js"

export interface TopologyCopyPorts extends Pick<HostPorts, "settingsOf" | "find"> {
  readonly tenant: string
  readonly links: QueueLinks
  readonly want: (queue: string) => void
  ownerOf(number: number): object
  remember(exchange: string, message: AmqpMessage): void
  readonly consumed: (queue: RemoteQueue) => void
  queueRemoved(hosted: HostedQueue): void
}

/** Every queue of a mirror is a proxy. */
export const proxyOf = ({ queue }: HostedQueue): RemoteQueue => queue as RemoteQueue

/** The proxy of a transient auto-delete queue, which reports its first consumer. */
class AutoDeleteProxy extends RemoteQueue {
  consumed: TopologyCopyPorts["consumed"] | undefined

  override consume(...given: Parameters<RemoteQueue["consume"]>): ReturnType<RemoteQueue["consume"]> {
    if (!this.hadConsumer) this.consumed?.(this)
    this.hadConsumer = true
    return super.consume(...given)
  }
}

export class TopologyCopy {
  /** While a new home sends its definitions: the keys of those that have arrived. */
  private renewed: LargeMap<string, true> | undefined

  constructor(
    private readonly host: VirtualHost,
    private readonly ports: TopologyCopyPorts
  ) {}

  beginRenewal(): void {
    this.renewed = new LargeMap()
  }

  abortRenewal(): void {
    this.renewed = undefined
  }

  /** Removes the objects that the new home has not sent. Changes may arrive between the steps. */
  *endRenewal(): Generator<void> {
    const { renewed } = this
    if (renewed === undefined) return
    for (const definition of this.definitions()) {
      if (!renewed.has(definitionKey(definition))) this.removeMissing(definition)
      yield
      if (this.renewed !== renewed) return
    }
    this.renewed = undefined
  }

  put(definition: Definition, sent: SentQueue | undefined): void {
    const { topology } = this.host
    this.renewed?.set(definitionKey(definition), true)
    if (definition.kind === "queue") return sent && this.putQueue(definition.queue, sent)
    if (definition.kind === "exchange") this.putExchange(definition.exchange)
    else if (definition.kind === "policy") this.host.apply({ change: "put", definition })
    else if (!topology.bind(definition.binding)) topology.rebind(definition.binding)
  }

  /** The home sends the removal of every binding, so those of an object that has very many can wait for that. */
  remove(definition: Definition): void {
    const { topology } = this.host
    if (definition.kind === "queue") this.removeQueue(definition.queue.name, "deleted")
    else if (definition.kind === "binding") topology.unbind(definition.binding)
    else if (definition.kind === "exchange") topology.removeExchange(definition.exchange.name, thresholds.bindingsAtOnce)
    else this.host.apply({ change: "deleted", definition })
  }

  /** Bindings come first, so that no later step has to remove many at once. */
  private *definitions(): Generator<Definition> {
    const { policies, topology } = this.host
    for (const binding of topology.eachBinding()) yield { kind: "binding", binding }
    for (const { definition } of topology.queuesByName.values()) yield { kind: "queue", queue: definition }
    for (const { declaration } of topology.exchangesByName.values()) yield { kind: "exchange", exchange: declaration }
    for (const policy of [...policies]) yield { kind: "policy", policy }
  }

  /** A queue that is still stored has only failed to open, so the publishes that wait for it must not be confirmed. */
  private removeMissing(definition: Definition): void {
    if (definition.kind !== "queue") return this.remove(definition)
    this.removeQueue(definition.queue.name, this.ports.find?.(definition) === undefined ? "deleted" : "closed")
  }

  private removeQueue(name: string, end: "deleted" | "closed"): void {
    const { topology } = this.host
    const hosted = topology.queuesByName.get(name)
    if (hosted === undefined) return
    topology.removeQueue(name, thresholds.bindingsAtOnce)
    this.ports.queueRemoved(hosted)
    proxyOf(hosted).close(end)
  }

  private putExchange(exchange: ExchangeDeclaration): void {
    const { host } = this
    const { topology } = host
    const { name } = exchange
    if (topology.exchange(name)?.id === amqpIdOf(exchange)) return
    topology.removeExchange(name)
    // A mirror that connects while the home replaces an exchange has missed the removal of some of its bindings.
    for (const binding of topology.bindingsOf("exchange", name)) topology.unbind(binding)
    host.apply({ change: "put", definition: { kind: "exchange", exchange } })
    const { matcher } = host.exchangeNamed(name)
    if (matcher instanceof RecentHistoryMatcher) matcher.passOn = (message) => this.ports.remember(name, message)
  }

  private putQueue(definition: QueueDefinition, sent: SentQueue): void {
    const { host, ports } = this
    const { topology } = host
    const { name } = definition
    const known = topology.queuesByName.get(name)
    if (known !== undefined && isSameQueue(known, definition, sent)) return void (proxyOf(known).id = sent.id)
    this.removeQueue(name, "deleted")
    // The former home may have left before it had removed all bindings of an earlier queue of this name.
    if (this.renewed !== undefined) for (const binding of topology.bindingsTo("queue", name)) topology.unbind(binding)
    const declaration = {
      ...declarationOf(definition),
      settings: ports.settingsOf(definition, policyFor(host.policies, definition))
    }
    const facts = ports.links.streamFacts(ports.tenant, name, sent)
    const Kind = definition.autoDelete && !definition.durable && sent.owner === undefined ? AutoDeleteProxy : RemoteQueue
    const queue = new Kind(declaration, sent.id, ports.links.link(sent.group), facts, undefined, ports.want)
    if (definition.placement === undefined) queue.tenant = ports.tenant
    queue.hadConsumer = sent.hadConsumer === true
    if (queue instanceof AutoDeleteProxy) queue.consumed = ports.consumed
    const owner = sent.owner === undefined ? undefined : ports.ownerOf(sent.owner)
    topology.addQueue({ id: sent.id, isDeleted: false, definition, queue, owner })
  }
}

/** A stored queue without an id of its own gets a random one from each home. */
const isSameQueue = (known: HostedQueue, definition: QueueDefinition, sent: SentQueue): boolean =>
  proxyOf(known).id === sent.id ||
  (isKept(known) && definition.durable && sent.owner === undefined && amqpIdOf(known.definition) === amqpIdOf(definition))
