/**
 * Rules with their counters; one of them with its errors; and a place to try SQL on a sample.
 */
import type { RuleTrial, RuleView } from "@effectmq/schemas/admin/Rules"
import type { RuleAction } from "@effectmq/schemas/metadata/Rule"
import { useState } from "preact/hooks"
import { call } from "../api.js"
import { ask } from "../ask.js"
import { useLive } from "../live.js"
import { Needs } from "../rights.js"
import { visibleLines } from "../text.js"
import { Field, Form, InputField, ItemHead, More, Name, NameLink, PayloadLine, Problem, Table, TextField } from "../ui.js"
import { Errors, figure, jobColumns } from "./status.js"

const example = 'SELECT payload.temp AS temp FROM "sensors/#" WHERE temp > 30'

const inWords = (action: RuleAction): string =>
  `${action.to} ${"topic" in action ? action.topic : "queue" in action ? action.queue : "exchange" in action ? action.exchange : action.connector}`

/** Of a stored rule, or of SQL that is typed here. */
const Trial = ({ rule }: { readonly rule?: string }) => {
  const [sample, setSample] = useState({ sql: example, topic: "", payload: '{"temp": 35}' })
  const [trial, setTrial] = useState<RuleTrial>()
  const bound = (name: keyof typeof sample) => ({
    defaultValue: sample[name],
    spellcheck: false,
    onInput: ({ currentTarget }: { readonly currentTarget: { readonly value: string } }) =>
      setSample({ ...sample, [name]: currentTarget.value })
  })
  const send = async () => {
    const { payload, sql, topic } = sample
    setTrial(undefined)
    const body = { ...(rule === undefined ? { sql } : { rule }), payload, topic: topic || undefined }
    setTrial(await call<RuleTrial>(["rules", "try"], { method: "POST", body }))
  }
  return (
    <Needs by="operator">
      <More label="Try a sample">
        <Form label="Try" send={send}>
          {rule === undefined ? <TextField label="SQL to try" rows={3} cols={50} {...bound("sql")} /> : null}
          <TextField label="Payload" rows={3} cols={30} {...bound("payload")} />
          <InputField label="Topic" placeholder="any matching topic" autocomplete="off" {...bound("topic")} />
        </Form>
        <div role="status">
          {trial?.reason === undefined ? null : <p>No output: {visibleLines(trial.reason)}</p>}
          {trial?.outputs.slice(0, 100).map(({ json, messages }, at) => (
            <div key={at}>
              <pre>{visibleLines(json)}</pre>
              {messages.map(({ destination, payloadBase64 }, at) => (
                <p key={at}>
                  To <Name text={destination} />: <PayloadLine of={payloadBase64} />
                </p>
              ))}
            </div>
          ))}
        </div>
      </More>
    </Needs>
  )
}

const Add = ({ done }: { readonly done: () => void }) => (
  <More label="Add a rule">
    <Form
      label="Add"
      send={async (field) => {
        const to = field("to")
        const action = {
          to,
          [to === "mqtt" ? "topic" : to]: field("destination"),
          payload: field("payload") || undefined,
          schema: field("schema") || undefined
        }
        await call(["rules", field("name")], { method: "PUT", body: { sql: field("sql"), actions: [action] }, mustBeNew: true })
        done()
      }}
    >
      <InputField label="Name" name="name" required autocomplete="off" />
      <TextField label="SQL" name="sql" required rows={3} cols={50} placeholder={example} spellcheck={false} />
      <Field label="Send to">
        <select name="to">
          <option value="mqtt">MQTT topic</option>
          <option value="topic">stored topic</option>
          <option value="queue">queue</option>
          <option value="exchange">exchange</option>
          <option value="connector">connector</option>
        </select>
      </Field>
      <InputField label="Destination" name="destination" required autocomplete="off" />
      <InputField label="Payload template" name="payload" placeholder="the output as JSON" autocomplete="off" />
      <InputField label="Encode with subject" name="schema" autocomplete="off" />
    </Form>
  </More>
)

const ChangeSql = ({ rule, done }: { readonly rule: RuleView; readonly done: () => void }) => {
  const { name, status: _, ...fields } = rule
  return (
    <More label="Change the SQL">
      <Form
        key={rule.sql}
        label="Save"
        send={(field) =>
          ask({
            label: "Change rule",
            question: `Change the SQL of ${name}? The new SQL also applies to the messages that the rule has not read yet.`,
            act: () => call(["rules", name], { method: "PUT", body: { ...fields, sql: field("sql") } }),
            done
          })
        }
      >
        <TextField label="SQL" name="sql" required rows={3} cols={70} defaultValue={rule.sql} spellcheck={false} />
      </Form>
    </More>
  )
}

export const Rules = ({ item }: { readonly item: string }) => {
  const rules = useLive<ReadonlyArray<RuleView>>(["rules"])
  const shown = rules.data?.filter(({ name }) => item === "" || name === item)
  const one = item === "" ? undefined : shown?.[0]
  const { buttons, state } = jobColumns<RuleView>("rule", ({ isPaused }) => isPaused === true, rules.reload)
  return (
    <>
      {item === "" ? null : <ItemHead place="rules" all="All rules" name={item} />}
      <Problem of={rules} />
      <Table<RuleView>
        label="Rules"
        items={shown}
        id={({ name }) => name}
        none={item === "" ? "No rules. A rule filters, changes and forwards messages by SQL." : "Rule not found."}
        columns={[
          { head: "Name", cell: ({ name }) => <NameLink place="rules" name={name} /> },
          state,
          { head: "Sends to", cell: ({ actions }) => <Name text={actions.map(inWords).join(", ")} /> },
          figure("Received", "received"),
          figure("Filtered", "filtered"),
          figure("Sent", "sent"),
          figure("Failed", "failed"),
          figure("Lag", "lag"),
          buttons
        ]}
      />
      {item === "" ? (
        <>
          <Trial />
          <Add done={rules.reload} />
        </>
      ) : null}
      {one === undefined ? null : (
        <>
          <pre>{visibleLines(one.sql)}</pre>
          <ChangeSql rule={one} done={rules.reload} />
          <Trial rule={one.name} />
          <Errors status={one.status} />
        </>
      )}
    </>
  )
}
