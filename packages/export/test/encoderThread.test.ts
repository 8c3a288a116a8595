import { spawnSync } from "node:child_process"
import { expect, it } from "vitest"

it("the encoder's thread does not load Effect, for which a small node has no room twice", () => {
  const hook =
    "export const resolve = (name, context, next) => { if (/^effect\\b/.test(name)) throw new Error(context.parentURL); return next(name, context) }"
  const program = `
    import { register } from "node:module"
    register(${JSON.stringify(`data:text/javascript,${encodeURIComponent(hook)}`)})
    await import(${JSON.stringify(new URL("../dist/encoderThread.js", import.meta.url))})`
  expect(spawnSync(process.execPath, ["--input-type=module", "--eval", program], { encoding: "utf8" })).toMatchObject({
    status: 0
  })
})
