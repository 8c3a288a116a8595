/**
 * Every setting, and changes of those that can change while the cluster runs.
 */
import type { ConfigEntry } from "@effectmq/schemas/admin/Config"
import { useState } from "preact/hooks"
import { useFilter } from "../address.js"
import { call } from "../api.js"
import { useLive } from "../live.js"
import { Act, ask } from "../ask.js"
import { useMayChange } from "../rights.js"
import { short } from "../text.js"
import { actionsColumn, Form, InputField, Name, Problem, Table, useSettled } from "../ui.js"

const shown = (value: unknown): string => (value === null ? "" : typeof value === "string" ? value : JSON.stringify(value))

/** A text that is JSON is taken for what it says, as on the command line. */
const read = (text: string): unknown => {
  try {
    return JSON.parse(text)
  } catch {
    return text
  }
}

const Edit = ({ entry, done }: { readonly entry: ConfigEntry; readonly done: () => void }) => (
  <Form
    label="Save"
    send={(field) => {
      const given = field("value")
      const value = typeof entry.value === "string" ? given : read(given)
      // Some settings delete data when they are lowered, and the description says which.
      return ask({
        label: "Change setting",
        question: `Change ${entry.key} from ${short(shown(entry.value)) || "none"} to ${short(given) || "none"} on all nodes?`,
        details: (
          <p class="quiet">
            <Doc text={entry.doc} />
          </p>
        ),
        act: (query) => call(["config", entry.key], { method: "PUT", query, body: { value } }),
        done
      })
    }}
  >
    <input name="value" aria-label={entry.key} defaultValue={shown(entry.value)} />
    <button type="button" onClick={done}>
      Cancel
    </button>
  </Form>
)

/** What stands between backquotes is code. */
const Doc = ({ text }: { readonly text: string }) => (
  <>{text.split("`").map((part, at) => (at % 2 === 1 ? <code key={at}>{part}</code> : part))}</>
)

const SettingsTable = ({
  entries,
  label,
  reload
}: {
  readonly entries: ReadonlyArray<ConfigEntry> | undefined
  readonly label: string
  readonly reload: () => void
}) => {
  const [edited, setEdited] = useState<string>()
  const mayChange = useMayChange()
  const done = () => {
    setEdited(undefined)
    reload()
  }
  return (
    <Table<ConfigEntry>
      label={label}
      items={entries}
      id={(each) => each.key}
      none="No settings found."
      columns={[
        {
          head: "Setting",
          cell: (each) => (
            <>
              <code>{each.key}</code>
              <div class="quiet words">
                <Doc text={each.doc} />
              </div>
              {each.problem === undefined ? null : <Problem of={each.problem} />}
            </>
          )
        },
        {
          head: "Value",
          cell: (each) =>
            edited === each.key ? (
              <Edit entry={each} done={done} />
            ) : (
              <>
                <Name text={shown(each.value)} /> <span class="quiet">{each.unit}</span>
              </>
            )
        },
        { head: "Source", cell: (each) => <Name text={each.source} /> },
        actionsColumn((each) =>
          !each.dynamic ? (
            <span class="quiet">needs a restart</span>
          ) : edited === each.key || !mayChange ? null : (
            <div class="acts">
              <button type="button" class="small" onClick={() => setEdited(each.key)}>
                Change
              </button>
              {each.hidden === undefined ? null : (
                <Act
                  label="Unset"
                  question={`Unset ${each.key}? Each node returns to its startup value, here ${shown(each.hidden.value) || "none"}.`}
                  act={(query) => call(["config", each.key], { method: "DELETE", query })}
                  done={reload}
                />
              )}
            </div>
          )
        )
      ]}
    />
  )
}

/** By what their keys begin with, in their order. */
const groupsOf = (entries: ReadonlyArray<ConfigEntry>) => {
  const groups = new Map<string, Array<ConfigEntry>>()
  for (const entry of entries) {
    const group = entry.key.slice(0, entry.key.indexOf("."))
    groups.set(group, [...(groups.get(group) ?? []), entry])
  }
  return [...groups]
}

/** What somebody has set stands first; the many others open by their groups. */
const AllSettings = ({ entries, reload }: { readonly entries: ReadonlyArray<ConfigEntry>; readonly reload: () => void }) => {
  const set = entries.filter(({ source }) => source !== "default")
  return (
    <>
      {set.length === 0 ? null : (
        <>
          <h2>Changed from the default</h2>
          <SettingsTable label="Changed from the default" entries={set} reload={reload} />
        </>
      )}
      <h2>All</h2>
      {groupsOf(entries).map(([group, inGroup]) => (
        <details key={group} class="settings">
          <summary>
            {group} <span class="quiet">{inGroup.length}</span>
          </summary>
          <SettingsTable label={group} entries={inGroup} reload={reload} />
        </details>
      ))}
    </>
  )
}

export const Settings = () => {
  const [text, setText] = useFilter("contains")
  const config = useLive<ReadonlyArray<ConfigEntry>>(["config"])
  const words = useSettled(text).trim().toLowerCase()
  return (
    <>
      <div class="row">
        <InputField label="Find a setting" type="search" value={text} onInput={(event) => setText(event.currentTarget.value)} />
      </div>
      <Problem of={config} />
      {words === "" && config.data !== undefined ? (
        <AllSettings entries={config.data} reload={config.reload} />
      ) : (
        <SettingsTable
          label="Settings"
          entries={config.data?.filter(({ doc, key }) => `${key} ${doc}`.toLowerCase().includes(words))}
          reload={config.reload}
        />
      )}
    </>
  )
}
