/**
 * The list of supported exports is current, and covers the modules that the user's manual imports.
 */
import { existsSync } from "node:fs"
import { expect, it } from "vitest"
import { exportList, listPath } from "../../.ci/apiReference.mjs"
import { paths, read, root } from "./Tree.js"

const isBuilt = existsSync(`${root}packages/testing/dist`)
if (!isBuilt) console.warn("did not run: the check of the API reference needs `npm run build`")

it.runIf(isBuilt)("the list of supported exports matches the compiled declarations", () => {
  expect(read(listPath), "run `npm run docs:api`, and commit the list").toBe(exportList())
})

it("the user's manual imports only supported modules", () => {
  const index = read(listPath)
  const unsupported = paths
    .filter((path) => /^(README\.md$|docs\/(?!adr\/|architecture\/|contributing\/).*\.(md|ts)$)/.test(path))
    .flatMap((path) =>
      Array.from(read(path).matchAll(/(?: from |setupFiles: \[)"@?(effectmq\/[\w/]+)"/g), ([, module]) => ({ path, module }))
    )
    .filter(({ module }) => !index.includes(`\`${module}\``))
  expect(unsupported, "add them to .ci/supportedModules.mjs").toEqual([])
})
