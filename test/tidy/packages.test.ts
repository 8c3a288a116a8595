/**
 * What npm packs and installs: the package `effectmq`, which is the root of this repository, and the libraries.
 */
import { expect, it } from "vitest"
import { machineCode } from "../../.ci/machineCode.mjs"
import { libraries, manifestOf } from "../../.ci/manifests.mjs"
import { read } from "./Tree.js"

it("the package effectmq depends on effect and the machine code of all workspaces, and on nothing else: the rest is in its bundles", () => {
  const { dependencies } = JSON.parse(read("package.json")) as { readonly dependencies: unknown }
  const { effect } = JSON.parse(read("services/server/package.json")).peerDependencies
  expect(dependencies, 'correct "dependencies" in package.json, then run npm install').toEqual({ ...machineCode(), effect })
})

it("every library can be installed: its package.json shuts its internal folders, and names its files and effect as a peer", () => {
  for (const folder of libraries()) {
    const { found, wanted } = manifestOf(folder)
    expect(found, `${folder}/package.json: run node .ci/manifests.mjs`).toEqual(wanted)
  }
})
