/**
 * The resources of `/management`, with RabbitMQ's paths, fields and status codes. Rights are those of the same methods of 0.9.1; as in
 * RabbitMQ, a missing right ends the session.
 */
import { tooManyLogins } from "../../connections/tooManyLogins.js"
import { createHash } from "node:crypto"
import { purgeQueue, type Queue } from "@effectmq/queues/Queue"
import { runInSteps } from "@effectmq/runtime/scheduler/inSteps"
import { emptyTable, type FieldTable, text } from "../../codec/FieldTable.js"
import { AmqpError } from "../../codec/ReplyCode.js"
import { replyAddress, replyTakerOf } from "../../publishing/replies.js"
import { type Binding, bindingKey } from "../../exchanges/Binding.js"
import type { QueueDefinition } from "../../topology/Definition.js"
import { typeOf } from "../../topology/Equivalence.js"
import type { HostedQueue } from "../../topology/Topology.js"
import type { Done } from "../../hosts/HostPorts.js"
import { auditPurge } from "../../connections/auditPurge.js"
import {
  bindingToMake,
  checkBinding,
  checkExchangeDeclare,
  checkExchangeDelete,
  checkQueueDelete,
  queueToDeclare,
  visibleQueue
} from "../../connections/hostRights.js"
import { work } from "@effectmq/queues/scheduling/Work"
import { actAs } from "../actAs.js"
import { percentDecoded, percentEncoded } from "../../messages/amqp10/Address.js"
import { Amqp10Error, asAmqp10Error } from "../../codec/amqp10/Amqp10Error.js"
import { boolean, integer, list, lookUp, map, pairsOf, string, textOf, type Value } from "../../codec/amqp10/Value.js"
import { isShortText, pairsOfTable, tableOfPairs } from "../../messages/amqp10/FieldValues.js"
import { type LinkSession, nodeNameOf } from "../Peer.js"
import { awaitRights, connectionEnded } from "../../access/awaitRights.js"
import { whenCounted } from "../../queue/knownCounts.js"

export interface ManagementRequest {
  readonly method: string
  /** Path and query. */
  readonly target: string
  readonly body: Value
}

export interface Response {
  readonly status: number
  readonly body?: Value
}

class BadRequest extends Error {}

/** Bindings between two looks at the clock in a search. */
const bindingsPerLook = 64

const object = (values: Readonly<Record<string, Value>>): Value => map(pairsOf(string, values))
const countResponse = (count: number): Response => ({ status: 200, body: object({ message_count: integer("ulong", count) }) })

const checkedName = (name: string | undefined, what: string): string => {
  if (name === undefined || !isShortText(name) || /[\r\n]/.test(name)) throw new BadRequest(`the ${what} is missing or not valid`)
  return name
}

/** The fields of a request's body, which may have only those named. */
const fieldsOf = (body: Value, names: ReadonlyArray<string>) => {
  if (body.type !== "map") throw new BadRequest("the body is not a map")
  const stranger = body.value.find(([key]) => !names.includes(textOf(key) ?? ""))
  if (stranger !== undefined) throw new BadRequest(`the field '${textOf(stranger[0])}' is not known`)
  return {
    text: (name: string) => textOf(lookUp(body.value, name)),
    flag: (name: string, fallback: boolean): boolean => {
      const value = lookUp(body.value, name) ?? boolean(fallback)
      if (value.type !== "boolean") throw new BadRequest(`'${name}' is not a boolean`)
      return value.value
    },
    arguments: (): FieldTable => {
      const value = lookUp(body.value, "arguments")
      if (value === undefined || value.type === "null") return emptyTable
      const table = value.type === "map" ? tableOfPairs(value.value) : undefined
      if (value.type !== "map" || table?.size !== value.value.length) throw new BadRequest("the arguments are not valid")
      return table
    }
  }
}

const argumentsHash = (binding: Binding): string =>
  binding.arguments.size === 0 ? "" : createHash("sha256").update(bindingKey(binding)).digest("base64url").slice(0, 22)

const bindingValue = (binding: Binding): Value => {
  const { destination, destinationKind, routingKey, source } = binding
  const [src, dst, key] = [source, destination, routingKey].map(percentEncoded)
  return object({
    source: string(source),
    [`destination_${destinationKind}`]: string(destination),
    binding_key: string(routingKey),
    arguments: map(pairsOfTable(binding.arguments)),
    location: string(`/bindings/src=${src};dst${destinationKind.charAt(0)}=${dst};key=${key};args=${argumentsHash(binding)}`)
  })
}

class Managing {
  private missingStatus = 404

  constructor(
    private readonly session: Pick<LinkSession, "client" | "peer">,
    private readonly body: Value,
    private readonly done: (response: Response | Amqp10Error) => void
  ) {}

  /** Runs a step, whose error is the response. */
  step(act: () => void): void {
    try {
      const { client, peer } = this.session
      const learning = awaitRights(client.rights, () => actAs(peer, act))
      void learning?.then(() => this.step(peer.opened === undefined ? connectionEnded : act))
    } catch (error) {
      if (error instanceof BadRequest) return this.done({ status: 400, body: string(error.message) })
      if (!(error instanceof AmqpError)) throw error
      const { condition, message } = asAmqp10Error(error)
      if (/^\w+ access to /.test(message)) return this.done(new Amqp10Error(condition, message, "session"))
      const statuses: Readonly<Record<string, number>> = { accessRefused: 403, notFound: this.missingStatus, internalError: 503 }
      const isConflict = /^(inequivalent|invalid arg) /.test(message)
      this.done({ status: statuses[error.codeName] ?? (isConflict ? 409 : 400), body: string(message) })
    }
  }

  private next<A = void>(act: (value: A) => void): Done<A> {
    return (error, value) =>
      this.step(() => {
        if (error !== undefined) throw error
        act(value as A)
      })
  }

  private get noContent(): Done {
    return this.next(() => this.done({ status: 204 }))
  }

  private whenCurrent(queue: Queue, act: () => void): void {
    if (queue.whenCurrent === undefined) act()
    else queue.whenCurrent(() => this.step(act))
  }

  route(method: string, target: string): void {
    const [path = "", query = ""] = target.split("?", 2)
    const [root, collection, segment, ...rest] = path.split("/")
    const name = () => checkedName(percentDecoded(segment ?? ""), "name")
    const isNamed = segment !== undefined && collection !== "auth"
    switch (`${method} ${[root, collection, ...(isNamed ? ["*"] : segment === undefined ? [] : [segment]), ...rest].join("/")}`) {
      case "GET /queues/*":
        return this.getQueue(name())
      case "PUT /queues/*":
        return this.putQueue(name())
      case "DELETE /queues/*":
        return this.deleteQueue(name())
      case "DELETE /queues/*/messages":
        return this.purge(name())
      case "PUT /exchanges/*":
        return this.putExchange(name())
      case "DELETE /exchanges/*":
        checkExchangeDelete(this.session.client, name())
        return this.session.client.host.deleteExchange(name(), false, this.noContent)
      case "POST /bindings":
        return this.bind()
      case "GET /bindings":
        return this.listBindings(new URLSearchParams(query))
      case "DELETE /bindings/*":
        return this.unbind(new URLSearchParams(segment?.replaceAll(";", "&")))
      case "PUT /auth/tokens":
        return this.renewToken()
      default:
        throw new BadRequest(`${method} ${path} is not known`)
    }
  }

  private queueValue(definition: QueueDefinition, isExclusive: boolean, ready: number, consumers: number): Value {
    const node = string(nodeNameOf(this.session.peer.context))
    const type = String(typeOf(definition))
    return object({
      name: string(definition.name),
      vhost: string(this.session.client.host.name),
      durable: boolean(definition.durable),
      auto_delete: boolean(definition.autoDelete),
      exclusive: boolean(isExclusive),
      type: string(type),
      arguments: map(pairsOfTable(new Map([["x-queue-type", text(type)], ...definition.arguments]))),
      // Clients look for the node that these name. Every node serves every queue, so they may stay.
      leader: node,
      replicas: { type: "array", value: [node] },
      message_count: integer("ulong", ready),
      consumer_count: integer("uint", consumers)
    })
  }

  private answerQueue(status: number, { definition, owner, queue }: HostedQueue): void {
    whenCounted(this.session.client.host, queue, (counts) =>
      this.step(() => {
        if (counts === undefined) throw new AmqpError("notFound", `the store of queue '${queue.name}' is down or inaccessible`)
        this.done({ status, body: this.queueValue(definition, owner !== undefined, counts.ready, counts.consumers) })
      })
    )
  }

  private getQueue(name: string): void {
    const { client, peer } = this.session
    if (!name.startsWith(replyAddress) || replyTakerOf(peer.context, client.host, name) === undefined)
      return this.answerQueue(200, visibleQueue(client, name))
    this.done({
      status: 200,
      body: this.queueValue({ name, durable: false, autoDelete: true, arguments: emptyTable }, true, 0, 1)
    })
  }

  private putQueue(name: string): void {
    const { client, peer } = this.session
    if (name === "") throw new BadRequest("a queue must have a name")
    const fields = fieldsOf(this.body, ["durable", "exclusive", "auto_delete", "arguments"])
    const isExclusive = fields.flag("exclusive", false)
    const declared = {
      name,
      durable: fields.flag("durable", true),
      autoDelete: fields.flag("auto_delete", false),
      arguments: fields.arguments()
    }
    const definition = queueToDeclare(client, declared, { isServerNamed: false, isExclusive })
    peer.context.counters.queuesDeclared++
    const status = client.host.topology.queue(name) === undefined ? 201 : 200
    const declaredNow = (hosted: HostedQueue): void => {
      // The connection has ended while it waited.
      if (isExclusive && peer.opened === undefined) client.host.release(peer)
      this.answerQueue(status, hosted)
    }
    client.host.declareQueue(definition, isExclusive ? peer : undefined, peer, this.next(declaredNow))
  }

  private deleteQueue(name: string): void {
    const { client, peer } = this.session
    checkQueueDelete(client, name)
    if (client.host.topology.queue(name) === undefined) return this.done(countResponse(0))
    const hosted = client.host.queueNamed(name, peer)
    const deleted = this.next((count: number) => this.done(countResponse(count ?? 0)))
    this.whenCurrent(hosted.queue, () => client.host.deleteQueue(hosted, deleted))
  }

  private purge(name: string): void {
    const { client, peer } = this.session
    if (!client.rights.read(name)) throw peer.refused("read", `queue '${name}'`)
    const { queue } = client.host.queueNamed(name, peer)
    if (queue.kind === "stream") throw new BadRequest(`the stream '${name}' cannot be purged`)
    const answer = (count: number | undefined): void => {
      if (count === undefined) return this.done({ status: 503, body: string(`queue '${name}' is not available`) })
      auditPurge(client, name, count)
      this.done(countResponse(count))
    }
    this.whenCurrent(queue, () => (queue.fault === undefined ? purgeQueue(queue, answer) : answer(undefined)))
  }

  private putExchange(name: string): void {
    const { client } = this.session
    const fields = fieldsOf(this.body, ["type", "durable", "auto_delete", "internal", "arguments"])
    const declaration = {
      name,
      type: checkedName(fields.text("type") ?? "direct", "type"),
      durable: fields.flag("durable", true),
      autoDelete: fields.flag("auto_delete", false),
      internal: fields.flag("internal", false),
      arguments: fields.arguments()
    }
    checkExchangeDeclare(client, name, declaration.arguments)
    client.host.declareExchange(declaration, this.noContent)
  }

  private bindingOf(source?: string | null, queue?: string | null, exchange?: string | null, key?: string | null): Binding {
    if (typeof key === "string" && !isShortText(key)) throw new BadRequest("the binding key is too long")
    return {
      source: checkedName(source ?? undefined, "source"),
      destination: checkedName(queue ?? exchange ?? undefined, "destination"),
      destinationKind: typeof queue === "string" ? "queue" : "exchange",
      routingKey: key ?? "",
      arguments: emptyTable
    }
  }

  private bind(): void {
    const { client } = this.session
    const { text: field, arguments: given } = fieldsOf(this.body, [
      "source",
      "destination_queue",
      "destination_exchange",
      "binding_key",
      "arguments"
    ])
    const binding = this.bindingOf(
      field("source"),
      field("destination_queue"),
      field("destination_exchange"),
      field("binding_key")
    )
    // The body names the ends of a binding, not the path.
    this.missingStatus = 400
    client.host.bind(bindingToMake(client, { ...binding, arguments: given() }), this.noContent)
  }

  /** Needs the rights of unbinding, which is what clients ask for them. */
  private wantedBinding(query: URLSearchParams): Binding {
    const wanted = this.bindingOf(query.get("src"), query.get("dstq"), query.get("dste"), query.get("key"))
    checkBinding(this.session.client, wanted)
    return wanted
  }

  /**
   * Finds, in steps, the bindings that differ from `wanted` at most in their arguments. With `hash`, it finds only the one that has that
   * `argumentsHash`. The connection reads no further request meanwhile, but its rights may change, so they are checked again.
   */
  private findBindings(wanted: Binding, hash: string | undefined, act: (found: ReadonlyArray<Binding>) => void): void {
    const { client } = this.session
    const candidates = client.host.topology.eachBindingTo(wanted.destinationKind, wanted.destination)
    // A binding that is removed and added again between two steps is met twice.
    const foundByKey = new Map<string, Binding>()
    const end = () =>
      this.step(() => {
        checkBinding(client, wanted)
        act([...foundByKey.values()])
      })
    function* search(): Generator<void> {
      let count = 0
      for (const one of candidates) {
        if (one.source === wanted.source && one.routingKey === wanted.routingKey) {
          if (hash === undefined || argumentsHash(one) === hash) foundByKey.set(bindingKey(one), one)
          if (hash !== undefined && foundByKey.size > 0) break
        }
        if (++count % bindingsPerLook !== 0) continue
        work.units += bindingsPerLook >> 3
        yield
      }
      end()
    }
    runInSteps("amqp.manage", search())
  }

  private listBindings(query: URLSearchParams): void {
    this.findBindings(this.wantedBinding(query), undefined, (found) =>
      this.done({ status: 200, body: list(found.map(bindingValue)) })
    )
  }

  private unbind(query: URLSearchParams): void {
    const { host } = this.session.client
    const wanted = this.wantedBinding(query)
    const hash = query.get("args") ?? ""
    const remove = (binding: Binding | undefined): void =>
      binding === undefined ? this.done({ status: 204 }) : host.unbind(binding, this.noContent)
    if (hash === "") remove(host.topology.exchange(wanted.source)?.bindingsByKey.get(bindingKey(wanted)))
    else this.findBindings(wanted, hash, ([binding]) => remove(binding))
  }

  private renewToken(): void {
    const { body, session } = this
    if (body.type !== "binary") throw new BadRequest("the token is not binary")
    const answer = (isAccepted: boolean, isOverloaded = false): void => {
      if (isOverloaded) return this.done(new Amqp10Error("amqp:connection:forced", tooManyLogins, "connection"))
      if (!isAccepted) return this.done(new Amqp10Error("amqp:unauthorized-access", "the new token was refused", "connection"))
      session.peer.reviewRights()
      this.done({ status: 204 })
    }
    if (session.peer.opened === undefined) answer(false)
    else session.peer.opened.updateSecret(body.value, answer)
  }
}

/** Calls `done` once, perhaps before it returns. An error ends more than the request. */
export const manage = (
  session: Pick<LinkSession, "client" | "peer">,
  { body, method, target }: ManagementRequest,
  done: (response: Response | Amqp10Error) => void
): void => {
  const managing = new Managing(session, body, done)
  managing.step(() => managing.route(method, target))
}
