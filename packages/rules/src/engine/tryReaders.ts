/**
 * What the rules and connectors of a tenant would do with a message, for the route explorer. Nothing is published or counted.
 */
import type { Arrival, ReaderTrial } from "@effectmq/admin/Protocol"
import { matchesFilter } from "@effectmq/messaging/topics/core/TopicFilter"
import { type ConnectorOptions, ownTopicOf } from "@effectmq/schemas/metadata/Connector"
import { chainHeader } from "../core/Chain.js"
import { messageOf } from "../core/CompiledRule.js"
import { StoredInput } from "../core/Inputs.js"
import type { RunningRule } from "../evaluation/RunningRule.js"
import type { Work } from "./serveGroup.js"

type Outcome = Pick<ReaderTrial, "verdict" | "detail" | "outputs">

const without = (verdict: Outcome["verdict"], detail: string): Outcome => ({ verdict, detail, outputs: [] })

const run = (rule: RunningRule, { fields, headers, payload }: Arrival): Outcome => {
  if (payload === undefined) return without("unknown", "reads it; give a payload to see its outputs")
  const { compiled, job } = rule
  if (compiled.query.usesJq) return without("unknown", "reads it; it uses jq, so try the rule itself to see its outputs")
  const input = new StoredInput(payload, headers, { timestamp: Date.now(), ...fields })
  try {
    const frame = rule.frameOf(input)
    const results = compiled.query.run(frame)
    if (results.length === 0) return without("skips", compiled.query.explain(rule.frameOf(input)))
    const outputs = compiled.render(frame, results, job.chainOf(input.header(chainHeader), payload))
    return { verdict: "passes", detail: outputs.length === 1 ? "1 output" : `${outputs.length} outputs`, outputs }
  } catch (error) {
    return without("skips", `fails: ${messageOf(error)}; a dead letter goes to ${job.deadLetters.name}`)
  }
}

const shovels = (options: ConnectorOptions | undefined, queue: string): boolean =>
  options?.type === "shovel" && options.from?.url === undefined && options.from?.queue === queue

export const tryReaders = (
  works: ReadonlyArray<Work>,
  arrival: Arrival,
  optionsOf: (connector: string) => ConnectorOptions | undefined
): ReadonlyArray<ReaderTrial> =>
  works.flatMap(({ job: { kind, name, settings }, rule, topics }): ReadonlyArray<ReaderTrial> => {
    const { isPaused, user } = settings
    const paused =
      arrival.at === "mqtt" ? without("skips", "paused") : without("unknown", "paused: it reads the message when it is resumed")
    if (rule === undefined) {
      const reads =
        arrival.at === "topic" ? topics.includes(arrival.name) : arrival.at === "queue" && shovels(optionsOf(name), arrival.name)
      if (!reads) return []
      const options = optionsOf(name)
      // A connector needs no right to what rules have given it.
      const isOwn = arrival.at === "topic" && arrival.name === ownTopicOf(name) && options?.filter === undefined
      const outcome = isPaused === true ? paused : without("receives", options?.type ?? "")
      return [{ kind, name, user: isOwn ? undefined : user, ...outcome }]
    }
    const source = rule.compiled.query.sources.find((one) =>
      one.is === "filter"
        ? arrival.at === "mqtt" && matchesFilter(one.filter, arrival.name)
        : "name" in one && one.is === arrival.at && one.name === arrival.name
    )
    if (source === undefined) return []
    return [
      {
        kind,
        name,
        user,
        filter: source.is === "filter" ? source.filter : undefined,
        ...(isPaused === true ? paused : run(rule, arrival))
      }
    ]
  })
