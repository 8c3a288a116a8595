/**
 * What stands after FROM: an MQTT filter, a stored topic, a queue, or a kind of event.
 */
import type { AccessEventName } from "@effectmq/messaging/pipeline/AccessEvents"
import type { MessageEvent } from "@effectmq/messaging/messages/MessageEvent"
import { filterError } from "@effectmq/messaging/topics/core/TopicFilter"
import { fail } from "./Values.js"

export type Source =
  /** `event`: the messages are the broker's own reports below `$SYS`, of this event. */
  | { readonly is: "filter"; readonly text: string; readonly filter: string; readonly event?: string }
  | { readonly is: "outcome"; readonly text: string; readonly event: MessageEvent["event"] }
  | { readonly is: "access"; readonly text: string; readonly event: AccessEventName }
  | { readonly is: "topic" | "queue"; readonly text: string; readonly name: string }

const filterByEvent = new Map([
  ["client.connected", "clients/+/connected"],
  ["client.disconnected", "clients/+/disconnected"],
  ["session.subscribed", "clients/+/subscribed"],
  ["session.unsubscribed", "clients/+/unsubscribed"],
  ["sys.alarm_activated", "alarms/activate"],
  ["sys.alarm_deactivated", "alarms/deactivate"]
])

const outcomes: ReadonlyArray<MessageEvent["event"]> = [
  "message.delivered",
  "message.acked",
  "message.dropped",
  "delivery.dropped"
]

export const accessEventNames: ReadonlyArray<AccessEventName> = [
  "client.connack",
  "client.check_authn_complete",
  "client.check_authz_complete"
]

const clientsFilter = "$SYS/brokers/+/clients/#"

/**
 * The filters that a rule's user must be allowed to subscribe to. Every such event shows who is connected. The events of messages also show any
 * topic's payload, and the checks of rights show any topic's name.
 */
export const filtersOfEvent = (event: string): ReadonlyArray<string> =>
  event === "client.connack" || event === "client.check_authn_complete" ? [clientsFilter] : ["#", clientsFilter]

export const filterProblem = (filter: string): string | undefined =>
  /^\$(share|queue|exclusive|delayed)\//.test(filter)
    ? "no message has such a topic"
    : filterError(filter, { lengthMax: 65_535, levelsMax: 128 })

/** @throws RuleError */
export const parseSource = (text: string): Source => {
  const [, prefix, name] = /^\$(events|topics|queues|bridges)\/(.*)$/s.exec(text) ?? []
  if (prefix === "topics" || prefix === "queues") {
    return name === "" ? fail(`"${text}" lacks a name`) : { is: prefix === "topics" ? "topic" : "queue", text, name }
  }
  if (prefix === "bridges") fail(`"${text}": a bridge publishes to local topics, so name their filter`)
  if (prefix === "events") {
    // EMQX writes both `client_connected` and `client/connected`.
    const event =
      name === "message/delivery_dropped" ? "delivery.dropped" : name.replace(/^auth\//, "client/").replace(/[/_]/, ".")
    const access = accessEventNames.find((one) => one === event)
    if (access !== undefined) return { is: "access", text, event: access }
    const outcome = outcomes.find((one) => one === event)
    if (outcome !== undefined) return { is: "outcome", text, event: outcome }
    const below = filterByEvent.get(event)
    const known = [...filterByEvent.keys(), ...outcomes, ...accessEventNames].map((one) => one.replace(".", "/")).join(", ")
    if (below === undefined) fail(`there is no event ${name}, only ${known}`)
    return { is: "filter", text, filter: `$SYS/brokers/+/${below}`, event }
  }
  const problem = filterProblem(text)
  return problem === undefined ? { is: "filter", text, filter: text } : fail(`"${text}" is not a valid topic filter: ${problem}`)
}
