/**
 * The ACL rules in their order, followed by the default, and a form that checks an action against them.
 */
import type { AclVerdict, AclView } from "@effectmq/schemas/admin/Acl"
import { aclTarget } from "@effectmq/schemas/admin/aclTarget"
import type { AclRule } from "@effectmq/schemas/metadata/AclRule"
import { validityText } from "@effectmq/schemas/metadata/WeeklyHours"
import { useState } from "preact/hooks"
import { useAction, useResult } from "../action.js"
import { call } from "../api.js"
import { useLive } from "../live.js"
import { Button } from "../ask.js"
import { Needs, useMayChange } from "../rights.js"
import { short } from "../text.js"
import {
  actionsColumn,
  ChangeButton,
  ChoiceField,
  type Fields,
  Form,
  InputField,
  More,
  Name,
  pageOf,
  Pages,
  Problem,
  SearchField,
  Table,
  useSearch
} from "../ui.js"
import { changeRules } from "./changeRules.js"
import { bodyOf, RuleForm } from "./RuleForm.js"

const whomOf = ({ who }: AclRule) =>
  [who.user, who.clientId, who.address, who.role && `role ${who.role}`].filter(Boolean).join(", ")

const whatOf = (rule: AclRule) => `${rule.effect === "allow" ? "allows" : "denies"} ${rule.action} ${short(aclTarget(rule))}`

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
  const [verdict, setVerdict] = useResult<AclVerdict>()
  const send = async (field: Fields) => {
    const body = Object.fromEntries(["action", "target", "user", "clientId"].map((name) => [name, field(name) || undefined]))
    setVerdict(undefined)
    setVerdict(await call<AclVerdict>(["acl", "try"], { method: "POST", body }))
    return false
  }
  return (
    <Needs by="anybody">
      <Form label="Check" send={send} after={verdict && <Verdict of={verdict} />}>
        <InputField label="Check user" name="user" placeholder="anonymous" autocomplete="off" />
        <InputField label="With client id" name="clientId" placeholder="same as the user" autocomplete="off" />
        <ChoiceField label="Operation" name="action" choices={["publish", "subscribe"]} />
        <InputField label="Topic or filter" name="target" required placeholder="a/b" />
      </Form>
    </Needs>
  )
}

/** The default acts like a last rule for everything, so that rule shows whom a default of deny would affect. */
const changeDefault = (effect: AclView["default"], done: () => void) =>
  changeRules({
    label: `Set the default to ${effect}`,
    question: effect === "deny" ? "Deny everything that no rule allows?" : "Allow every client everything that no rule denies?",
    alwaysAsks: true,
    tried: effect === "deny" ? { effect, action: "all", filter: "#", who: {} } : undefined,
    act: () => call(["acl", "default"], { method: "PUT", body: { effect } }),
    done
  })

const deleteRule = (rule: AclRule, done: () => void) =>
  changeRules({
    label: "Delete",
    question: `Delete the rule that ${whatOf(rule)}?`,
    alwaysAsks: true,
    tried: { ...bodyOf(rule), id: rule.id, isDeleted: true },
    act: () => call(["acl", "rules", rule.id], { method: "DELETE" }),
    done
  })

const reveal = (card: HTMLElement | null) => card?.scrollIntoView({ block: "nearest" })

type Row = readonly [at: number, rule: AclRule]

export const Rules = () => {
  const acl = useLive<AclView>(["acl"])
  const search = useSearch("rule")
  const mayChange = useMayChange()
  const [edited, setEdited] = useState<Row>()
  const { button, problem, run } = useAction()
  const rules = acl.data?.rules ?? []
  const words = search.query.contains.toLowerCase()
  const rows = [...rules.entries()]
    .slice(Number(search.query.after ?? -1) + 1)
    .filter(([, rule]) => words === "" || `${whomOf(rule)} ${aclTarget(rule)}`.toLowerCase().includes(words))
  const moveButton = ([at, rule]: Row, step: -1 | 1) => {
    const neighbour = rules[at + step]?.id
    const body = step < 0 ? { before: neighbour } : { after: neighbour }
    const move = () =>
      changeRules({
        label: "Move rule",
        question: "Move the rule?",
        tried: { ...bodyOf(rule), id: rule.id, ...body },
        act: () => call(["acl", "rules", rule.id, "move"], { method: "POST", body }),
        done: acl.reload
      })
    return (
      <button
        type="button"
        class="small"
        aria-label={step < 0 ? "Move up" : "Move down"}
        disabled={neighbour === undefined}
        {...button}
        onClick={() => void run(move)}
      >
        {step < 0 ? "↑" : "↓"}
      </button>
    )
  }
  const otherDefault = acl.data?.default === "allow" ? "deny" : "allow"
  const closeForm = () => {
    setEdited(undefined)
    acl.reload()
  }
  return (
    <section aria-labelledby="rules">
      <h2 id="rules">ACL rules</h2>
      <p class="quiet">The rules are tried from the top, and the first that matches decides.</p>
      <Try />
      {rules.length > 10 || search.text !== "" ? (
        <div class="row">
          <SearchField label="Rule contains" search={search} />
        </div>
      ) : null}
      <Problem of={problem ?? acl} />
      {edited && (
        <section class="card edited" aria-label={`Rule ${edited[0] + 1}`} ref={reveal}>
          <h2>Change rule {edited[0] + 1}</h2>
          <RuleForm key={edited[1].id} edited={edited[1]} done={closeForm} />
        </section>
      )}
      <Table<Row>
        label="Rules"
        items={acl.data && pageOf(rows)}
        id={([, rule]) => rule.id}
        none="No rules."
        columns={[
          { head: "Order", cell: ([at]) => at + 1 },
          { head: "Effect", cell: ([, rule]) => rule.effect },
          {
            head: "Action",
            cell: ([, { action, retain }]) => `${action}${retain === undefined ? "" : retain ? ", retained" : ", not retained"}`
          },
          { head: "Filter", cell: ([, rule]) => <Name text={aclTarget(rule)} /> },
          { head: "Who", cell: ([, rule]) => <Name text={whomOf(rule) || "everyone"} /> },
          { head: "When", cell: ([, rule]) => validityText(rule.validity) },
          actionsColumn((row) =>
            mayChange ? (
              <div class="acts">
                {moveButton(row, -1)}
                {moveButton(row, 1)}
                <ChangeButton onClick={() => setEdited(row)} />
                <Button label="Delete" act={() => deleteRule(row[1], acl.reload)} />
              </div>
            ) : null
          )
        ]}
      />
      {acl.data?.notInForce === undefined ? null : <p role="alert">Warning: {acl.data.notInForce}.</p>}
      <Pages search={search} items={rows} nameOf={([at]) => String(at)} />
      {acl.data && (
        <div class="row default">
          <span>
            If no rule matches: <strong>{acl.data.default}</strong>{" "}
            {acl.data.defaultFrom === "configuration" ? <span class="quiet">(from the setting auth.defaultAcl)</span> : null}
          </span>
          {mayChange ? (
            <button
              type="button"
              class="small"
              {...button}
              onClick={() => void run(() => changeDefault(otherDefault, acl.reload))}
            >
              Change to {otherDefault}
            </button>
          ) : null}
        </div>
      )}
      <More label="Add a rule">
        <RuleForm firstPosition={rules[0] && rules[0].position - 10} done={acl.reload} />
      </More>
    </section>
  )
}
