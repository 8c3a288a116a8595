/** `settingsTexts.txt` has one flag a line, and after a tab the text with which release 0.10.0 refused it. */
import { readFileSync } from "node:fs"
import * as Result from "effect/Result"
import { expect, it } from "vitest"
import { resolve } from "../src/config/Settings.js"

const lines = readFileSync(new URL("settingsTexts.txt", import.meta.url), "utf8")
  .trim()
  .split("\n")

it.each(lines.map((line) => line.split("\t")))("refuses %s as release 0.10.0 did", (flag, expected) => {
  const resolved = resolve({ flags: [flag] })
  expect(Result.isFailure(resolved) && resolved.failure.message).toBe(expected)
})
