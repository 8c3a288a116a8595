/**
 * The normative statements of MQTT, and the tests whose titles name them. The manual's site shows both as a table.
 *
 * In a title, `[MQTT3-x.y.z-n]` is the statement MQTT-x.y.z-n of 3.1.1 and `[MQTT5-x.y.z-n]` that of 5.0: both specifications
 * use the same numbers for different things.
 */
import { readdirSync, readFileSync } from "node:fs"
import { fileURLToPath } from "node:url"

const root = fileURLToPath(new URL("../../", import.meta.url))

export interface Statement {
  /** For instance `MQTT5-3.1.0-1`. */
  readonly id: string
  readonly summary: string
  /** Why the statement needs no test of the server, such as "for clients". */
  readonly exemption: string | undefined
}

/** mqttStatements.txt has one statement a line, with its fields separated by tabs. */
export const statements = (): ReadonlyArray<Statement> =>
  readFileSync(`${root}test/conformance/mqttStatements.txt`, "utf8")
    .trimEnd()
    .split("\n")
    .map((line) => {
      const [id = "", summary = "", exemption] = line.split("\t")
      return { id, summary, exemption }
    })

const folders = ["test/conformance/", "packages/mqtt/test/"]

const titlePattern = /"((?:[^"\\\n]|\\.)*\[MQTT[35]-(?:[^"\\\n]|\\.)*)"/g

/** The test files, by the statements that their titles name. */
export const testsById = (): ReadonlyMap<string, ReadonlyArray<string>> => {
  const found = new Map<string, Array<string>>()
  for (const folder of folders) {
    for (const file of readdirSync(root + folder).sort()) {
      if (!file.endsWith(".test.ts") || file === "clauses.test.ts") continue
      for (const [, title = ""] of readFileSync(root + folder + file, "utf8").matchAll(titlePattern)) {
        for (const [, id = ""] of title.matchAll(/\[(MQTT[35]-[0-9.]+-\d+)\]/g)) {
          const tests = found.get(id) ?? []
          if (!tests.includes(file)) tests.push(file)
          found.set(id, tests)
        }
      }
    }
  }
  return found
}
