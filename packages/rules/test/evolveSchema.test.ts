import type { IcebergField, IcebergType } from "@effectmq/export/IcebergField"
import { expect, it } from "vitest"
import { messageOf } from "../src/core/CompiledRule.js"
import { evolveSchema, firstFieldsOf } from "../src/connectors/iceberg/core/evolveSchema.js"
import { type Field, schemaOf, type Table } from "../src/connectors/iceberg/core/Table.js"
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

it.each<readonly [IcebergType, IcebergType]>([
  ["int", "double"],
  ["string", "binary"],
  ["string", { fields: [field("b")] }],
  ["decimal(9, 2)", "decimal(10, 3)"],
  ["int", { item: "int" }],
  [{ item: "int" }, { item: "string" }],
  [{ item: "int" }, { fields: [field("b")] }]
])("gives a field that changes from %j to %j a new column, and each version finds its own again", (from, to) => {
  for (const rest of [{}, { number: 1 }]) {
    const [first, second] = [[field("a", from, rest)], [field("a", to, rest)]]
    const { columns, ids } = evolve(first, second, first, second)
    expect(ids[1].filter((id) => ids[0].includes(id))).toEqual([])
    expect(ids.slice(2)).toEqual(ids.slice(0, 2))
    expect(columns.map((column) => column.split(" ")[1])).toEqual(["a", "a_1"])
  }
})

it("replaces only the changed field of a struct, and gives the earlier column a name that no other has", () => {
  const of = (type: IcebergType) => [field("a", { fields: [field("b", type), field("c")] })]
  expect(evolve(of("string"), of("binary")).ids[1]).toEqual([1, 4, 3])
  expect(evolve([field("a"), field("a_1")], [field("a", "string")]).columns).toEqual(["3 a string", "1 a_1_ int", "2 a_1 int"])
})

it("refuses a table in which one of the connector's own columns has another type", () => {
  expect(errorOf(() => evolve([field("_timestamp", "long")], [field("_timestamp", "timestamptz")]))).toBe(
    "Iceberg cannot change the column _timestamp from long to timestamptz"
  )
})

it("refuses a table with a required column", () => {
  const table = tableOf([{ id: 1, name: "id", type: "int", required: true }])
  expect(errorOf(() => evolveSchema(table, [field("a")]))).toContain("the column id is required")
})
