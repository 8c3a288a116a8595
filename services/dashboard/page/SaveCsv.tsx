/**
 * Gives the browser what a page shows, as a file for a spreadsheet.
 */
import { saveFile } from "./content/saveFile.js"
import { csvOf } from "./text.js"

export const SaveCsv = ({
  name,
  heads,
  rows
}: {
  readonly name: string
  readonly heads: ReadonlyArray<string>
  readonly rows: ReadonlyArray<ReadonlyArray<unknown>> | undefined
}) => (
  <button
    type="button"
    disabled={rows === undefined || rows.length === 0}
    onClick={() => saveFile(name, `\ufeff${csvOf([heads, ...(rows ?? [])])}`)}
  >
    Save as CSV
  </button>
)
