/**
 * Options of commands that list names, of which there may be many.
 */
import * as Options from "@effect/cli/Options"
import * as Option from "effect/Option"

export const nameOptions = {
  contains: Options.text("contains").pipe(Options.withDescription("only names that contain this text"), Options.optional)
}

interface NamesChosen {
  readonly contains: Option.Option<string>
}

export const namesQuery = ({ contains }: NamesChosen) => ({ contains: Option.getOrUndefined(contains) })
