/**
 * The form that adds an ACL rule or changes one. A change keeps the rule's position, and the fields that the form does not have.
 */
import type { PutAclBody } from "@effectmq/schemas/admin/Acl"
import type { AclRule } from "@effectmq/schemas/metadata/AclRule"
import { call } from "../api.js"
import { ChoiceField, Form, InputField } from "../ui.js"
import { changeRules } from "./changeRules.js"
import { ValidityFields, validityOf } from "./ValidityFields.js"

export const bodyOf = ({ id: _, position: __, tenant: ___, ...body }: AclRule): PutAclBody => body

interface RuleFormProps {
  readonly edited?: AclRule
  /** The position before all rules, if there are any. */
  readonly firstPosition?: number | undefined
  readonly done: () => void
}

export const RuleForm = ({ done, edited, firstPosition }: RuleFormProps) => {
  const label = edited === undefined ? "Add rule" : "Save rule"
  const send = (field: (name: string) => string) => {
    const given = (name: string) => field(name) || undefined
    const body: PutAclBody = {
      ...(edited && bodyOf(edited)),
      effect: field("effect") as AclRule["effect"],
      action: field("action") as AclRule["action"],
      ...(edited?.names === undefined ? { filter: field("filter") } : { filter: edited.filter, names: field("names") }),
      who: { user: given("user"), clientId: given("clientId"), role: given("role"), address: given("address") },
      validity: validityOf(field, edited?.validity),
      position: field("place") === "first" ? firstPosition : undefined
    }
    return changeRules({
      label,
      question: edited === undefined ? "Add the rule?" : "Change the rule?",
      tried: { ...body, id: edited?.id },
      act: () =>
        edited === undefined
          ? call(["acl", "rules"], { method: "POST", body })
          : call(["acl", "rules", edited.id], { method: "PUT", body }),
      done
    })
  }
  const who = (label: string, name: keyof AclRule["who"], placeholder = "any") => (
    <InputField label={label} name={name} placeholder={placeholder} autocomplete="off" defaultValue={edited?.who[name]} />
  )
  return (
    <Form label={label} send={send}>
      <ChoiceField label="Effect" name="effect" choices={["allow", "deny"]} chosen={edited?.effect} />
      <ChoiceField label="Action" name="action" choices={["publish", "subscribe", "configure", "all"]} chosen={edited?.action} />
      {edited?.names === undefined ? (
        <InputField
          label={edited?.prefix === true ? "Topic prefix" : "Topic filter"}
          name="filter"
          required
          placeholder="devices/%c/#"
          defaultValue={edited?.filter}
        />
      ) : (
        <InputField label="Exchange and queue names" name="names" defaultValue={edited.names} />
      )}
      {who("User", "user", "everyone")}
      {who("Client id", "clientId")}
      {who("Role", "role")}
      {who("Address", "address")}
      <ValidityFields now={edited?.validity} />
      {edited === undefined ? (
        <ChoiceField label="Place" name="place" choices={["last", "first"]} />
      ) : (
        <button type="button" onClick={done}>
          Cancel
        </button>
      )}
    </Form>
  )
}
