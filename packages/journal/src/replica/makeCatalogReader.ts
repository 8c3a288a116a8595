/**
 * Reads the values of a replica's catalog. Nearly all shards have one of a few sets of options, so each set is parsed and checked only once.
 */
import { parseChecked } from "@effectmq/schemas/json/CheckedJson"
import { Catalogued } from "@effectmq/schemas/journal/JournalState"
import { sharedOptions } from "./sharedOptions.js"

/** The start of a value as `JournalStore` writes it. A value in any other form is parsed in full. */
const usualStart = /^\{"born":(0|[1-9]\d*),/
const setsMax = 1024

/** The result throws like `parseChecked`. */
export const makeCatalogReader = (): ((text: string) => Catalogued) => {
  const optionsByRest = new Map<string, Catalogued["options"]>()
  return (text) => {
    const start = usualStart.exec(text)
    const rest = text.slice(start?.[0].length)
    const known = optionsByRest.get(rest)
    if (start !== null && known !== undefined) return { born: Number(start[1]), options: known }
    const parsed = parseChecked(Catalogued, text)
    const options = sharedOptions(parsed.options)
    if (start !== null && optionsByRest.size < setsMax) optionsByRest.set(rest, options)
    return { born: parsed.born, options }
  }
}
