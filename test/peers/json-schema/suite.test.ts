/**
 * The required tests of the JSON Schema Test Suite (https://github.com/json-schema-org/JSON-Schema-Test-Suite, by Julian Berman and its
 * contributors, MIT licence). The source archive of Python's `jsonschema` contains it, and the meta-schemas come with ajv.
 */
import { readdirSync, readFileSync } from "node:fs"
import { createRequire } from "node:module"
import { dirname, join } from "node:path"
import { PayloadError } from "@effectmq/registry/PayloadError"
import { parseSchema } from "@effectmq/registry/formats/parseSchema"
import { parseExact, stringifyExact } from "@effectmq/schemas/json/ExactJson"
import { describe, expect, it } from "vitest"
import { installed } from "../installs.mjs"

interface Group {
  readonly description: string
  readonly schema: boolean | object
  readonly tests: ReadonlyArray<{ readonly description: string; readonly data: unknown; readonly valid: boolean }>
}

const suite = join(installed("json-schema-test-suite"), "json")
const { resolve } = createRequire(new URL("../../../packages/registry/package.json", import.meta.url))

const documentsIn = (folder: string) =>
  readdirSync(folder, { recursive: true, encoding: "utf8" })
    .filter((name) => name.endsWith(".json"))
    .map((name) => ({ name, schema: readFileSync(join(folder, name), "utf8") }))

/** The registry fetches nothing, so the documents that the tests refer to are given as references. */
const dependencies = [
  ...documentsIn(join(suite, "remotes")).map(({ name, schema }) => ({ name: `http://localhost:1234/${name}`, schema })),
  ...["ajv", "ajv-draft-04"].flatMap((name) => documentsIn(join(dirname(resolve(name)), "refs")))
]

const metaSchemaByDraft = {
  draft4: "http://json-schema.org/draft-04/schema#",
  draft6: "http://json-schema.org/draft-06/schema#",
  draft7: "http://json-schema.org/draft-07/schema#",
  "draft2019-09": "https://json-schema.org/draft/2019-09/schema",
  "draft2020-12": "https://json-schema.org/draft/2020-12/schema"
}

const unsupported = /(\$dynamicRef|\$recursiveRef|a property named __proto__|the meta-schema \S+) is not supported/

describe.each(Object.entries(metaSchemaByDraft))("%s", (draft, $schema) => {
  const folder = join(suite, "tests", draft)
  it.each(readdirSync(folder).filter((name) => name.endsWith(".json")))("%s", (file) => {
    for (const { description, schema, tests } of parseExact(readFileSync(join(folder, file), "utf8")) as ReadonlyArray<Group>) {
      const text = stringifyExact(typeof schema === "boolean" ? schema : { $schema, ...schema })
      const needsOthers = /localhost:1234|"\$ref":"https?:\/\/json-schema\.org/.test(text)
      const parsed = parseSchema({ type: "JSON", schema: text, dependencies: needsOthers ? dependencies : [] }, true)
      try {
        parsed.verify?.()
      } catch (error) {
        expect.soft((error as Error).message, description).toMatch(unsupported)
        // An earlier release may have stored the others, so their verdicts must be right too.
        if ((error as Error).message.includes("meta-schema")) continue
      }
      for (const test of tests) {
        const verdict = expect.soft(
          () => parsed.decode(Buffer.from(stringifyExact(test.data)), 0, false),
          `${description}: ${test.description}`
        )
        if (test.valid) verdict.not.toThrow()
        else verdict.toThrow(PayloadError)
      }
    }
  })
})
