/**
 * The fields of a form that say when a rule, a role or a grant is in force, in the browser's time zone.
 */
import type { Validity } from "@effectmq/schemas/metadata/Validity"
import { InputField } from "../ui.js"

export const ValidityFields = () => (
  <>
    <InputField label="Starts" name="starts" type="datetime-local" />
    <InputField label="Ends" name="ends" type="datetime-local" />
    <InputField label="Weekly hours" name="hours" placeholder="Mon-Fri 08:00-18:00" autocomplete="off" />
  </>
)

export const validityOf = (field: (name: string) => string): Validity | undefined => {
  const [starts, ends, hours] = [field("starts"), field("ends"), field("hours")]
  if (starts + ends + hours === "") return undefined
  return {
    ...(starts === "" ? {} : { fromMs: new Date(starts).getTime() }),
    ...(ends === "" ? {} : { untilMs: new Date(ends).getTime() }),
    ...(hours === "" ? {} : { hours, timeZone: Intl.DateTimeFormat().resolvedOptions().timeZone })
  }
}
