/**
 * Finds the table's column for each field of a data file, and the change of the table's schema that those fields need.
 *
 * Invariant: a column keeps its id, is never dropped, and changes its type only by a promotion. So no stored value changes, and files of
 * different versions of the fields can be committed in any order. A field whose new type does not fit its column gets another column.
 *
 * The table property `effectmq.field.<id>` holds `#` and the number of a Protobuf field, or else the column's previous name. With it, a node
 * that still has the previous version of the fields finds the same column.
 */
import type { IcebergField, IcebergType } from "@effectmq/export/IcebergField"
import { fail } from "../../../core/Values.js"
import { type Field, type FieldType, schemaOf, type Table, type TableChange } from "./Table.js"

const decimalOf = (type: string) => /^decimal\((\d+), *(\d+)\)$/.exec(type)?.slice(1).map(Number)

/** Whether readers can read a file of the type `from` as a column of the type `to`. */
const isPromotable = (from: string, to: string): boolean => {
  const [one, other] = [decimalOf(from), decimalOf(to)]
  if (one !== undefined && other !== undefined) return one[0] <= other[0] && one[1] === other[1]
  return from === to || (from === "int" && to === "long") || (from === "float" && to === "double")
}

/** Whether the column can hold the field, perhaps after a promotion. The fields within a struct find their own columns. */
const fits = (wanted: IcebergType, stored: FieldType): boolean => {
  if (typeof wanted === "string")
    return typeof stored === "string" && (isPromotable(wanted, stored) || isPromotable(stored, wanted))
  if (typeof stored === "string") return false
  return "fields" in wanted ? stored.type === "struct" : stored.type === "list" && fits(wanted.item, stored.element)
}

/** No schema changes the type of these columns, and the table's partitioning can refer to them, so they are never replaced. */
const ownColumn = /^_(topic_partition|offset|timestamp|timestamp_millis|key|key_bytes|headers|value|value_bytes)$/

const inWords = (type: FieldType | IcebergType): string =>
  typeof type === "string" ? type : "type" in type ? type.type : "item" in type ? "list" : "struct"

const sourceKeyOf = (id: number): string => `effectmq.field.${id}`

class Evolution {
  /** The id of each field and list element, in depth-first order. */
  readonly ids: Array<number> = []
  readonly newProperties: Record<string, string> = {}
  isChanged = false

  constructor(
    public lastId: number,
    private readonly properties: Table["properties"]
  ) {}

  struct(wanted: ReadonlyArray<IcebergField>, columns: ReadonlyArray<Field>, path: string): ReadonlyArray<Field> {
    const required = columns.find((column) => column.required)
    if (required !== undefined) fail(`the column ${path}${required.name} is required, but a record may lack any field`)
    const unused = new Set(columns)
    const columnsByField = new Map<IcebergField, Field>()
    for (const matches of this.matchers) {
      for (const field of wanted.filter((one) => !columnsByField.has(one))) {
        for (const column of unused) {
          if (!matches(field, column, this.properties[sourceKeyOf(column.id)])) continue
          if (!fits(field.type, column.type) && !ownColumn.test(path + field.name)) continue
          columnsByField.set(field, column)
          unused.delete(column)
          break
        }
      }
    }
    // Query engines ignore the case of names.
    const names = new Set(wanted.map(({ name }) => name.toLowerCase()))
    const taken = new Set([...names, ...columns.map(({ name }) => name.toLowerCase())])
    const freeName = (name: string): string => (taken.has(name.toLowerCase()) ? freeName(`${name}_`) : name)
    return [
      ...wanted.map((field) => this.field(field, columnsByField.get(field), path)),
      ...Array.from(unused, (column) =>
        names.has(column.name.toLowerCase()) ? this.renamed(column, freeName(`${column.name}_${column.id}`)) : column
      )
    ]
  }

  /** The first has the highest priority. */
  private readonly matchers: ReadonlyArray<(field: IcebergField, column: Field, source: string | undefined) => boolean> = [
    ({ number }, _, source) => number !== undefined && source === `#${number}`,
    ({ name, number }, column, source) => name === column.name && (number === undefined || !source?.startsWith("#")),
    ({ aliases = [] }, column) => aliases.includes(column.name),
    ({ name }, _, source) => name === source
  ]

  private field({ name, number, type }: IcebergField, column: Field | undefined, path: string): Field {
    const id = this.use(column?.id)
    const evolved = this.type(type, column?.type, path + name)
    const field = column === undefined ? { id, name, required: false } : this.renamed(column, name)
    if (number !== undefined && this.properties[sourceKeyOf(id)] !== `#${number}`)
      this.newProperties[sourceKeyOf(id)] = `#${number}`
    return { ...field, type: evolved }
  }

  private renamed(column: Field, name: string): Field {
    if (name === column.name) return column
    this.isChanged = true
    if (!this.properties[sourceKeyOf(column.id)]?.startsWith("#")) this.newProperties[sourceKeyOf(column.id)] = column.name
    return { ...column, name }
  }

  private use(id: number | undefined): number {
    this.isChanged ||= id === undefined
    this.ids.push(id ?? ++this.lastId)
    return id ?? this.lastId
  }

  private type(wanted: IcebergType, stored: FieldType | undefined, path: string): FieldType {
    const refuse = () => fail(`Iceberg cannot change the column ${path} from ${inWords(stored ?? "")} to ${inWords(wanted)}`)
    if (typeof wanted === "string") {
      if (stored === undefined) return wanted
      if (typeof stored !== "string") return refuse()
      if (isPromotable(wanted, stored)) return stored
      this.isChanged = true
      return isPromotable(stored, wanted) ? wanted : refuse()
    }
    if (typeof stored === "string") return refuse()
    if ("fields" in wanted) {
      if (stored !== undefined && stored.type !== "struct") return refuse()
      return { type: "struct", fields: this.struct(wanted.fields, stored?.fields ?? [], `${path}.`) }
    }
    if (stored !== undefined && stored.type !== "list") return refuse()
    if (stored?.["element-required"] === true)
      fail(`the elements of the column ${path} are required, but a record may have nulls`)
    const id = this.use(stored?.["element-id"])
    const element = this.type(wanted.item, stored?.element, `${path}.element`)
    return { type: "list", "element-id": id, element, "element-required": false }
  }
}

/** The fields of a new table. The catalog may give them other ids. */
export const firstFieldsOf = (wanted: ReadonlyArray<IcebergField>): ReadonlyArray<Field> =>
  new Evolution(0, {}).struct(wanted, [], "")

/** Returns the ids for the file if the table fits it, and else the change that it needs first. Throws if Iceberg cannot express that change. */
export const evolveSchema = (
  table: Table,
  wanted: ReadonlyArray<IcebergField>
): { readonly ids: ReadonlyArray<number> } | { readonly change: TableChange } => {
  const evolution = new Evolution(table["last-column-id"], table.properties)
  const current = schemaOf(table)
  const fields = evolution.struct(wanted, current.fields, "")
  const { ids, isChanged, lastId, newProperties } = evolution
  const updates: Array<object> = []
  if (isChanged) {
    const schemaId = 1 + Math.max(...table.schemas.map((schema) => schema["schema-id"]))
    const schema = { ...current, "schema-id": schemaId, fields }
    updates.push({ action: "add-schema", schema, "last-column-id": lastId }, { action: "set-current-schema", "schema-id": -1 })
  }
  if (Object.keys(newProperties).length > 0) updates.push({ action: "set-properties", updates: newProperties })
  if (updates.length === 0) return { ids }
  const requirements = [
    { type: "assert-table-uuid", uuid: table["table-uuid"] },
    { type: "assert-current-schema-id", "current-schema-id": table["current-schema-id"] },
    { type: "assert-last-assigned-field-id", "last-assigned-field-id": table["last-column-id"] }
  ]
  return { change: { requirements, updates } }
}
