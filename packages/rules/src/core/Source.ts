/**
 * What stands after FROM: an MQTT filter, a stored topic, a queue, or a kind of event.
 */
import { filterError } from "@effectmq/messaging/core/TopicFilter"
import { fail } from "./Values.js"

export type Source =
  /** `event`: the messages are the broker's own reports below `$SYS`, of this event. */
  | { readonly is: "filter"; readonly text: string; readonly filter: string; readonly event?: string }
  | { readonly is: "topic" | "queue"; readonly text: string; readonly name: string }

const filterByEvent = new Map([
  ["client.connected", "clients/+/connected"],
  ["client.disconnected", "clients/+/disconnected"],
  ["session.subscribed", "clients/+/subscribed"],
  ["session.unsubscribed", "clients/+/unsubscribed"],
  ["sys.alarm_activated", "alarms/activate"],
  ["sys.alarm_deactivated", "alarms/deactivate"]
])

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
    const event = name.replace(/[/_]/, ".")
    const below = filterByEvent.get(event)
    const known = [...filterByEvent.keys()].map((one) => one.replace(".", "/")).join(", ")
    if (below === undefined) fail(`there is no event ${name}, only ${known}`)
    return { is: "filter", text, filter: `$SYS/brokers/+/${below}`, event }
  }
  const problem = filterProblem(text)
  return problem === undefined ? { is: "filter", text, filter: text } : fail(`"${text}" is not a valid topic filter: ${problem}`)
}
