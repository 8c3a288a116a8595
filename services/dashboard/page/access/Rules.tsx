/**
 * Rules, and what they say before anybody does it: a rule that would shut out clients that are there is asked about first.
 */
import type { AclVerdict, AclView, ShutOut, ShutOutClient } from "@effectmq/schemas/admin/Acl"
import { aclTarget } from "@effectmq/schemas/admin/aclTarget"
import type { AclRule } from "@effectmq/schemas/metadata/AclRule"
import { validityText } from "@effectmq/schemas/WeeklyHours"
import { useState } from "preact/hooks"
import { call } from "../api.js"
import { useLive } from "../live.js"
import { ask, Delete } from "../ask.js"
import { short } from "../text.js"
import { actionsColumn, ChoiceField, Form, InputField, More, Name, Problem, Table } from "../ui.js"
import { ValidityFields, validityOf } from "./ValidityFields.js"

const whomOf = ({ who }: AclRule) =>
  [who.user, who.clientId, who.address, who.role && `role ${who.role}`].filter(Boolean).join(", ")

const whatOf = (rule: AclRule) => `${rule.effect === "allow" ? "allows" : "denies"} ${rule.action} ${short(aclTarget(rule))}`

const Lost = ({ shutOut }: { readonly shutOut: ShutOut }) => (
  <Table<ShutOutClient>
    label="Affected clients"
    items={shutOut.clients}
    id={(each) => each.clientId}
    none=""
    columns={[
      { head: "Client id", cell: (each) => <Name text={each.clientId} /> },
      {
        head: "Loses",
        cell: (each) => (
          <>
            {each.subscriptions.map((filter) => (
              <div key={filter}>
                subscription <Name text={filter} />
              </div>
            ))}
            {each.subscriptionCount > each.subscriptions.length ? (
              <div>and {each.subscriptionCount - each.subscriptions.length} more</div>
            ) : null}
            {each.publishes === null ? null : (
              <div>
                publishing to <Name text={each.publishes} />
              </div>
            )}
          </>
        )
      }
    ]}
  />
)

const Verdict = ({ of }: { readonly of: AclVerdict }) => (
  <p role="status" class={of.allowed ? "well" : "problem"}>
    {of.allowed ? "Allowed" : "Denied"}:{" "}
    {of.by === "superuser"
      ? "this user is a superuser."
      : of.rule === null
        ? "no rule matches, so the default applies."
        : `a rule ${whatOf(of.rule)}.`}{" "}
    {of.user !== null && !of.userExists ? `User ${short(of.user)} does not exist. ` : ""}
    <span class="quiet">Checked for client id {short(of.clientId)}.</span>
  </p>
)

const Try = () => {
  const [verdict, setVerdict] = useState<AclVerdict>()
  const [problem, setProblem] = useState<string>()
  return (
    <form
      class="row"
      onSubmit={(event) => {
        event.preventDefault()
        const data = new FormData(event.currentTarget)
        const given = (name: string) => String(data.get(name) ?? "") || undefined
        const body = { action: given("action"), target: given("target"), user: given("user"), clientId: given("clientId") }
        call<AclVerdict>(["acl", "try"], { method: "POST", body }).then(
          (answer) => {
            setVerdict(answer)
            setProblem(undefined)
          },
          (error: Error) => setProblem(error.message)
        )
      }}
    >
      <InputField label="Check user" name="user" placeholder="anonymous" autocomplete="off" />
      <InputField label="With client id" name="clientId" placeholder="same as the user" autocomplete="off" />
      <ChoiceField label="Operation" name="action" choices={["publish", "subscribe"]} />
      <InputField label="Topic or filter" name="target" required placeholder="a/b" />
      <button type="submit">Check</button>
      {verdict === undefined ? null : <Verdict of={verdict} />}
      <Problem of={problem} />
    </form>
  )
}

export const Rules = () => {
  const acl = useLive<AclView>(["acl"])
  return (
    <section aria-labelledby="rules">
      <h2 id="rules">ACL rules</h2>
      <p class="quiet">The first matching rule applies. Default: {acl.data?.default ?? "…"}.</p>
      <Try />
      <Problem of={acl} />
      <Table<AclRule>
        label="Rules"
        items={acl.data?.rules}
        id={(each) => each.id}
        none="No rules."
        columns={[
          { head: "Effect", cell: (each) => each.effect },
          { head: "Action", cell: (each) => each.action },
          { head: "Filter", cell: (each) => <Name text={aclTarget(each)} /> },
          { head: "Who", cell: (each) => <Name text={whomOf(each) || "everyone"} /> },
          { head: "When", cell: (each) => validityText(each.validity) },
          actionsColumn((each) => (
            <Delete path={["acl", "rules", each.id]} question={`Delete the rule that ${whatOf(each)}?`} done={acl.reload} />
          ))
        ]}
      />
      <More label="Add a rule">
        <Form
          label="Add rule"
          send={async (field) => {
            const [user, clientId] = [field("user"), field("clientId")]
            const body = {
              effect: field("effect"),
              action: field("action"),
              filter: field("filter"),
              who: {
                ...(user === "" ? {} : { user }),
                ...(clientId === "" ? {} : { clientId }),
                role: field("role") || undefined
              },
              validity: validityOf(field)
            }
            const add = () => call(["acl", "rules"], { method: "POST", body })
            const shutOut = await call<ShutOut>(["acl", "try", "rule"], { method: "POST", body })
            if (shutOut.clients.length === 0) {
              await add()
              acl.reload()
              return
            }
            ask({
              label: "Add rule",
              question: `${shutOut.clients.length}${shutOut.more ? " or more" : ""} clients or sessions would lose access. Add the rule?`,
              details: <Lost shutOut={shutOut} />,
              act: add,
              done: acl.reload
            })
          }}
        >
          <ChoiceField label="Effect" name="effect" choices={["allow", "deny"]} />
          <ChoiceField label="Action" name="action" choices={["publish", "subscribe", "all"]} />
          <InputField label="Topic filter" name="filter" required placeholder="devices/%c/#" />
          <InputField label="User" name="user" placeholder="everyone" autocomplete="off" />
          <InputField label="Client id" name="clientId" placeholder="any" autocomplete="off" />
          <InputField label="Role" name="role" placeholder="any" autocomplete="off" />
          <ValidityFields />
        </Form>
      </More>
    </section>
  )
}
