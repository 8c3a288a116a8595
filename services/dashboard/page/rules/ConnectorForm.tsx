/**
 * The form that adds a connector or changes one. A change keeps the connector's position, its pause, and the secrets that are left hidden.
 */
import type { ConnectorView } from "@effectmq/schemas/admin/Rules"
import { useState } from "preact/hooks"
import { call } from "../api.js"
import { ask } from "../ask.js"
import { caller } from "../rights.js"
import { short } from "../text.js"
import { Field, type Fields, Form, InputField, More, TextField } from "../ui.js"
import { formTypeOf, halfHiddenIn, inputsByType, optionsOf, secretPaths, startOf, textsOf } from "./connectorFields.js"

const change = ({ name, options: shown }: ConnectorView, formType: string, field: Fields, done: () => void) => {
  const options = optionsOf(formType, field)
  const halfHidden = halfHiddenIn(options, shown)
  if (halfHidden !== undefined) throw new Error(`${halfHidden} still has *** in place of a secret: to change it, enter all of it`)
  const start = field("start").trim()
  const body = { ...options, start: startOf(start) }
  const effect =
    start === ""
      ? "The change also applies to the messages that it has not sent yet."
      : `It gives up its position and starts at ${short(start)}, so records may be skipped or sent again.`
  return ask({
    label: "Change connector",
    question: `Change the connector ${name}? ${effect}`,
    act: () => call(["connectors", name], { method: "PUT", body, prefer: "keep-paused, keep-secrets" }),
    done
  })
}

export const ConnectorForm = ({ edited, done }: { readonly edited?: ConnectorView; readonly done: () => void }) => {
  const [chosen, choose] = useState("webhook")
  // A connector reaches the node's network and secrets, so a tenant's administrator may not define one.
  if (caller.value?.tenant !== undefined) return null
  const formType = edited === undefined ? chosen : formTypeOf(edited.options)
  const inputs = inputsByType[formType]
  const { rest, textsByPath } = textsOf(edited?.options ?? {}, inputs)
  const send = async (field: Fields) => {
    if (edited !== undefined) return change(edited, formType, field, done)
    const body = { ...optionsOf(formType, field), start: startOf(field("start").trim()) }
    await call(["connectors", field("name")], { method: "PUT", body, mustBeNew: true })
    choose("webhook")
    done()
    return true
  }
  return (
    <More label={edited === undefined ? "Add a connector" : "Change the connector"}>
      <Form key={JSON.stringify(edited?.options)} label={edited === undefined ? "Add" : "Save"} send={send}>
        {edited === undefined ? (
          <>
            <InputField label="Name" name="name" required autocomplete="off" />
            <Field label="Type">
              <select value={formType} onChange={({ currentTarget }) => choose(currentTarget.value)}>
                {Object.keys(inputsByType).map((one) => (
                  <option key={one}>{one}</option>
                ))}
              </select>
            </Field>
          </>
        ) : null}
        {inputs
          .filter(([path]) => textsByPath.get(path) !== undefined)
          .map(([path, label, placeholder]) => (
            <InputField
              key={path}
              label={label}
              name={path}
              placeholder={placeholder}
              defaultValue={textsByPath.get(path)}
              {...(secretPaths.has(path) ? { type: "password", autocomplete: "new-password" } : { autocomplete: "off" })}
            />
          ))}
        <InputField
          label="Start of the stored topic"
          name="start"
          placeholder={edited === undefined ? "earliest, offset or time" : "keep the position"}
          title="earliest, latest, an offset, or a time such as 2026-01-31 12:00"
          autocomplete="off"
        />
        <TextField
          label="Further options (JSON)"
          name="rest"
          rows={rest === "" ? 1 : 4}
          cols={36}
          placeholder='{"user": "billing"}'
          spellcheck={false}
          defaultValue={rest}
        />
      </Form>
      {edited && (
        <p class="quiet">
          Secrets are shown as ***. An option that you leave as it is keeps its secret, unless you change an address.
        </p>
      )}
    </More>
  )
}
