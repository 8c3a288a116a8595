import { ByteWriter, ParquetWriter } from "hyparquet-writer"
import { expect, it } from "vitest"
import { createdBy, ParquetFooter } from "../src/ParquetFooter.js"
import { parquetSink } from "../src/parquetSink.js"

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

it("a Parquet file fails once its footer exceeds the limit", () => {
  const sink = parquetSink([{ name: "x", type: { type: "int32" } }], 1000)
  sink.write([[1]])
  expect(() => Array.from({ length: 100 }, () => sink.write([[1]]))).toThrow("node.memoryBytes")
})
