/**
 * Policies: arguments for all queues and exchanges of some names.
 */
import { stringifyWithBigInts } from "@effectmq/schemas/json/ExactJson"
import type { AmqpPolicySummary, AmqpQueueSummary } from "@effectmq/schemas/admin/Amqp"
import { useState } from "preact/hooks"
import { call } from "../api.js"
import { useLive } from "../live.js"
import { askIfNeeded, Delete } from "../ask.js"
import { Needs } from "../rights.js"
import { count, short, shortList } from "../text.js"
import { actionsColumn, ChangeButton, ChoiceField, Form, InputField, More, Name, Problem, Table, TextField } from "../ui.js"
import { missingExchangesIn } from "./exchangeUses.js"
import { tableOf } from "./table.js"

type Policy = typeof AmqpPolicySummary.Type

type Kind = "policies" | "operator-policies"

const targets = ["all", "queues", "exchanges", "classic_queues", "quorum_queues", "streams"]

/** The keys by which a policy deletes or dead-letters messages, or deletes queues. */
const deletingKeys = ["message-ttl", "expires", "max-length", "max-length-bytes", "max-age", "delivery-limit"]

const lossOf = async ({
  appliesTo,
  definition,
  pattern
}: Pick<Policy, "pattern"> & { appliesTo: string; definition: object }) => {
  const keys = deletingKeys.filter((key) => key in definition)
  if (keys.length === 0 || appliesTo === "exchanges") return undefined
  const queues = await call<ReadonlyArray<AmqpQueueSummary>>(["amqp", "queues"])
  const names = queues.map(({ name }) => name).filter((name) => new RegExp(pattern).test(name))
  const matches = names.length === 0 ? "no queue yet" : `${count(names.length, "queue")}: ${shortList(names)}`
  return `With ${keys.join(" and ")}, it can delete messages that are already stored. Its pattern matches ${matches}.`
}

interface PolicyFormProps {
  readonly kind: Kind
  readonly existing: ReadonlyArray<Policy> | undefined
  readonly edited?: Policy
  readonly done: () => void
}

const PolicyForm = ({ done, edited, existing, kind }: PolicyFormProps) => (
  <Form
    label="Save policy"
    send={async (field) => {
      const name = field("name")
      const body = {
        pattern: field("pattern"),
        appliesTo: field("appliesTo"),
        priority: Number(field("priority")),
        definition: tableOf(field("definition"))
      }
      const replaces = edited === undefined && existing?.some((policy) => policy.name === name)
      const effects = [
        replaces && "It replaces the policy of that name.",
        await lossOf(body),
        await missingExchangesIn(body.definition)
      ].filter(Boolean)
      return askIfNeeded({
        label: "Save policy",
        question: effects.length === 0 ? undefined : `Save the policy ${short(name)}? ${effects.join(" ")}`,
        act: () => call(["amqp", kind, name], { method: "PUT", body }),
        done
      })
    }}
  >
    <InputField
      label="Name"
      name="name"
      required
      autocomplete="off"
      defaultValue={edited?.name}
      readOnly={edited !== undefined}
    />
    <InputField
      label="Pattern"
      name="pattern"
      required
      placeholder="^orders\."
      autocomplete="off"
      defaultValue={edited?.pattern}
    />
    <ChoiceField label="Applies to" name="appliesTo" choices={targets} chosen={edited?.appliesTo} />
    <InputField label="Priority" name="priority" type="number" defaultValue={String(edited?.priority ?? 0)} required />
    <TextField
      label="Definition (JSON)"
      name="definition"
      required
      rows={2}
      cols={40}
      placeholder='{"message-ttl":60000}'
      spellcheck={false}
      defaultValue={edited && stringifyWithBigInts(edited.definition)}
    />
    {edited && (
      <button type="button" onClick={done}>
        Cancel
      </button>
    )}
  </Form>
)

const List = ({ kind, none }: { readonly kind: Kind; readonly none: string }) => {
  const policies = useLive<ReadonlyArray<Policy>>(["amqp", kind])
  const [edited, setEdited] = useState<Policy>()
  const done = () => {
    setEdited(undefined)
    policies.reload()
  }
  return (
    <>
      <Problem of={policies} />
      <Table<Policy>
        label="Policies"
        items={policies.data}
        id={(each) => each.name}
        none={none}
        columns={[
          { head: "Policy", cell: (each) => <Name text={each.name} /> },
          { head: "Pattern", cell: (each) => <Name text={each.pattern} /> },
          { head: "Applies to", cell: (each) => each.appliesTo },
          { head: "Priority", cell: (each) => each.priority, right: true },
          { head: "Definition", cell: (each) => <Name text={stringifyWithBigInts(each.definition)} /> },
          actionsColumn((each) => (
            <div class="acts">
              <ChangeButton onClick={() => setEdited(each)} />
              <Delete
                path={["amqp", kind, each.name]}
                question={`Delete the policy ${short(each.name)}? The next matching policy applies instead, if there is one.`}
                done={policies.reload}
              />
            </div>
          ))
        ]}
      />
      {edited === undefined ? (
        <More label="Add a policy">
          <PolicyForm kind={kind} existing={policies.data} done={policies.reload} />
        </More>
      ) : (
        <PolicyForm key={edited.name} kind={kind} existing={policies.data} edited={edited} done={done} />
      )}
    </>
  )
}

export const Policies = () => (
  <>
    <List kind="policies" none="No policies." />
    <h2>Operator policies</h2>
    <p class="quiet">Upper limits that override queue arguments and policies. Only administrators can change them.</p>
    <Needs by="administrator">
      <List kind="operator-policies" none="No operator policies." />
    </Needs>
  </>
)
