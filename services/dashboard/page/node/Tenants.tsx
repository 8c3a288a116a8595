/**
 * Tenants: the namespaces of all other names, and what may be used within each.
 */
import type { TenantSummary } from "@effectmq/schemas/admin/Tenants"
import { useState } from "preact/hooks"
import { call } from "../api.js"
import { useLive } from "../live.js"
import { askIfNeeded, Delete } from "../ask.js"
import { date, number, short } from "../text.js"
import { actionsColumn, ChangeButton, Field, Form, InputField, More, Name, Problem, Table } from "../ui.js"

const limits = [
  ["connectionsMax", "Connections"],
  ["subscriptionsMax", "Subscriptions"],
  ["publishMessagesPerSecondMax", "Messages per second"],
  ["publishBytesPerSecondMax", "Bytes per second"],
  ["storedBytesMax", "Stored bytes"],
  ["messageBytesMax", "Bytes per message"]
] as const

const shown = (limit: number | undefined) => (limit === undefined ? "no limit" : number(limit))

interface TenantFormProps {
  readonly tenants: ReadonlyArray<TenantSummary> | undefined
  /** The name of the tenant whose row has opened the form. */
  readonly edited?: string
  readonly done: () => void
}

const TenantForm = ({ done, edited, tenants }: TenantFormProps) => {
  const [name, setName] = useState(edited ?? "")
  // An empty field removes a limit, so the fields begin with what the tenant has.
  const known = tenants?.find((each) => each.name === name)
  return (
    <Form
      label="Save"
      send={(field) => {
        const body = Object.fromEntries(limits.map(([key]) => [key, field(key) === "" ? null : Number(field(key))]))
        const zeros = limits.filter(([key]) => body[key] === 0 && known?.[key] !== 0).map(([, label]) => label.toLowerCase())
        return askIfNeeded({
          label: "Save",
          question:
            zeros.length === 0
              ? undefined
              : `Allow the tenant ${short(name)} no ${zeros.join(" and no ")}? A limit of 0 locks its clients out. For no limit, leave the field empty.`,
          act: () => call(["tenants", field("name")], { method: "PUT", body }),
          done: () => {
            setName("")
            done()
          }
        })
      }}
    >
      <InputField
        label="Name"
        name="name"
        required
        maxLength={128}
        autocomplete="off"
        defaultValue={edited}
        readOnly={edited !== undefined}
        onInput={(event) => setName(event.currentTarget.value)}
      />
      {limits.map(([key, label]) => (
        <Field label={label} key={key}>
          <input name={key} type="number" min="0" placeholder="no limit" defaultValue={String(known?.[key] ?? "")} />
        </Field>
      ))}
      {edited === undefined ? null : (
        <button type="button" onClick={done}>
          Cancel
        </button>
      )}
    </Form>
  )
}

export const Tenants = () => {
  const tenants = useLive<ReadonlyArray<TenantSummary>>(["tenants"])
  const [edited, setEdited] = useState<string>()
  const done = () => {
    setEdited(undefined)
    tenants.reload()
  }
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
          actionsColumn((each) => (
            <div class="acts">
              <ChangeButton onClick={() => setEdited(each.name)} />
              {each.name === "default" ? null : (
                <Delete
                  path={["tenants", each.name]}
                  question={`Delete the tenant ${short(each.name)}? All its objects, sessions and messages are deleted too.`}
                  done={tenants.reload}
                />
              )}
            </div>
          ))
        ]}
      />
      {edited === undefined ? (
        <More label="Create or change a tenant">
          <TenantForm tenants={tenants.data} done={done} />
        </More>
      ) : (
        <TenantForm key={edited} tenants={tenants.data} edited={edited} done={done} />
      )}
    </>
  )
}
