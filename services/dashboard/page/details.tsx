/**
 * What the detail pages share: a row of figures, forms that keep their input, and messages.
 */
import { stringifyWithBigInts } from "@effectmq/schemas/json/ExactJson"
import type { ComponentChildren } from "preact"
import { useResult } from "./action.js"
import { tableOf } from "./amqp/table.js"
import { Needs } from "./rights.js"
import { visibleLines } from "./text.js"
import { type Fields, Form, Name, TextField, TextLine } from "./ui.js"

export const Figures = ({ of }: { readonly of: ReadonlyArray<readonly [label: string, value: ComponentChildren]> }) => (
  <dl class="figures card">
    {of.map(([label, value]) => (
      <div key={label}>
        <dt>{label}</dt>
        <dd>{value}</dd>
      </div>
    ))}
  </dl>
)

/** Keeps its fields for the next time, and shows the sentence that `send` answers. */
export const RepeatForm = ({
  label,
  send,
  children
}: {
  readonly label: string
  readonly send: (fields: Fields) => Promise<string | undefined>
  readonly children: ComponentChildren
}) => {
  const [said, setSaid] = useResult<string>()
  const sendAndKeep = async (fields: Fields) => {
    setSaid(undefined)
    setSaid(await send(fields))
    return false
  }
  return (
    <Needs by="anybody">
      <Form label={label} send={sendAndKeep} after={said === undefined ? null : <p role="status">{said}</p>}>
        {children}
      </Form>
    </Needs>
  )
}

export const ContentFields = ({ placeholder = "" }: { readonly placeholder?: string }) => (
  <div class="content-fields">
    <TextField label="Payload" name="payload" rows={2} placeholder={placeholder} spellcheck={false} />
    <TextField label="Headers (JSON)" name="headers" rows={2} placeholder='{"name": "value"}' spellcheck={false} />
  </div>
)

export const textHeadersOf = (field: Fields): Record<string, string> =>
  Object.fromEntries(
    Object.entries(tableOf(field("headers"))).map(([name, value]) => [
      name,
      typeof value === "string" ? value : stringifyWithBigInts(value)
    ])
  )

type Pair = { readonly name: string; readonly value: string }

export const pairsOf = (table: object): ReadonlyArray<Pair> =>
  Object.entries(table).map(([name, value]) => ({ name, value: typeof value === "string" ? value : stringifyWithBigInts(value) }))

export const Pairs = ({ of }: { readonly of: ReadonlyArray<Pair> }) => (
  <>
    {of.map(({ name, value }, at) => (
      <div key={at} class="pair">
        <span class="quiet">
          <Name text={name} />:
        </span>{" "}
        {value.length > 100 ? <TextLine text={visibleLines(value)} /> : <Name text={value === "" ? '""' : value} />}
      </div>
    ))}
  </>
)

/** A few are shown at once, more on request. */
export const Headers = ({ of }: { readonly of: ReadonlyArray<Pair> }) =>
  of.length <= 2 ? (
    <Pairs of={of} />
  ) : (
    <details class="payload">
      <summary class="quiet">{of.length} entries</summary>
      <Pairs of={of} />
    </details>
  )

/** Opens the route explorer for this destination. */
export const RouteLink = ({ to }: { readonly to: readonly [protocol: string, destination: string, key?: string] }) => (
  <a href={`#/routes/${encodeURIComponent(JSON.stringify(to))}`}>Explore route</a>
)
