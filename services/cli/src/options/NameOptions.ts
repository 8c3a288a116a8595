/**
 * Options of commands that list names, of which there may be many.
 */
import * as Option from "effect/Option"
import * as Flags from "./Flags.js"

export const nameOptions = {
  contains: Flags.optionalText("contains", "only names that contain this text")
}

interface NamesChosen {
  readonly contains: Option.Option<string>
}

export const namesQuery = ({ contains }: NamesChosen) => ({ contains: Option.getOrUndefined(contains) })
