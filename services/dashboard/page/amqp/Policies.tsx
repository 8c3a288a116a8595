/**
 * Policies: arguments for all queues and exchanges of some names.
 */
import { stringifyWithBigInts } from "@effectmq/schemas/ExactJson"
import type { AmqpPolicySummary } from "@effectmq/schemas/admin/Amqp"
import { call } from "../api.js"
import { useLive } from "../live.js"
import { Delete } from "../ask.js"
import { Needs } from "../rights.js"
import { short } from "../text.js"
import { actionsColumn, ChoiceField, Form, InputField, More, Name, Problem, Table } from "../ui.js"
import { tableOf } from "./table.js"

type Policy = typeof AmqpPolicySummary.Type

const List = ({ kind, none }: { readonly kind: "policies" | "operator-policies"; readonly none: string }) => {
  const policies = useLive<ReadonlyArray<Policy>>(["amqp", kind])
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
            <Delete
              path={["amqp", kind, each.name]}
              question={`Delete the policy ${short(each.name)}? The next matching policy applies instead, if there is one.`}
              done={policies.reload}
            />
          ))
        ]}
      />
      <More label="Add or change a policy">
        <Form
          label="Save policy"
          send={async (field) => {
            const body = {
              pattern: field("pattern"),
              appliesTo: field("appliesTo"),
              priority: Number(field("priority")),
              definition: tableOf(field("definition"))
            }
            await call(["amqp", kind, field("name")], { method: "PUT", body })
            policies.reload()
          }}
        >
          <InputField label="Name" name="name" required autocomplete="off" />
          <InputField label="Pattern" name="pattern" required placeholder="^orders\." autocomplete="off" />
          <ChoiceField label="Applies to" name="appliesTo" choices={["all", "queues", "exchanges"]} />
          <InputField label="Priority" name="priority" type="number" defaultValue="0" required />
          <InputField
            label="Definition (JSON)"
            name="definition"
            required
            placeholder='{"message-ttl":60000}'
            autocomplete="off"
          />
        </Form>
      </More>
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
