/**
 * The fields of a form that say when a rule, a role or a grant is in force, in the browser's time zone.
 */
import type { Validity } from "@effectmq/schemas/metadata/Validity"
import { InputField } from "../ui.js"

const localTime = (ms: number | undefined): string =>
  ms === undefined ? "" : new Date(ms).toLocaleString("sv").replace(" ", "T").slice(0, 16)

export const ValidityFields = ({ now }: { readonly now?: Validity | undefined }) => (
  <>
    <InputField label="Starts" name="starts" type="datetime-local" defaultValue={localTime(now?.fromMs)} />
    <InputField label="Ends" name="ends" type="datetime-local" defaultValue={localTime(now?.untilMs)} />
    <InputField
      label={now?.hours === undefined ? "Weekly hours" : `Weekly hours (${now.timeZone ?? "UTC"})`}
      name="hours"
      placeholder="Mon-Fri 08:00-18:00"
      autocomplete="off"
      defaultValue={now?.hours ?? ""}
    />
  </>
)

/** `before` is what the fields were filled with. An unchanged time keeps its seconds, and weekly hours keep their time zone. */
export const validityOf = (field: (name: string) => string, before?: Validity): Validity | undefined => {
  const [starts, ends, hours] = [field("starts"), field("ends"), field("hours")]
  if (starts + ends + hours === "") return undefined
  const timeOf = (text: string, beforeMs: number | undefined) =>
    text === localTime(beforeMs) ? beforeMs : text === "" ? undefined : new Date(text).getTime()
  const timeZone = before?.hours === undefined ? Intl.DateTimeFormat().resolvedOptions().timeZone : before.timeZone
  return {
    fromMs: timeOf(starts, before?.fromMs),
    untilMs: timeOf(ends, before?.untilMs),
    ...(hours === "" ? {} : { hours, timeZone })
  }
}
