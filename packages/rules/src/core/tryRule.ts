/**
 * What a rule would make of a sample, or why nothing. Nothing is published.
 */
import { matchesFilter } from "@effectmq/messaging/topics/core/TopicFilter"
import type { RuleTrial, TryRuleBody } from "@effectmq/schemas/admin/Rules"
import { destinationInWords } from "./Action.js"
import { type CompiledRule, messageOf } from "./CompiledRule.js"
import { type Environment, Frame, type Input } from "./Frame.js"
import { evaluateWithJq } from "./functions/jq.js"
import { eventInput, outcomeInput, StoredInput } from "./Inputs.js"
import type { Source } from "./Source.js"
import { fail, parseJson, toJson } from "./Values.js"

const inputOf = (sources: ReadonlyArray<Source>, sample: TryRuleBody, timestamp: number): Input => {
  const { clientId: clientid, headers = {}, payloadBase64, topic: given, username } = sample
  const payload = payloadBase64 === undefined ? Buffer.from(sample.payload ?? "{}") : Buffer.from(payloadBase64, "base64")
  const matches = (source: Source) =>
    given === undefined || source.is !== "filter" || source.event !== undefined || matchesFilter(source.filter, given)
  const source =
    sources.find(({ text }) => text === given) ?? sources.find(matches) ?? fail(`FROM does not match the topic ${given}`)
  if ((source.is === "filter" || source.is === "access") && source.event !== undefined) {
    const report = parseJson(payload.toString(), "the event")
    return eventInput(source.event, Object.assign({ clientid, username }, report), timestamp)
  }
  const topic = given ?? (source.is === "filter" ? source.filter.replace(/[+#]/g, "1") : "name" in source ? source.name : "1")
  const stored = Object.entries(headers).map(([name, value]) => ({ name, value }))
  const place = source.is === "topic" ? { partition: 0, offset: 0 } : {}
  const input = new StoredInput(payload, stored, { topic, clientid, username, timestamp, ...place })
  return source.is === "outcome" ? outcomeInput(input, { event: source.event }) : input
}

const trialOf = (rule: CompiledRule, frame: Frame): RuleTrial => {
  const outputs = rule.query.run(frame).map((output) => ({
    json: toJson(output, frame),
    messages: rule.render(frame, [output], []).map(({ content, destination }) => ({
      destination: destinationInWords(destination),
      payloadBase64: content.payload?.toString("base64") ?? ""
    }))
  }))
  return outputs.length > 0 ? { outputs } : { outputs, reason: rule.query.explain(new Frame(frame.input, frame.environment)) }
}

const frameOf = (rule: CompiledRule, sample: TryRuleBody, environment: Environment): Frame =>
  new Frame(inputOf(rule.query.sources, sample, environment.nowMs()), environment)

/** For a rule that does not use `jq`. */
export const tryRule = (rule: CompiledRule, sample: TryRuleBody, environment: Environment): RuleTrial => {
  try {
    return trialOf(rule, frameOf(rule, sample, environment))
  } catch (error) {
    return { outputs: [], reason: messageOf(error) }
  }
}

export const tryRuleWithJq = async (
  rule: CompiledRule,
  sample: TryRuleBody,
  environment: Environment,
  runJq: Parameters<typeof evaluateWithJq>[1]
): Promise<RuleTrial> => {
  try {
    return await evaluateWithJq(frameOf(rule, sample, environment), runJq, (frame) => trialOf(rule, frame))
  } catch (error) {
    return { outputs: [], reason: messageOf(error) }
  }
}
