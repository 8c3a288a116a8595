import { expect, it } from "vitest"
import { readExactHeaders } from "../src/connectors/shovel/exactHeaders.js"

it.each(["l", "L"])("reads every digit of a 64-bit header of the type %s", (letter) => {
  const table = Buffer.concat([Buffer.from(`\x01n${letter}`), Buffer.from("0020000000000001", "hex")])
  // The class, the weight, the size of the body, the flag of the headers, and the size of their table.
  const payload = Buffer.concat([Buffer.from("003c" + "0000" + "0000000000000000" + "2000" + "0000000b", "hex"), table])
  const bytes = Buffer.concat([Buffer.from([2, 0, 1, 0, 0, 0, payload.length]), payload, Buffer.from([0xce])])
  const connection = { unparsed: { bytes }, frameMax: 4096, recvFrame: () => ({ fields: {} }) }
  readExactHeaders({ connection } as never)
  expect(connection.recvFrame().fields).toEqual({ headers: { n: { "!": "long", value: "9007199254740993" } } })
})
