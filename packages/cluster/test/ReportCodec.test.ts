/** Reports of generations arrive whole, although most of them are sent as two numbers. */
import type { GenerationReport } from "@effectmq/schemas/rpc/Generations"
import { expect, it } from "vitest"
import { ReportCodec } from "../src/rollback/ReportCodec.js"

const generation = (number: number, incarnation = "a") => ({ directoryId: "d", number, incarnation })

it("shortens a report only if nothing but its numbers has changed", () => {
  const [sender, receiver] = [new ReportCodec(), new ReportCodec()]
  sender.decode(receiver.encode({}))
  const reports: ReadonlyArray<readonly [GenerationReport, isShort: boolean]> = [
    [{ own: generation(1) }, false],
    [{ own: generation(2) }, true],
    [{ own: generation(2), yours: generation(7) }, false],
    [{ own: generation(3), yours: generation(8) }, true],
    [{ own: generation(3), yours: generation(9, "b") }, false],
    [{ own: generation(3), yours: generation(9, "b"), mayRejoin: true }, false],
    [{ own: generation(4), yours: generation(9, "b") }, false],
    [{ own: generation(4), yours: generation(9, "b"), ping: 1 }, false],
    [{ yours: generation(9), isRolledBack: true }, false],
    [{ yours: generation(10), isRolledBack: true }, true]
  ]
  for (const [report, isShort] of reports) {
    const frame = sender.encode(report)
    expect([receiver.decode(frame), frame.length < 10]).toEqual([{ ...report, readsAdvances: true }, isShort])
  }
})

it("sends whole reports to a node that has not announced the short form", () => {
  const sender = new ReportCodec()
  sender.decode(Buffer.from("{}"))
  for (const number of [1, 2]) expect(JSON.parse(String(sender.encode({ own: generation(number) }))).own.number).toBe(number)
})

it("refuses numbers that follow no report, and frames that are not reports", () => {
  expect(new ReportCodec().decode(Buffer.from("[1,2]"))).toBeUndefined()
  for (const text of ["[1]", '[1,"2"]', "[1.5,2]", "[1e400,2]", "{", '{"own":1}', `{${" ".repeat(1024)}}`]) {
    const codec = new ReportCodec()
    expect(codec.decode(Buffer.from("{}"))).toEqual({})
    expect(codec.decode(Buffer.from(text)), text).toBeUndefined()
  }
})
