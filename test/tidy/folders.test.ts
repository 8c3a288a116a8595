/**
 * The order of the folders in a package. The table in the package's README is the rule: a row imports only its own and earlier rows,
 * types included. A package with few files needs no table.
 */
import { describe, expect, it } from "vitest"
import { paths, read, sources, workspaces } from "./Tree.js"

const filesWithoutTableMax = 25

/** The number of the row for each folder and top-level module that the first column names. */
const rowsByName = (readme: string): ReadonlyMap<string, number> =>
  new Map(
    [...readme.matchAll(/^\| (`[^|]+) \|/gm)].flatMap(([, cell = ""], row) =>
      [...cell.matchAll(/`(\w+)\/?`/g)].map(([, name = ""]) => [name, row] as const)
    )
  )

const ordered = workspaces.filter(
  ({ folder }) =>
    read(`${folder}/README.md`).includes("| folder or module |") ||
    paths.filter((path) => path.startsWith(`${folder}/src/`)).length > filesWithoutTableMax
)

describe.each(ordered)("the folders of $name", ({ folder }) => {
  const source = `${folder}/src/`
  const topOf = (path: string) => path.slice(source.length).split(/[/.]/)[0] as string
  const rows = rowsByName(read(`${folder}/README.md`))
  const rowOf = (path: string) => rows.get(topOf(path)) as number

  it("are those of the table in the README", () => {
    expect([...rows.keys()].sort()).toEqual([...new Set(paths.filter((path) => path.startsWith(source)).map(topOf))].sort())
  })

  it("import only their own and earlier rows", () => {
    const upward = sources
      .filter(({ path }) => path.startsWith(source))
      .flatMap(({ imports, path }) =>
        imports
          .filter(({ specifier }) => specifier.startsWith("."))
          .filter(({ specifier }) => rowOf(new URL(specifier, `file:///${path}`).pathname.slice(1)) > rowOf(path))
          .map(({ line, specifier }) => `${path}:${line}: ${specifier}`)
      )
    expect(upward).toEqual([])
  })
})
