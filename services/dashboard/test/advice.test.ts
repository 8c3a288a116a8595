/**
 * An alarm without advice leaves people alone with it.
 */
import { readFileSync } from "node:fs"
import { expect, it } from "vitest"
import { adviceFor } from "@effectmq/schemas/admin/alarmAdvice"

const manual = readFileSync(new URL("../../../docs/reference/protocols/mqtt-extensions.md", import.meta.url), "utf8")

it("there is advice for every alarm of the manual", () => {
  const [, table = ""] = manual.split("\n## Alarms\n")
  const rows = table.split("\n## ")[0]?.match(/^\| `.*?\|/gm) ?? []
  const alarms = rows.flatMap((row) => Array.from(row.matchAll(/`([a-z-]+)`/g), ([, name = ""]) => name))
  expect(alarms).toContain("nodes-silent")
  expect(alarms.filter((alarm) => adviceFor(alarm) === undefined)).toEqual([])
})
