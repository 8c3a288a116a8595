/**
 * The API reference is current, and covers the modules that the user's manual imports.
 */
import { existsSync } from "node:fs"
import { expect, it } from "vitest"
import { apiReference, folder } from "../../.ci/apiReference.mjs"
import { paths, read, root } from "./Tree.js"

const isBuilt = existsSync(`${root}packages/testing/dist`)
if (!isBuilt) console.warn("did not run: the check of the API reference needs `npm run build`")

it.runIf(isBuilt)("the API reference matches the compiled declarations", () => {
  const stale = [...apiReference()].filter(([file, text]) => read(`${folder}/${file}`) !== text).map(([file]) => file)
  expect(stale, "run `npm run docs:api`, and commit the pages").toEqual([])
})

it("the user's manual imports only supported modules", () => {
  const index = read(`${folder}/README.md`)
  const unsupported = paths
    .filter((path) => /^(README\.md$|docs\/(?!adr\/|architecture\/|contributing\/).*\.(md|ts)$)/.test(path))
    .flatMap((path) =>
      Array.from(read(path).matchAll(/(?: from |setupFiles: \[)"@?(effectmq\/[\w/]+)"/g), ([, module]) => ({ path, module }))
    )
    .filter(({ module }) => !index.includes(`\`${module}\``))
  expect(unsupported, "add them to .ci/supportedModules.mjs").toEqual([])
})
