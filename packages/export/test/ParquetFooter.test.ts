import { ByteWriter, ParquetWriter } from "hyparquet-writer"
import { expect, it } from "vitest"
import { createdBy, ParquetFooter } from "../src/internal/ParquetFooter.js"

it.each([0, 1, 14, 15, 300])("a footer of %i row groups has the bytes that the library writes", (groups) => {
  const schema: ParquetWriter["schema"] = [
    { name: "root", num_children: 2 },
    { name: "n", type: "INT32", repetition_type: "OPTIONAL" },
    { name: "text", type: "BYTE_ARRAY", converted_type: "UTF8", repetition_type: "OPTIONAL" }
  ]
  const writer = new ByteWriter()
  const file = new ParquetWriter({ writer, schema, createdBy })
  for (let at = 0; at < groups; at++) {
    const columnData = Object.entries({ n: [at, null], text: ["a", `b${at}`] })
    void file.write({ columnData: columnData.map(([name, data]) => ({ name, data, offsetIndex: false })) })
  }
  const footer = new ParquetFooter(schema)
  for (const group of file.row_groups) footer.add(group)
  const start = writer.index
  void file.finish()
  expect(footer.bytes()).toEqual(new Uint8Array(writer.getBuffer(), start))
})
