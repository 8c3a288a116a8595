/**
 * Our tables say what Apache Kafka's descriptors say, and what is written is read back, in every version.
 */
import { BytesError } from "@effectmq/bytes/BytesError"
import { SeededRandom } from "@effectmq/testing/world/SeededRandom"
import { readFileSync } from "node:fs"
import { describe, expect, it } from "vitest"
import { apis } from "../src/Apis.js"
import { WireReader } from "../src/codec/WireReader.js"
import { WireWriter } from "../src/codec/WireWriter.js"
import { describeTable } from "./descriptors/describeTable.js"
import { below, randomMessage } from "./support/randomMessage.js"

const facts = new Map(
  readFileSync(new URL("./descriptors/facts.txt", import.meta.url), "utf8")
    .split("\n")
    .filter((line) => line !== "" && !line.startsWith("#"))
    .map((line) => {
      const [, key, kind, versions] = line.split(" ") as [string, string, string, string]
      return [`${key} ${kind}`, { line, valid: versions.split("-").map(Number) as [number, number] }] as const
    })
)

/** The other APIs begin at version 0, as in Kafka 3. The facts lack the versions that Kafka 4 has dropped: test/peers/kafka3 compares those. */
const beginningAtOne = /^(OffsetCommit|OffsetFetch|WriteTxnMarkers|Share.*)$/

describe("tables", () => {
  for (const { table } of apis) {
    it(`${table.name} is as Kafka describes it`, () => {
      for (const kind of ["request", "response"] as const) {
        const fact = facts.get(`${table.key} ${kind}`)
        expect(fact, `Kafka has no API ${table.key}`).toBeDefined()
        if (fact === undefined) continue
        expect(describeTable(table, kind, fact.valid)).toBe(fact.line)
        expect(table.versions[0]).toBe(beginningAtOne.test(table.name) ? 1 : 0)
        expect(table.versions[1]).toBeLessThanOrEqual(fact.valid[1])
      }
    })
  }

  it("read back what they write, in every version, and nothing else than BytesError comes of broken bytes", () => {
    const random = new SeededRandom(20)
    const writer = new WireWriter()
    for (const { table } of apis) {
      for (let version = table.versions[0]; version <= table.versions[1]; version++) {
        const flexible = version >= table.flexibleSince
        for (const struct of [table.request, table.response]) {
          const message = randomMessage(struct, version, random)
          writer.reset()
          struct.write(writer.begin(version, flexible), message)
          const bytes = writer.copy()
          const reader = new WireReader(bytes).begin(version, flexible)
          expect(struct.read(reader), `${table.name} ${version}`).toEqual(message)
          expect(reader.remaining).toBe(0)
          for (let tries = 0; tries < 20 && bytes.length > 0; tries++) {
            const broken = Buffer.from(bytes.subarray(0, below(random, bytes.length) + 1))
            broken[below(random, broken.length)] = below(random, 256)
            try {
              struct.read(new WireReader(broken).begin(version, flexible))
            } catch (error) {
              expect(error).toBeInstanceOf(BytesError)
            }
          }
        }
      }
    }
  })

  it("stand in docs/reference/protocols/kafka.md, with their versions", () => {
    const page = readFileSync(new URL("../../../docs/reference/protocols/kafka.md", import.meta.url), "utf8")
    const rows = apis.map(({ table: { name, versions } }) => `| ${name} | ${[...new Set(versions)].join(" to ")} |`)
    expect(rows.filter((row) => !page.includes(row))).toEqual([])
  })
})
