/**
 * Roles, and whom they are granted to.
 */
import type { GrantSummary, RoleSummary } from "@effectmq/schemas/admin/Roles"
import { validityText } from "@effectmq/schemas/metadata/WeeklyHours"
import { call, find } from "../api.js"
import { Act, askIfNeeded, Delete } from "../ask.js"
import { useLive } from "../live.js"
import { short } from "../text.js"
import { actionsColumn, ChoiceField, Field, Form, InputField, More, Name, Problem, Table } from "../ui.js"
import { ValidityFields, validityOf } from "./ValidityFields.js"

const whenOf = ({ isInForce, validity }: RoleSummary | GrantSummary) =>
  `${validityText(validity)}${isInForce ? "" : " (not now)"}`

type Granted = GrantSummary & { readonly role: string }

export const Roles = () => {
  const roles = useLive<ReadonlyArray<RoleSummary>>(["roles"])
  const grants = roles.data?.flatMap(({ grants, name }) => grants.map((grant): Granted => ({ ...grant, role: name })))
  const isCut = roles.data?.some(({ grantCount, grants }) => grantCount > grants.length)
  return (
    <section aria-labelledby="roles">
      <h2 id="roles">Roles</h2>
      <Problem of={roles} />
      <Table<RoleSummary>
        label="Roles"
        items={roles.data}
        id={(each) => each.name}
        none="No roles. A role is a set of rules for users and groups."
        columns={[
          { head: "Name", cell: (each) => <Name text={each.name} /> },
          { head: "Rules", cell: (each) => each.ruleIds.length },
          { head: "Grants", cell: (each) => each.grantCount },
          { head: "Admin role", cell: (each) => each.adminRole ?? "none" },
          { head: "When", cell: whenOf },
          actionsColumn((each) => (
            <Delete
              path={["roles", each.name]}
              question={`Delete the role ${short(each.name)} and its grants?`}
              done={roles.reload}
            />
          ))
        ]}
      />
      <More label="Add or change a role">
        <Form
          label="Set role"
          send={async (field) => {
            const body = { adminRole: field("adminRole") || undefined, validity: validityOf(field) }
            const path = ["roles", field("name")]
            const old = await find<RoleSummary>(path)
            return askIfNeeded({
              label: "Set role",
              question:
                old &&
                `Replace the role ${short(old.name)}? Its admin role is ${old.adminRole ?? "none"} and becomes ${body.adminRole ?? "none"}. It is in force ${validityText(old.validity)}, and then ${validityText(body.validity)}.`,
              act: () => call(path, { method: "PUT", body }),
              done: roles.reload
            })
          }}
        >
          <InputField label="Role name" name="name" required maxLength={256} autocomplete="off" />
          <Field label="Admin role">
            <select name="adminRole">
              <option value="">nothing</option>
              <option>viewer</option>
              <option>operator</option>
              <option>administrator</option>
            </select>
          </Field>
          <ValidityFields />
        </Form>
      </More>
      {(roles.data?.length ?? 0) === 0 ? null : (
        <>
          <Table<Granted>
            label="Grants"
            items={grants}
            id={({ kind, name, role }) => JSON.stringify([role, kind, name])}
            none="No grants."
            columns={[
              { head: "Role", cell: (each) => <Name text={each.role} /> },
              { head: "Granted to", cell: (each) => <Name text={`${each.kind} ${each.name}`} /> },
              { head: "When", cell: whenOf },
              actionsColumn(({ kind, name, role }) => (
                <Act
                  label="Revoke"
                  question={`Revoke ${short(role)} from the ${kind} ${short(name)}?`}
                  act={() => call(["roles", role, "grants", kind, name], { method: "DELETE" })}
                  done={roles.reload}
                />
              ))
            ]}
          />
          {isCut ? <p class="quiet">More grants exist: see effectmq role show.</p> : null}
          <More label="Grant a role">
            <Form
              label="Grant"
              send={async (field) => {
                const path = ["roles", field("role"), "grants", field("kind"), field("grantee")]
                await call(path, { method: "PUT", body: { validity: validityOf(field) } })
                roles.reload()
              }}
            >
              <Field label="Granted role">
                <select name="role">
                  {roles.data?.map(({ name }) => (
                    <option key={name} value={name}>
                      {short(name)}
                    </option>
                  ))}
                </select>
              </Field>
              <ChoiceField label="To a" name="kind" choices={["user", "group"]} />
              <InputField label="Called" name="grantee" required maxLength={256} autocomplete="off" />
              <ValidityFields />
            </Form>
          </More>
        </>
      )}
    </section>
  )
}
