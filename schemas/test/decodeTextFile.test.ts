import * as Result from "effect/Result"
import { expect, it } from "vitest"
import { decodeTextFile } from "../src/decodeTextFile.js"

it.each([
  ["", ""],
  ["a: Zürich\n", "a: Zürich\n"],
  ["\ufeffa: Zürich\n", "a: Zürich\n"]
])("reads %j as UTF-8", (written, read) => {
  expect(decodeTextFile("a.yaml", Buffer.from(written))).toEqual(Result.succeed(read))
})

it.each([
  ["UTF-16 with a byte order mark", Buffer.from("\ufeffa: b\n", "utf16le"), 1],
  ["UTF-16 without one", Buffer.from("a: b\n", "utf16le"), 1],
  ["big-endian UTF-16", Buffer.from("\ufeffa: b\n", "utf16le").swap16(), 1],
  ["Latin-1", Buffer.from("a: b\nc: Zürich\n", "latin1"), 2],
  ["a cut character after a replacement character", Buffer.from("a: \ufffd\nb: c\nd: ü").subarray(0, -1), 3]
])("refuses %s, and names the line and the cure", (_, bytes, line) => {
  expect(decodeTextFile("a.yaml", bytes)).toEqual(
    Result.fail(expect.stringMatching(new RegExp(`^a.yaml is not UTF-8 text in line ${line}\\. .*: save it as UTF-8$`)))
  )
})
