/**
 * A reference to a variable gives the value that the environment has now.
 */
import { defaults } from "@effectmq/schemas/config/Settings"
import * as Config from "effect/Config"
import * as Effect from "effect/Effect"
import { afterEach, expect, it, vi } from "vitest"
import { readSecret } from "../src/config/readSecret.js"

const name = "EFFECTMQ_TEST_SECRET"
const read = (listed: ReadonlyArray<string> = [name]) =>
  Effect.runPromise(readSecret({ ...defaults, "connectors.secrets.variables": listed }, { source: "env", name }))

afterEach(() => vi.unstubAllEnvs())

it("reads a variable that was set after Effect first read the environment", async () => {
  await Effect.runPromise(Config.option(Config.String(name)))
  vi.stubEnv(name, "late")
  expect(await read()).toBe("late")
})

it("accepts an empty value", async () => {
  vi.stubEnv(name, "")
  expect(await read()).toBe("")
})

it("refuses a variable that is not set or not listed", async () => {
  await expect(read()).rejects.toBe("the variable is not set on this node")
  vi.stubEnv(name, "hidden")
  await expect(read([])).rejects.toBe("not listed in connectors.secrets.variables")
})
