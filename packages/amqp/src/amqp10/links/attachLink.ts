/**
 * attach [AMQP-1.0 2.7.3]: finds or creates the node that the terminus names, checks the client's rights, and builds the link and its answer.
 */
import { emptyTable } from "../../codec/FieldTable.js"
import { AmqpError } from "../../codec/ReplyCode.js"
import { newReplyName, replyAddress, replyTakerOf } from "../../publishing/replies.js"
import type { HostedQueue } from "../../topology/Topology.js"
import type { Done } from "../../hosts/HostPorts.js"
import { awaitRights, connectionEnded } from "../../access/awaitRights.js"
import { bindingToMake, queueToDeclare, refusalToConsume } from "../../connections/hostRights.js"
import { work, workUnits } from "@effectmq/queues/scheduling/Work"
import { actAs } from "../actAs.js"
import { type Address, parseAddress, queueAddress } from "../../messages/amqp10/Address.js"
import { Amqp10Error, asAmqp10Error } from "../../codec/amqp10/Amqp10Error.js"
import { type Composite, composite, compositeOf, type FieldsOf } from "../../codec/amqp10/Composite.js"
import { integerOf, lookUp, string, textOf, type Value } from "../../codec/amqp10/Value.js"
import { sourceFilters } from "../filter/SourceFilters.js"
import { streamConsumersMaxOf } from "../../limits.js"
import { checkLimit } from "../../codec/amqp10/limits.js"
import { ManagementLink } from "../management/ManagementLink.js"
import type { Link, LinkSession } from "../Peer.js"
import { settlingOf } from "../SentDeliveries.js"
import { ConsumerLink, inExclusiveUse } from "./ConsumerLink.js"
import { CoordinatorLink, coordinatorCapabilities } from "./CoordinatorLink.js"
import type { IncomingLink } from "./IncomingLink.js"
import { PublisherLink } from "./PublisherLink.js"
import { ReplyLink } from "./ReplyLink.js"

export interface AttachingSession extends LinkSession {
  /** The links that the management node answers on. */
  readonly managementByName: Map<string, ReplyLink>
}

export type Attached = { readonly link: Link; readonly answer: Value } | Amqp10Error

type Terminus = Composite<"source"> | Composite<"target">

const SettleMode = { settled: 1 } as const

const notImplemented = (description: string) => new Amqp10Error("amqp:not-implemented", description)
const has = ({ capabilities }: Terminus, capability: string): boolean => capabilities?.includes(capability) === true

/** Has no terminus on the broker's side; a detach with the error follows [AMQP-1.0 2.6.3]. */
export const refusalOf = ({ handle, name, role }: Composite<"attach">): Value =>
  composite("attach", { name, handle, role: !role, initialDeliveryCount: role ? 0 : undefined })

/** A plain name is a key of `amq.topic` where the client says that it is a topic, as JMS does. */
const addressOf = (terminus: Terminus): Address | undefined => {
  if (terminus.address === undefined) return undefined
  const text = textOf(terminus.address) ?? ""
  const address = parseAddress(text)
  if (address === undefined) throw new Amqp10Error("amqp:invalid-field", `'${text}' is not a valid address`)
  if (address.kind !== "queue" || !address.isPlain || !has(terminus, "topic")) return address
  if (terminus.kind === "source" && (terminus.durable > 0 || has(terminus, "shared")))
    throw notImplemented("durable and shared subscriptions are not supported: bind a queue to amq.topic")
  return { kind: "exchange", exchange: "amq.topic", routingKey: address.queue, isOld: true }
}

// Callbacks that live as long as a link are made out here. One made in a method of `Attaching` would keep the whole decoded attach.
const queueDeleter = (session: LinkSession, hosted: HostedQueue) => () => session.client.host.deleteQueue(hosted, () => {})

const managementReplies = (session: AttachingSession, name: string) => () => session.managementByName.get(name)

const managementReplyLink = (session: AttachingSession, attach: Composite<"attach">): ReplyLink => {
  const { name } = attach
  const { managementByName } = session
  const link: ReplyLink = new ReplyLink(session, attach, () => {
    if (managementByName.get(name) === link) managementByName.delete(name)
  })
  managementByName.set(name, link)
  return link
}

const directReplyLink = (session: LinkSession, attach: Composite<"attach">, name: string): ReplyLink => {
  const { repliesByName } = session.peer.context
  const link = new ReplyLink(session, attach, () => repliesByName.delete(name))
  repliesByName.set(name, { host: session.client.host, reply: (message) => void link.reply(message) })
  return link
}

class Attaching {
  /** Deletes the queue that was made for this link. */
  private cleanUp: (() => void) | undefined = undefined
  /** It stays the same if a step is repeated after it has waited for a right. */
  private temporaryName: string | undefined = undefined

  constructor(
    private readonly session: AttachingSession,
    private readonly attach: Composite<"attach">,
    private readonly done: (result: Attached) => void
  ) {}

  /** Runs a step, whose error refuses the link. */
  step(act: () => void): void {
    try {
      const { client, peer } = this.session
      const learning = awaitRights(client.rights, () => actAs(peer, act))
      void learning?.then(() => this.step(peer.opened === undefined ? connectionEnded : act))
    } catch (error) {
      this.cleanUp?.()
      this.done(asAmqp10Error(error))
    }
  }

  /** The next step, once the virtual host has answered. */
  private next<A>(act: (value: A) => void): Done<A> {
    work.units += workUnits.slowMethod
    return (error, value) =>
      this.step(() => {
        if (error !== undefined) throw error
        act(value as A)
      })
  }

  begin(): void {
    const { role, source, target, unsettled } = this.attach
    if (unsettled !== undefined && unsettled.length > 0) throw notImplemented("link recovery is not supported")
    const terminus = compositeOf(role ? source : target)
    if (role && terminus?.kind === "source") this.fromSource(terminus)
    else if (!role && terminus?.kind === "target") this.toTarget(terminus)
    else if (!role && terminus?.kind === "coordinator") {
      const link = new CoordinatorLink(this.session, this.attach)
      this.incoming(link, composite("coordinator", { capabilities: coordinatorCapabilities }))
    } else throw new Amqp10Error("amqp:not-found", `the link has no ${role ? "source" : "target"}`)
  }

  private finish(link: Link, fields: FieldsOf<"attach">): void {
    const { handle, name, rcvSettleMode, role, sndSettleMode, source, target } = this.attach
    const answer = composite("attach", { name, handle, role: !role, sndSettleMode, rcvSettleMode, source, target, ...fields })
    this.cleanUp = undefined
    this.done({ link, answer })
  }

  private incoming(link: IncomingLink, target: Value, properties?: FieldsOf<"attach">["properties"]): void {
    this.finish(link, { target, maxMessageSize: link.messageBytesMax, properties })
  }

  private toTarget(target: Composite<"target">): void {
    const { attach, session } = this
    const { client, peer } = session
    const publishTo = (address: Address | undefined, answer = target) =>
      this.incoming(new PublisherLink(session, attach, address, this.cleanUp), composite("target", answer))
    if (target.dynamic) {
      return this.withTemporaryQueue(target, ({ queue: { name } }) =>
        publishTo(
          { kind: "queue", queue: name, isCreated: false, isPlain: false },
          { ...target, address: string(queueAddress(name)) }
        )
      )
    }
    const address = addressOf(target)
    if (address?.kind === "management") {
      const link = new ManagementLink(session, attach, managementReplies(session, attach.name))
      return this.incoming(link, composite("target", target), attach.properties)
    }
    if (address?.kind === "exchange") client.host.exchangeNamed(address.exchange)
    if (address?.kind !== "queue" || client.host.topology.queue(address.queue) !== undefined) return publishTo(address)
    if (address.queue.startsWith(replyAddress) && replyTakerOf(peer.context, client.host, address.queue))
      return publishTo(address)
    this.withQueue(address, () => publishTo(address))
  }

  private fromSource(source: Composite<"source">): void {
    const { attach, session } = this
    if (source.dynamic && has(source, "rabbitmq:volatile-queue")) return this.takeReplies(source)
    if (source.dynamic) {
      return this.withTemporaryQueue(source, (hosted) =>
        this.consume(hosted, { ...source, address: string(queueAddress(hosted.queue.name)) })
      )
    }
    const address = addressOf(source)
    if (address?.kind === "queue") return this.withQueue(address, (hosted) => this.consume(hosted, source))
    if (address?.kind === "management") {
      const link = managementReplyLink(session, attach)
      return this.finish(link, { sndSettleMode: SettleMode.settled, initialDeliveryCount: 0, properties: attach.properties })
    }
    if (address?.kind !== "exchange" || !address.isOld)
      throw new Amqp10Error("amqp:invalid-field", `'${textOf(source.address) ?? ""}' is not a valid source address`)
    const { host } = session.client
    host.exchangeNamed(address.exchange)
    this.withTemporaryQueue(source, (hosted) => {
      const [destination, routingKey] = [hosted.queue.name, address.routingKey ?? ""]
      const binding = {
        source: address.exchange,
        destination,
        destinationKind: "queue",
        routingKey,
        arguments: emptyTable
      } as const
      host.bind(
        bindingToMake(session.client, binding),
        this.next(() => this.consume(hosted, source))
      )
    })
  }

  /** A queue that a link creates is durable: a durable message that was accepted must outlive a restart. */
  private withQueue({ isCreated, queue: name }: Address & { kind: "queue" }, act: (hosted: HostedQueue) => void): void {
    const { client, peer } = this.session
    if (!isCreated || client.host.topology.queue(name) !== undefined) return act(client.host.queueNamed(name, peer))
    const definition = queueToDeclare(
      client,
      { name, durable: true, autoDelete: false, arguments: emptyTable },
      { isServerNamed: false, isExclusive: false }
    )
    client.host.declareQueue(definition, undefined, peer, this.next(act))
  }

  /** Exclusive to the connection, and deleted with the link. */
  private withTemporaryQueue(terminus: Terminus, act: (hosted: HostedQueue) => void): void {
    if (has(terminus, "temporary-topic")) throw notImplemented("temporary topics are not supported")
    const { client, peer } = this.session
    this.temporaryName ??= `amq.gen-${peer.context.randomName()}`
    const declared = { name: this.temporaryName, durable: false, autoDelete: false, arguments: emptyTable }
    const created = (hosted: HostedQueue): void => {
      this.cleanUp = queueDeleter(this.session, hosted)
      act(hosted)
    }
    client.host.declareQueue(
      queueToDeclare(client, declared, { isServerNamed: true, isExclusive: true }),
      peer,
      peer,
      this.next(created)
    )
  }

  /** Direct reply-to. */
  private takeReplies(source: Composite<"source">): void {
    const { attach, session } = this
    const { context } = session.peer
    const { host } = session.client
    if (attach.sndSettleMode === 0) throw new Amqp10Error("amqp:invalid-field", "replies are sent settled")
    const name = newReplyName(context, host)
    const link = directReplyLink(session, attach, name)
    const answer = composite("source", { ...source, address: string(queueAddress(name)), filter: undefined })
    this.finish(link, { source: answer, sndSettleMode: SettleMode.settled, initialDeliveryCount: 0 })
  }

  private consume({ queue }: HostedQueue, source: Composite<"source">): void {
    const { attach, session } = this
    const { client, peer } = session
    const isStream = queue.kind === "stream"
    const refusal = refusalToConsume(client, queue)
    if (refusal !== undefined) throw refusal
    if (source.distributionMode === "copy" && !isStream) throw notImplemented("only streams can be read without taking messages")
    if (isStream) {
      if (queue.fault !== undefined) throw new AmqpError("notFound", `the store of queue '${queue.name}' is down or inaccessible`)
      const max = streamConsumersMaxOf(peer.context.options)
      checkLimit(peer.streamLinkCount + 1, max, "links from streams on a connection", "amqp.streamConsumersPerConnectionMax")
    }
    const { applied, filter, start, tests } = sourceFilters(source.filter, isStream, peer.receivedAtMs)
    const options = {
      noAck: attach.sndSettleMode === SettleMode.settled,
      exclusive: false,
      prefetch: 0,
      priority: integerOf(lookUp(attach.properties, "rabbitmq:priority")) ?? 0,
      timeoutMs: integerOf(lookUp(attach.properties, "rabbitmq:consumer-timeout")),
      start,
      filter
    }
    const defaultSettling = settlingOf(compositeOf(source.defaultOutcome)) ?? "requeue"
    const link = new ConsumerLink(session, attach, { queue, options, tests, defaultSettling, onEnd: this.cleanUp })
    const answer = { ...source, distributionMode: isStream ? "copy" : "move", filter: applied.length > 0 ? applied : undefined }
    const accepted = (isAccepted: boolean): void => {
      if (isAccepted) return this.finish(link, { source: composite("source", answer), initialDeliveryCount: 0 })
      link.end(false)
      this.done(inExclusiveUse(queue))
    }
    if (link.subscription.whenAccepted === undefined) accepted(true)
    else link.subscription.whenAccepted(accepted)
  }
}

/** Calls `done` once, perhaps before it returns. */
export const attachLink = (session: AttachingSession, attach: Composite<"attach">, done: (result: Attached) => void): void => {
  const attaching = new Attaching(session, attach, done)
  attaching.step(() => attaching.begin())
}
