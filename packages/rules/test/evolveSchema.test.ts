import type { IcebergField, IcebergType } from "@effectmq/export/IcebergField"
import { expect, it } from "vitest"
import { messageOf } from "../src/core/CompiledRule.js"
import { evolveSchema, firstFieldsOf } from "../src/core/iceberg/evolveSchema.js"
import { type Field, schemaOf, type Table } from "../src/core/iceberg/Table.js"
import { changed, newTable } from "./MemoryCatalog.js"

const tableOf = (fields: ReadonlyArray<Field>) =>
  newTable({ location: "", schema: { "schema-id": 0, fields }, "partition-spec": { "spec-id": 0, fields: [] } })

/** Applies the versions in turn. Returns the ids of each version's file, and the columns at the end. */
const evolve = (...versions: ReadonlyArray<ReadonlyArray<IcebergField>>) => {
  let table = tableOf(firstFieldsOf(versions[0]))
  const ids = versions.map((wanted) => {
    const evolved = evolveSchema(table, wanted)
    if ("change" in evolved) table = changed(table, evolved.change) as Table
    return (evolveSchema(table, wanted) as { readonly ids: ReadonlyArray<number> }).ids
  })
  return {
    ids,
    columns: schemaOf(table).fields.map(({ id, name, type }) => `${id} ${name} ${typeof type === "string" ? type : type.type}`)
  }
}

const field = (name: string, type: IcebergType = "int", rest: Partial<IcebergField> = {}): IcebergField => ({
  name,
  type,
  ...rest
})

const errorOf = (act: () => unknown) => {
  try {
    return act()
  } catch (error) {
    return messageOf(error)
  }
}

it("adds, renames and widens columns, and keeps those of dropped fields", () => {
  const first = [field("a"), field("b", "float"), field("c", "decimal(9, 2)"), field("gone")]
  const second = [field("new"), field("z", "long", { aliases: ["a"] }), field("b", "double"), field("c", "decimal(20, 2)")]
  expect(evolve(first, second)).toEqual({
    ids: [
      [1, 2, 3, 4],
      [5, 1, 2, 3]
    ],
    columns: ["5 new int", "1 z long", "2 b double", "3 c decimal(20, 2)", "4 gone int"]
  })
  // A node that still has the first version writes to the same columns, and narrows none.
  const { columns, ids } = evolve(first, second, first, second)
  expect([ids[2], ids[3], columns[1]]).toEqual([ids[0], ids[1], "1 z long"])
})

it("follows Protobuf's numbers, even if two fields exchange their names or a new field takes an old name", () => {
  const numbered = (names: Readonly<Record<string, number>>) =>
    Object.entries(names).map(([name, number]) => field(name, "int", { number }))
  expect(evolve(numbered({ a: 1, b: 2 }), numbered({ b: 1, a: 2 }), numbered({ b: 1, a: 3 }))).toEqual({
    ids: [
      [1, 2],
      [1, 2],
      [1, 3]
    ],
    columns: ["1 b int", "3 a int", "2 a_2 int"]
  })
})

it("evolves the fields within structs and lists", () => {
  const of = (...fields: ReadonlyArray<IcebergField>) => [field("items", { item: { fields } }), field("last")]
  expect(evolve(of(field("a")), of(field("b"), field("c", "long", { aliases: ["a"] }))).ids).toEqual([
    [1, 2, 3, 4],
    [1, 2, 5, 3, 4]
  ])
})

it.each<readonly [IcebergType, IcebergType, string]>([
  ["int", "double", "a from int to double"],
  ["decimal(9, 2)", "decimal(10, 3)", "a from decimal(9, 2) to decimal(10, 3)"],
  ["int", { item: "int" }, "a from int to list"],
  [{ item: "int" }, { fields: [field("b")] }, "a from list to struct"],
  [{ fields: [field("b", "string")] }, { fields: [field("b", "binary")] }, "a.b from string to binary"]
])("refuses to change %j to %j", (from, to, words) => {
  expect(errorOf(() => evolve([field("a", from)], [field("a", to)]))).toBe(`Iceberg cannot change the column ${words}`)
})

it("refuses a table with a required column", () => {
  const table = tableOf([{ id: 1, name: "id", type: "int", required: true }])
  expect(errorOf(() => evolveSchema(table, [field("a")]))).toContain("the column id is required")
})
