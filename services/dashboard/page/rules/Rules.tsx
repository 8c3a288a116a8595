/**
 * Rules with their counters; one of them with its errors; and a place to try SQL on a sample.
 */
import type { RuleTrial, RuleView } from "@effectmq/schemas/admin/Rules"
import type { RuleAction } from "@effectmq/schemas/metadata/Rule"
import { useEffect, useState } from "preact/hooks"
import { useResult } from "../action.js"
import { call } from "../api.js"
import { ask, askIfNeeded } from "../ask.js"
import { useLive } from "../live.js"
import { Needs } from "../rights.js"
import { visibleLines } from "../text.js"
import {
  CutAt,
  Field,
  type Fields,
  Form,
  InputField,
  ItemHead,
  More,
  Name,
  NameLink,
  Notice,
  PayloadLine,
  Problem,
  Table,
  TextField
} from "../ui.js"
import { destinationFieldOf, destinationOf, destinationWarningsOf, sourceWarningsOf } from "./ruleWarnings.js"
import { Errors, figure, jobColumns } from "./status.js"

const example = 'SELECT payload.temp AS temp FROM "sensors/#" WHERE temp > 30'

const inWords = (action: RuleAction): string => `${action.to} ${destinationOf(action)}`

const outputsShownMax = 100

/** Of a stored rule, or of SQL that is typed here. */
const Trial = ({ rule }: { readonly rule?: string }) => {
  const [sample, setSample] = useState({ sql: example, topic: "", payload: '{"temp": 35}' })
  const [trial, setTrial] = useResult<RuleTrial>()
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
          {trial?.outputs.slice(0, outputsShownMax).map(({ json, messages }, at) => (
            <div key={at}>
              <pre>{visibleLines(json)}</pre>
              {messages.map(({ destination, payloadBase64 }, at) => (
                <p key={at}>
                  To <Name text={destination} />: <PayloadLine of={payloadBase64} />
                </p>
              ))}
            </div>
          ))}
          <CutAt limit={outputsShownMax} of={trial?.outputs} />
        </div>
      </More>
    </Needs>
  )
}

const kinds = { mqtt: "MQTT topic", topic: "stored topic", queue: "queue", exchange: "exchange", connector: "connector" }

/** `at` is the position of the action in its rule. */
const ActionFields = ({ action, at }: { readonly action?: RuleAction; readonly at: number }) => (
  <>
    <Field label="Send to">
      <select name={`to${at}`}>
        {Object.entries(kinds).map(([to, words]) => (
          <option key={to} value={to} {...(to === action?.to && { defaultSelected: true })}>
            {words}
          </option>
        ))}
      </select>
    </Field>
    <InputField
      label="Destination"
      name={`destination${at}`}
      required
      autocomplete="off"
      defaultValue={action && destinationOf(action)}
    />
    <InputField
      label="Payload template"
      name={`payload${at}`}
      placeholder="the output as JSON"
      autocomplete="off"
      defaultValue={action?.payload}
    />
    <InputField label="Encode with subject" name={`schema${at}`} autocomplete="off" defaultValue={action?.schema} />
  </>
)

/** An action keeps the options that the form does not have, as far as its kind of destination has them. */
const actionOf = (field: Fields, at: number, before?: RuleAction) => {
  const [to, payload] = [field(`to${at}`), field(`payload${at}`)]
  return {
    ...(before?.to === to ? before : { headers: before?.headers }),
    to,
    [destinationFieldOf(to)]: field(`destination${at}`),
    // A field of one line drops the line breaks of a template.
    payload: payload === before?.payload?.replace(/[\r\n]/g, "") ? before.payload : payload || undefined,
    schema: field(`schema${at}`) || undefined
  }
}

const warningsOf = async (field: Fields, actionCount: number): Promise<string> => {
  const ofActions = Array.from({ length: actionCount }, (_, at) =>
    destinationWarningsOf(field(`to${at}`), field(`destination${at}`))
  )
  return (await Promise.all([sourceWarningsOf(field("sql")), ...ofActions])).flat().join("\n")
}

const Add = ({ done }: { readonly done: () => void }) => (
  <More label="Add a rule">
    <Form
      label="Add"
      send={async (field) => {
        const body = { sql: field("sql"), actions: [actionOf(field, 0)] }
        const warnings = await warningsOf(field, 1)
        return askIfNeeded({
          label: "Add",
          question: warnings === "" ? undefined : `Add the rule ${field("name")}?\n${warnings}`,
          act: () => call(["rules", field("name")], { method: "PUT", body, mustBeNew: true }),
          done
        })
      }}
    >
      <InputField label="Name" name="name" required autocomplete="off" />
      <TextField label="SQL" name="sql" required rows={3} cols={50} placeholder={example} spellcheck={false} />
      <ActionFields at={0} />
    </Form>
    <p class="quiet">
      FROM takes an MQTT filter such as <code>"sensors/#"</code>, a stored topic as <code>"$topics/orders"</code>, or a queue as{" "}
      <code>"$queues/jobs"</code>.
    </p>
  </More>
)

const Change = ({ rule, done }: { readonly rule: RuleView; readonly done: () => void }) => {
  const { name, status: _, ...fields } = rule
  const send = async (field: Fields) => {
    const body = { ...fields, sql: field("sql"), actions: rule.actions.map((action, at) => actionOf(field, at, action)) }
    return ask({
      label: "Change rule",
      question: `Change the rule ${name}? The change also applies to the messages that it has not read yet.\n${await warningsOf(field, body.actions.length)}`,
      act: () => call(["rules", name], { method: "PUT", body, prefer: "keep-paused" }),
      done
    })
  }
  return (
    <More label="Change the SQL or the destinations">
      <Form key={JSON.stringify([rule.sql, rule.actions])} label="Save" send={send}>
        <TextField label="SQL" name="sql" required rows={3} cols={70} defaultValue={rule.sql} spellcheck={false} />
        {rule.actions.map((action, at) => (
          <div key={at} class="row whole">
            <ActionFields action={action} at={at} />
          </div>
        ))}
      </Form>
    </More>
  )
}

const SourceWarnings = ({ sql }: { readonly sql: string }) => {
  const [warnings, setWarnings] = useState<ReadonlyArray<string>>([])
  useEffect(() => void sourceWarningsOf(sql).then(setWarnings, () => setWarnings([])), [sql])
  return warnings.map((text) => <Notice key={text}>{text}</Notice>)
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
          <SourceWarnings sql={one.sql} />
          <Change rule={one} done={rules.reload} />
          <Trial rule={one.name} />
          <Errors status={one.status} />
        </>
      )}
    </>
  )
}
