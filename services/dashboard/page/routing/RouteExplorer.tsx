/**
 * Where a message would go across all protocols, and what would stop it.
 */
import type { RouteStep, RouteTrial, TryRouteBody } from "@effectmq/schemas/admin/Routing"
import { useEffect, useState } from "preact/hooks"
import { useResult } from "../action.js"
import { BindingHints } from "../amqp/Bindings.js"
import { tableOf } from "../amqp/table.js"
import { call } from "../api.js"
import { ContentFields, RepeatForm } from "../details.js"
import { count, visible } from "../text.js"
import { Field, type Fields, InputField, Name, NameLink, Problem } from "../ui.js"

type Protocol = TryRouteBody["protocol"]

const protocols = {
  mqtt: { title: "MQTT", destination: "Topic", example: "plant/1/temperature", key: undefined },
  kafka: { title: "Kafka", destination: "Topic", example: "orders", key: "Key" },
  amqp: { title: "AMQP", destination: "Exchange", example: "the default exchange", key: "Routing key" },
  rocketmq: { title: "RocketMQ", destination: "Topic", example: "orders", key: "Keys" }
} as const

const kinds: Readonly<Record<RouteStep["kind"], { readonly label?: string; readonly place?: string }>> = {
  "mqtt-topic": { label: "MQTT topic" },
  topic: { label: "Topic", place: "topics" },
  exchange: { label: "Exchange", place: "exchanges" },
  queue: { label: "Queue", place: "queues" },
  client: { label: "MQTT client", place: "clients" },
  "shared-subscription": { label: "Shared subscription" },
  "rocketmq-group": { label: "RocketMQ group", place: "rocketmq-groups" },
  rule: { label: "Rule", place: "rules" },
  connector: { label: "Connector", place: "connectors" },
  acl: {},
  check: { label: "Check" },
  note: {}
}

const verdicts = { passes: "Passes", receives: "Receives", skips: "Skipped", stops: "Stops", unknown: "Depends" } as const

const StepName = ({ step: { kind, name } }: { readonly step: RouteStep }) => {
  const { place } = kinds[kind]
  if (kind === "acl") return <a href="#/access">{visible(name)}</a>
  if (kind === "exchange" && name === "") return <>(default)</>
  return place === undefined ? <Name text={name} /> : <NameLink place={place} name={name} />
}

/** `steps`: those of one depth, each followed by all below it. */
const Tree = ({ steps, parent }: { readonly steps: ReadonlyArray<RouteStep>; readonly parent?: RouteStep }) => {
  const starts = steps.flatMap(({ depth }, at) => (depth <= (steps[0]?.depth ?? 0) ? [at] : []))
  return steps.length === 0 ? null : (
    <ul>
      {starts.map((start, at) => {
        const step = steps[start] as RouteStep
        const verdict = step.isBlocked === true ? "blocked" : step.verdict
        return (
          <li key={start}>
            <div class={`step ${verdict}`}>
              <span class="what">
                <span class="quiet">{kinds[step.kind].label}</span>{" "}
                <strong>
                  <StepName step={step} />
                </strong>{" "}
                <bdi class="quiet detail">{visible(step.detail)}</bdi>
              </span>
              {verdict === "passes" ? null : (
                <span class="badge">{verdict === "blocked" ? "Not reached" : verdicts[verdict]}</span>
              )}
            </div>
            {step.detail === "no binding matches" && parent?.kind === "exchange" ? <BindingHints source={parent.name} /> : null}
            <Tree steps={steps.slice(start + 1, starts[at + 1])} parent={step} />
          </li>
        )
      })}
    </ul>
  )
}

const Result = ({ of: { more, receivers, steps, stoppedBy } }: { readonly of: RouteTrial }) => (
  <section class="card route" aria-label="Route">
    <div class={`health ${stoppedBy === null && receivers > 0 ? "well" : "unwell"}`}>
      <p role="status">
        {stoppedBy === null ? `Reaches ${count(receivers, "receiver")}` : `Stopped by ${visible(stoppedBy.name)}`}
      </p>
    </div>
    <Tree steps={steps} />
    {more ? <p class="quiet">The route is longer than shown.</p> : null}
  </section>
)

/** What a link from another page has put into the address. */
const givenOf = (item: string): readonly [Protocol, string, string] | undefined => {
  try {
    const [protocol, destination, key = ""] = JSON.parse(item)
    return Object.hasOwn(protocols, protocol) ? [protocol, String(destination), String(key)] : undefined
  } catch {
    return undefined
  }
}

export const RouteExplorer = ({ item }: { readonly item: string }) => {
  const given = givenOf(item)
  const [protocol, setProtocol] = useState(given?.[0] ?? "mqtt")
  const [trial, setTrial] = useResult<RouteTrial>()
  const [problem, setProblem] = useState<string>()
  const words = protocols[protocol]
  const explore = async (field: Fields) => {
    const optional = (name: string) => field(name) || undefined
    const body = {
      protocol,
      destination: field("destination"),
      ...Object.fromEntries(["key", "payload", "user", "clientId", "address"].map((name) => [name, optional(name)])),
      headers: tableOf(field("headers")),
      retain: field("retain") === "on"
    }
    setTrial(undefined)
    setProblem(undefined)
    setTrial(await call<RouteTrial>(["routing", "try"], { method: "POST", body }))
    return undefined
  }
  useEffect(() => {
    if (given === undefined) return
    const fields: Record<string, string> = { destination: given[1], key: given[2] }
    explore((name) => fields[name] ?? "").catch((error: Error) => setProblem(error.message))
  }, [])
  return (
    <>
      <p class="quiet">See where a message would go and what would stop it. Nothing is published.</p>
      <RepeatForm label="Explore" send={explore}>
        <Field label="Protocol">
          <select value={protocol} onChange={(event) => setProtocol(event.currentTarget.value as Protocol)}>
            {Object.entries(protocols).map(([name, { title }]) => (
              <option key={name} value={name}>
                {title}
              </option>
            ))}
          </select>
        </Field>
        <InputField
          label={words.destination}
          name="destination"
          required={protocol !== "amqp"}
          placeholder={words.example}
          defaultValue={given?.[1] ?? ""}
          autocomplete="off"
        />
        {words.key === undefined ? null : (
          <InputField label={words.key} name="key" defaultValue={given?.[2] ?? ""} autocomplete="off" />
        )}
        <InputField label="As user" name="user" placeholder="anonymous" autocomplete="off" />
        <InputField label="Client id" name="clientId" placeholder="same as the user" autocomplete="off" />
        <InputField label="Address" name="address" placeholder="127.0.0.1" autocomplete="off" />
        {protocol === "mqtt" ? (
          <label class="check">
            <input name="retain" type="checkbox" /> Retain
          </label>
        ) : null}
        <ContentFields placeholder="optional: for schemas and rules" />
      </RepeatForm>
      <Problem of={problem} />
      {trial && <Result of={trial} />}
    </>
  )
}
