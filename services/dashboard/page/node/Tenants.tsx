/**
 * Tenants: the namespaces of all other names, and what may be used within each.
 */
import type { TenantSummary } from "@effectmq/schemas/admin/Tenants"
import { useState } from "preact/hooks"
import { call } from "../api.js"
import { useLive } from "../live.js"
import { Delete } from "../ask.js"
import { date, number, short } from "../text.js"
import { actionsColumn, Field, Form, InputField, More, Name, Problem, Table } from "../ui.js"

const limits = [
  ["connectionsMax", "Connections"],
  ["subscriptionsMax", "Subscriptions"],
  ["publishMessagesPerSecondMax", "Messages per second"],
  ["publishBytesPerSecondMax", "Bytes per second"]
] as const

const shown = (limit: number | undefined) => (limit === undefined ? "no limit" : number(limit))

export const Tenants = () => {
  const tenants = useLive<ReadonlyArray<TenantSummary>>(["tenants"])
  const [name, setName] = useState("")
  // An empty field removes a limit, so the fields begin with what the tenant has.
  const known = tenants.data?.find((each) => each.name === name)
  return (
    <>
      <Problem of={tenants} />
      <Table<TenantSummary>
        label="Tenants"
        items={tenants.data}
        id={(each) => each.name}
        none="No tenants."
        columns={[
          { head: "Name", cell: (each) => <Name text={each.name} /> },
          ...limits.map(([key, head]) => ({ head, cell: (each: TenantSummary) => shown(each[key]), right: true })),
          { head: "Created", cell: (each) => date(each.createdAtMs) },
          actionsColumn((each) =>
            each.name === "default" ? null : (
              <Delete
                path={["tenants", each.name]}
                question={`Delete the tenant ${short(each.name)}? Its rules, bans, sessions, retained and delayed messages are deleted too. It must have no users or topics.`}
                done={tenants.reload}
              />
            )
          )
        ]}
      />
      <More label="Create or change a tenant">
        <Form
          label="Save"
          send={async (field) => {
            const body = Object.fromEntries(limits.map(([key]) => [key, field(key) === "" ? null : Number(field(key))]))
            await call(["tenants", field("name")], { method: "PUT", body })
            setName("")
            tenants.reload()
          }}
        >
          <InputField
            label="Name"
            name="name"
            required
            maxLength={128}
            autocomplete="off"
            onInput={(event) => setName(event.currentTarget.value)}
          />
          {limits.map(([key, label]) => (
            <Field label={label} key={key}>
              <input name={key} type="number" min="0" placeholder="no limit" defaultValue={String(known?.[key] ?? "")} />
            </Field>
          ))}
        </Form>
      </More>
    </>
  )
}
