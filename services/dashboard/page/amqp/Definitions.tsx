/**
 * Saves the queues, exchanges, bindings and policies of the tenant as a definitions file in RabbitMQ's format, and imports such a file.
 */
import type {
  AmqpBindingList,
  AmqpExchangeList,
  AmqpImportReport,
  AmqpPolicyList,
  AmqpQueueList
} from "@effectmq/schemas/admin/Amqp"
import { parseWithBigInts, stringifyWithBigInts } from "@effectmq/schemas/json/ExactJson"
import { useState } from "preact/hooks"
import { tenant } from "../address.js"
import { call } from "../api.js"
import { ask } from "../ask.js"
import { saveFile } from "../content/saveFile.js"
import { Needs, useMayChange } from "../rights.js"
import { count, number, short } from "../text.js"
import { InputField, Problem } from "../ui.js"

const linesShownMax = 100

const policiesAt = async (resource: string) =>
  (await call<typeof AmqpPolicyList.Type>(["amqp", resource])).map(({ appliesTo, ...policy }) => ({
    ...policy,
    "apply-to": appliesTo
  }))

/** As RabbitMQ exports one virtual host: without exclusive queues and predefined exchanges. */
const saveDefinitions = async () => {
  const queues = (await call<typeof AmqpQueueList.Type>(["amqp", "queues"])).filter(({ exclusive }) => !exclusive)
  const exchanges = await call<typeof AmqpExchangeList.Type>(["amqp", "exchanges"])
  const bindings = await call<typeof AmqpBindingList.Type>(["amqp", "bindings"])
  const queueNames = new Set(queues.map(({ name }) => name))
  const file = {
    rabbitmq_definition_format: "single_virtual_host",
    parameters: (await policiesAt("operator-policies")).map(({ name, ...value }) => ({
      component: "operator_policy",
      name,
      value
    })),
    policies: await policiesAt("policies"),
    queues: queues.map(({ arguments: given, autoDelete, durable, kind, name }) => ({
      name,
      durable,
      auto_delete: autoDelete,
      arguments: { "x-queue-type": kind, ...given }
    })),
    exchanges: exchanges
      .filter(({ name }) => name !== "" && !name.startsWith("amq."))
      .map(({ autoDelete, ...exchange }) => ({ ...exchange, auto_delete: autoDelete })),
    bindings: bindings
      .filter(({ destination, destinationKind }) => destinationKind === "exchange" || queueNames.has(destination))
      .map(({ destinationKind, routingKey, ...binding }) => ({
        ...binding,
        destination_type: destinationKind,
        routing_key: routingKey
      }))
  }
  saveFile(`definitions-${tenant.value}.json`, stringifyWithBigInts(file))
}

const countsText = (counts: ReadonlyArray<readonly [kind: string, items: number]>): string =>
  counts.map(([kind, items]) => `${short(kind)}: ${number(items)}`).join(", ") || "nothing"

/** Resolves to the report, or to undefined if the user cancels. */
const importDefinitions = async (file: File): Promise<AmqpImportReport | undefined> => {
  const body = await file
    .text()
    .then(parseWithBigInts)
    .catch(() => undefined)
  const counts = Object.entries(body ?? {}).flatMap(([kind, items]) =>
    Array.isArray(items) && items.length > 0 ? [[kind, items.length] as const] : []
  )
  if (counts.length === 0) throw new Error(`${short(file.name)} is not a JSON file with definitions`)
  let report: AmqpImportReport | undefined
  await ask({
    label: "Import",
    question: `Import ${short(file.name)}? It has ${countsText(counts)}.`,
    details: (
      <p class="quiet">
        Users, permissions and policies replace those of the same names, and a policy that limits queues can delete messages.
        Entries without a virtual host go into the tenant {short(tenant.value)}.
      </p>
    ),
    act: async () => {
      report = await call<AmqpImportReport>(["amqp", "definitions"], { method: "POST", body })
    }
  })
  return report
}

const Report = ({ imported, skipped, warnings }: AmqpImportReport) => (
  <div role="status">
    <p>Imported {countsText(Object.entries(imported))}.</p>
    {skipped.slice(0, linesShownMax).map((line) => (
      <Problem key={line} of={`${warnings?.includes(line) === true ? "Warning" : "Not imported"}: ${line}`} />
    ))}
    {skipped.length > linesShownMax ? <p>Not shown: {count(skipped.length - linesShownMax, "further line")}.</p> : null}
  </div>
)

const FileChoice = ({ choose }: { readonly choose: (file: File) => void }) =>
  useMayChange() ? (
    <InputField
      label="Import a file"
      type="file"
      accept=".json"
      onChange={({ currentTarget: input }) => {
        const file = input.files?.[0]
        // Otherwise the same file could not be chosen again.
        input.value = ""
        if (file !== undefined) choose(file)
      }}
    />
  ) : null

export const Definitions = ({ done }: { readonly done: () => void }) => {
  const [outcome, setOutcome] = useState<{ readonly report?: AmqpImportReport | undefined; readonly problem?: string }>({})
  const fail = (error: Error) => setOutcome({ problem: error.message })
  const choose = (file: File) => importDefinitions(file).then((report) => setOutcome({ report }), fail)
  return (
    <details class="more">
      <summary>Export or import definitions</summary>
      <div class="row">
        <button type="button" onClick={() => saveDefinitions().then(() => setOutcome({}), fail)}>
          Export
        </button>
        <Needs by="administrator">
          <FileChoice choose={(file) => choose(file).then(done)} />
        </Needs>
      </div>
      <p class="quiet">The export has this tenant's queues, exchanges, bindings and policies, but no messages and no users.</p>
      <Problem of={outcome.problem} />
      {outcome.report === undefined ? null : <Report {...outcome.report} />}
    </details>
  )
}
