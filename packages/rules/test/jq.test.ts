import { Worker } from "node:worker_threads"
import { expect, it, onTestFinished, vi } from "vitest"
import { CompiledRule } from "../src/core/CompiledRule.js"
import type { Environment } from "../src/core/Frame.js"
import { compileColumns } from "../src/core/Query.js"
import { Template } from "../src/core/Template.js"
import { tryRuleWithJq } from "../src/core/tryRule.js"
import { runJq } from "../src/jq/runJq.js"

let count = 0
const environment = { nowMs: () => ++count, random: () => ++count } as unknown as Environment

/** A program that is meant to finish gets a minute, so that a busy machine cannot fail it. */
const run = async (sql: string, payload = "{}") => {
  const rule = new CompiledRule({ sql: sql.replace("$from", 'FROM "t"'), actions: [], run: "r" })
  const { outputs, reason } = await tryRuleWithJq(rule, { payload }, environment, (call) =>
    runJq("default", call.timeoutMs === 1 ? call : { ...call, timeoutMs: 60_000 })
  )
  return reason ?? outputs.map(({ json }) => json).join(" ")
}

it.each([
  ["SELECT jq('.a, .a * 1.8 + 32', payload) AS v $from", '{"a":10}', '{"v":[10,50]}'],
  ["SELECT jq('.', payload.id) AS v $from", '{"id":1795292668348461057}', '{"v":[1795292668348461057]}'],
  ["SELECT jq('-.', 1) AS v, jq('empty', 1) AS w, jq('\"a\\nb\"', 1) AS x $from", "{}", '{"v":[-1],"w":[],"x":["a\\nb"]}'],
  ["FOREACH jq('.[]', payload) DO first(jq('. + 1', item)) AS n INCASE item > 1 $from", "[1,2,3]", '{"n":3} {"n":4}'],
  ["SELECT random() AS r, first(jq('.', r)) = r AS same, same AS r $from", "{}", '{"r":true,"same":true}'],
  ["SELECT jq('debug', payload) AS v $from", '"jq: error (at x" 2', '{"v":["jq: error (at x",2]}'],
  ["SELECT jq('$ENV.PATH', 1) AS v $from", "{}", '{"v":["/"]}']
])("%s", async (sql, payload, expected) => expect(await run(sql, payload)).toBe(expected))

it.each([
  ["'.a |', payload", "{}", "syntax error"],
  ["'.a', payload", '1 {"a":2}', "Cannot index number"],
  ["'debug | stderr | if . == 1 then error(null) end', payload", "1 2", "not a string"],
  ["'.', payload", "no JSON", "parse error"],
  ["'error(\"mine\")', payload", "{}", "mine"],
  ["'def f: f; f', payload, 1", "{}", "takes more than 1 ms"],
  ["'\"x\" * 400000000', payload", "{}", "too much memory"],
  ["'\"x\" * 5000000', payload", "{}", "the output has more than"]
])("jq(%s) fails, and the next call works", async (values, payload, reason) => {
  expect(await run(`SELECT jq(${values}) AS v $from`, payload)).toContain(reason)
  expect(await run("SELECT jq('.', 1) AS v $from")).toBe('{"v":[1]}')
})

it("is limited in its calls, and refused outside the SQL", async () => {
  expect(await run("FOREACH payload DO jq('.', item) $from", JSON.stringify(Array(101).fill(0)))).toContain("more than 100 times")
  for (const compile of [() => new Template("${jq('.', payload)}"), () => compileColumns({ a: "jq('.', payload)" })]) {
    expect(compile).toThrow(expect.objectContaining({ message: expect.stringContaining("only in the SQL of a rule") }))
  }
})

const callOf = (program: string, input: string, timeoutMs = 60_000) => runJq("default", { program, input, timeoutMs })

const outputsOf = (result: Awaited<ReturnType<typeof runJq>>) => ("lines" in result ? result.lines.replaceAll("\n", ",") : result)

it("calls that wait together share runs of jq", async () => {
  const posted = vi.spyOn(Worker.prototype, "postMessage")
  onTestFinished(() => posted.mockRestore())
  const numbers = Array.from({ length: 1000 }, (_, index) => index)
  const results = await Promise.all(numbers.map((number) => callOf(". + 1 # a comment", String(number))))
  expect(results).toEqual(numbers.map((number) => ({ lines: String(number + 1) })))
  expect(posted.mock.calls.length).toBeLessThan(250)
})

it.each([
  ".",
  ".a, null, empty",
  "[., input]",
  "[inputs]",
  "input_line_number",
  "if . == 2 then halt else . end",
  "def unused: 1;",
  "1] , [2",
  "., error",
  "$__loc__"
])("the program %s gives each call the result that it has alone", async (program) => {
  const inputs = ['{"a":1}', "{}", "2", "", "3 4", '{"a":', "5}", '{"a":\n1795292668348461057}', "null", '"x"', "nan", "[]"]
  const alone = []
  for (const input of inputs) alone.push(outputsOf(await callOf(program, input)))
  const together = await Promise.all(inputs.map((input) => callOf(program, input)))
  expect(together.map(outputsOf)).toEqual(alone)
})

it("a call that exceeds a limit does not fail the others of its batch", async () => {
  const program = '"x" * . | length'
  await callOf(program, "1")
  const results = await Promise.all(["2", "400000000", "3"].map((input) => callOf(program, input)))
  expect(results).toEqual([{ lines: "2" }, { error: "the program needs too much memory" }, { lines: "3" }])
})

it("a call that is abandoned while it waits is not run", async () => {
  const abandoned = runJq("default", { program: ".", input: "1", timeoutMs: 60_000 }, () => true)
  await expect(abandoned).rejects.toMatchObject({ message: "the rule has stopped" })
})
