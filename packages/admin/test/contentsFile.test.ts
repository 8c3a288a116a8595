import { finishAtOnce } from "@effectmq/runtime/scheduler/inSteps"
import { expect, it } from "vitest"
import { encodeContents, problemsInContents } from "../src/backup/contentsFile.js"

const contentsOf = (count: number, problems?: ReadonlyArray<string>) => ({
  format: 1,
  version: "1.0.0",
  nodeId: 1,
  madeAtMs: 5,
  problems,
  files: Array.from({ length: count }, (_, at) => ({ path: `segments/ä${at}.log`, bytes: at, crc32c: 7 }))
})

it.each([1, 128, 129, 1000])("a list of %d files is encoded in steps, to the same text as in one call", (count) => {
  const contents = contentsOf(count)
  expect([...encodeContents(contents)]).toHaveLength(Math.ceil(count / 128))
  expect(finishAtOnce(encodeContents(contents)).toString()).toBe(JSON.stringify(contents, undefined, 2))
})

it.each([0, 3])("the problems are read from a complete list of %d files, and from no part of it", (count) => {
  for (const problems of [undefined, ['a name with\n  "files": [ in it']]) {
    const bytes = finishAtOnce(encodeContents(contentsOf(count, problems)))
    expect(JSON.parse(bytes.toString())).toEqual(contentsOf(count, problems))
    expect(problemsInContents(bytes)).toEqual(problems)
    for (let end = 0; end < bytes.length; end++) expect(() => problemsInContents(bytes.subarray(0, end))).toThrow()
  }
})
