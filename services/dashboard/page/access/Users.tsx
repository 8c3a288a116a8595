/**
 * Users: added, changed, deleted.
 */
import type { UserSummary } from "@effectmq/schemas/admin/Users"
import { useState } from "preact/hooks"
import { call } from "../api.js"
import { useLive } from "../live.js"
import { Delete } from "../ask.js"
import { useMayChange } from "../rights.js"
import { date, short } from "../text.js"
import { actionsColumn, Field, Form, InputField, More, Name, SearchTable, useSearch } from "../ui.js"
import { DeviceSecret } from "./DeviceSecret.js"

/** Outside the tenant `default` it is limited to the user's tenant. */
const Role = ({ now }: { readonly now: UserSummary["role"] }) => (
  <Field label="Admin role">
    <select name="role">
      <option value="">no role</option>
      {["viewer", "operator", "administrator"].map((role) => (
        <option key={role} selected={role === now}>
          {role}
        </option>
      ))}
    </select>
  </Field>
)

const Superuser = ({ now }: { readonly now: boolean }) => (
  <label class="check">
    <input name="superuser" type="checkbox" defaultChecked={now} /> Superuser
  </label>
)

export const Users = () => {
  const search = useSearch()
  const [changed, setChanged] = useState<string>()
  const mayChange = useMayChange()
  const users = useLive<ReadonlyArray<UserSummary>>(["users"], search.query)
  const isLast = search.pageNumber === 1 && search.query.contains === "" && users.data?.length === 1
  return (
    <section aria-labelledby="users">
      <h2 id="users">Users</h2>
      <SearchTable<UserSummary>
        label="Users"
        searchLabel="User name contains"
        search={search}
        list={users}
        id={(user) => user.name}
        none="No users found. Without users, only local clients can connect, unless auth.allowAnonymous is set."
        columns={[
          { head: "Name", cell: (each) => <Name text={each.name} /> },
          { head: "Superuser", cell: (each) => (each.superuser ? "yes" : "no") },
          { head: "Role", cell: (each) => each.role ?? "no role" },
          ...(users.data?.some(({ isDevice }) => isDevice) === true
            ? [
                {
                  head: "Device secret",
                  cell: (each: UserSummary) => each.isDevice && <DeviceSecret device={each} reload={users.reload} />
                }
              ]
            : []),
          { head: "Changed", cell: (each) => date(each.updatedAtMs) },
          actionsColumn((each) =>
            !mayChange ? null : changed === each.name ? (
              <Form
                label="Save"
                send={async (field) => {
                  const password = field("password")
                  const role = field("role")
                  const body = {
                    ...(password === "" ? {} : { password }),
                    superuser: field("superuser") === "on",
                    role: role === "" ? null : role
                  }
                  await call(["users", each.name], { method: "PUT", body })
                  setChanged(undefined)
                  users.reload()
                }}
              >
                <InputField
                  label="New password"
                  name="password"
                  type="password"
                  placeholder="unchanged"
                  autocomplete="new-password"
                />
                <Role now={each.role} />
                <Superuser now={each.superuser} />
                <button type="button" onClick={() => setChanged(undefined)}>
                  Cancel
                </button>
              </Form>
            ) : (
              <div class="acts">
                <button type="button" class="small" onClick={() => setChanged(each.name)}>
                  Change
                </button>
                <Delete
                  path={["users", each.name]}
                  question={`Delete the user ${short(each.name)}? ${isLast ? "It is the last user: after a restart only local clients can connect." : "Its clients are disconnected, and their sessions end."}`}
                  done={users.reload}
                />
              </div>
            )
          )
        ]}
      />
      <More label="Add a user">
        <Form
          label="Add user"
          send={async (field) => {
            const role = field("role")
            const body = {
              password: field("password"),
              superuser: field("superuser") === "on",
              ...(role === "" ? {} : { role })
            }
            await call(["users", field("name")], { method: "PUT", body, mustBeNew: true })
            users.reload()
          }}
        >
          <InputField label="Name" name="name" required maxLength={256} autocomplete="off" />
          <InputField label="Password" name="password" type="password" required autocomplete="new-password" />
          <Role now={undefined} />
          <Superuser now={false} />
        </Form>
      </More>
    </section>
  )
}
