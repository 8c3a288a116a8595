/**
 * A rule's action, compiled: it turns an output into a message and its destination.
 *
 * Invariant: unless the rule has a user whose rights are checked, a message cannot choose where the output goes, only a place below
 * a fixed beginning.
 */
import type { Content, Destination } from "@effectmq/messaging/publisher/BrokerPublisher"
import { ownTopicOf } from "@effectmq/schemas/metadata/Connector"
import type { RuleAction } from "@effectmq/schemas/metadata/Rule"
import { headerName, isReservedHeader, settableHeaders, userHeaderToStored } from "@effectmq/schemas/record/Headers"
import type { RecordHeader } from "@effectmq/schemas/record/RecordHeaders"
import { chainHeader } from "./Chain.js"
import type { Frame } from "./Frame.js"
import { Template } from "./Template.js"
import { combinedUse, isTombstone, type Selection } from "./tombstones.js"
import { fail, toBytes, toJson } from "./Values.js"

export interface Outgoing {
  readonly destination: Destination
  readonly content: Content
  /** The destination is the same for all messages. */
  readonly isFixed: boolean
  /** No right is needed to write a connector's own topic: an administrator has joined the two. */
  readonly isForConnector: boolean
}

export const sizeOf = ({ content: { headers, payload }, destination }: Outgoing): number =>
  headers.reduce(
    (sum, { name, value }) => sum + name.length + (value?.length ?? 0),
    (payload?.length ?? 0) + (destination.to === "topic" ? (destination.key?.length ?? 0) : 0)
  )

const json: RecordHeader = { name: headerName.contentType, value: "application/json" }

type Address = { readonly isFixed: boolean; readonly of: (frame: Frame) => Destination }

const compileAddress = (action: RuleAction, hasUser: boolean): Address => {
  const confined = (source: string, what: string) => {
    const template = new Template(source)
    if (!template.isFixed && template.literals[0] === "" && !hasUser) {
      fail(
        `the ${what} begins with a placeholder, so messages could go anywhere: give it a fixed prefix, or give the rule a user`
      )
    }
    return template
  }
  switch (action.to) {
    case "mqtt": {
      const topic = confined(action.topic, "topic")
      return { isFixed: topic.isFixed, of: (frame) => ({ to: "mqtt", topic: topic.text(frame), retain: action.retain }) }
    }
    case "queue": {
      const queue = confined(action.queue, "queue")
      return { isFixed: queue.isFixed, of: (frame) => ({ to: "exchange", exchange: "", routingKey: queue.text(frame) }) }
    }
    case "exchange": {
      const [exchange, key] = [confined(action.exchange, "exchange"), confined(action.routingKey ?? "", "routing key")]
      return {
        isFixed: exchange.isFixed,
        of: (frame) => ({ to: "exchange", exchange: exchange.text(frame), routingKey: key.text(frame) })
      }
    }
    default: {
      const topic = confined(action.to === "topic" ? action.topic : ownTopicOf(action.connector), "topic")
      const key = action.key === undefined ? undefined : new Template(action.key)
      const keyOf = (frame: Frame) => {
        if (key !== undefined) return action.key === "" ? undefined : key.bytes(frame)
        const given = frame.input.field(frame.input.field("offset") === undefined ? "topic" : "key")
        return given === undefined ? undefined : toBytes(given, frame)
      }
      return { isFixed: topic.isFixed, of: (frame) => ({ to: "topic", topic: topic.text(frame), key: keyOf(frame) }) }
    }
  }
}

/** Without a template, `*` puts the whole payload into the output. */
const needsPayload = ({ hasStar, payloadUse }: Selection, template: Template | undefined): boolean =>
  template?.onlyExpression === "payload" ||
  combinedUse([payloadUse, template?.payloadUse ?? (hasStar ? "whole" : "none")]) === "fields"

export class Action {
  private readonly address: Address
  private readonly payload: Template | undefined
  private readonly headers: ReadonlyArray<readonly [name: string, value: Template]>
  private readonly fixedHeaders: ReadonlyArray<RecordHeader>
  /** Its output has the key of the input and could not describe a tombstone, so the output for a tombstone is a tombstone. */
  readonly passesTombstones: boolean

  /** Without `selection`, no tombstone is passed on. @throws RuleError */
  constructor(
    private readonly action: RuleAction,
    hasUser: boolean,
    selection?: Selection
  ) {
    this.address = compileAddress(action, hasUser)
    this.payload = action.payload === undefined ? undefined : new Template(action.payload, "verbatim")
    this.headers = Object.entries(action.headers ?? {}).map(([name, value]) => {
      if (name === chainHeader || (isReservedHeader(name) && !settableHeaders.has(name)))
        fail(`only the broker sets the header ${name}`)
      return [settableHeaders.has(name) ? name : userHeaderToStored(name), new Template(value)]
    })
    const isJson = action.payload === undefined && action.schema === undefined
    this.fixedHeaders = isJson && action.headers?.[json.name] === undefined ? [json] : []
    const keepsKey = (action.to === "topic" || action.to === "connector") && (action.key ?? "${key}") === "${key}"
    this.passesTombstones = keepsKey && selection !== undefined && needsPayload(selection, this.payload)
  }

  /** For `frame.output`. `sign` gives the chain's header for a payload. @throws RuleError */
  render(frame: Frame, sign: (payload: Buffer | undefined) => string): Outgoing {
    const { action, address } = this
    const payload = this.isDeletion(frame) ? undefined : this.payloadOf(frame)
    const headers = [...(payload === undefined ? [] : this.fixedHeaders), { name: chainHeader, value: sign(payload) }]
    for (const [name, value] of this.headers) headers.push({ name, value: value.bytes(frame) })
    const isDurable = action.to !== "mqtt" || (action.qos ?? frame.input.field("qos")) !== 0
    return {
      destination: address.of(frame),
      content: { payload, headers, isDurable },
      isFixed: address.isFixed,
      isForConnector: action.to === "connector"
    }
  }

  private isDeletion(frame: Frame): boolean {
    if (!this.passesTombstones || !isTombstone(frame)) return false
    // The statement can select a value of its own under the name `payload`.
    return this.payload?.onlyExpression !== "payload" || frame.output?.["payload"] === undefined
  }

  private payloadOf(frame: Frame): Buffer {
    const { schema: subject } = this.action
    if (subject === undefined) return this.payload?.bytes(frame) ?? Buffer.from(toJson(frame.output, frame))
    // Bounds size and depth.
    if (this.payload === undefined) toJson(frame.output, frame)
    const value = this.payload === undefined ? frame.output : this.payload.parsed(frame)
    return frame.environment.encode(value, { subject })
  }
}

export const destinationInWords = (destination: Destination): string => {
  if (destination.to !== "exchange") return `${destination.to} ${destination.topic}`
  const { exchange, routingKey } = destination
  return exchange === "" ? `queue ${routingKey}` : `exchange ${exchange}, key ${routingKey}`
}
