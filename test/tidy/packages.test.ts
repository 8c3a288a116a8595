/**
 * What npm packs and installs: the package `effectmq`, which is the root of this repository, and the libraries.
 */
import { expect, it } from "vitest"
import { machineCode } from "../../.ci/machineCode.mjs"
import { libraries, manifestOf } from "../../.ci/manifests.mjs"
import { paths, read } from "./Tree.js"

it("the package effectmq depends on effect and the machine code of all workspaces, and on nothing else: the rest is in its bundles", () => {
  const { dependencies } = JSON.parse(read("package.json")) as { readonly dependencies: unknown }
  const { effect } = JSON.parse(read("services/server/package.json")).peerDependencies
  expect(dependencies, 'correct "dependencies" in package.json, then run npm install').toEqual({ ...machineCode(), effect })
})

it("every library can be installed: its package.json names its files, and effect as a peer", () => {
  for (const folder of libraries()) {
    const { found, wanted } = manifestOf(folder)
    expect(found, `${folder}/package.json: run node .ci/manifests.mjs, then npm install`).toEqual(wanted)
  }
})

it("every old import path in an exports map leads to a file", () => {
  const targets = libraries().flatMap((folder) =>
    Object.values<string | { source: string } | null>(JSON.parse(read(`${folder}/package.json`)).exports).flatMap((entry) =>
      entry === null ? [] : [folder + (typeof entry === "string" ? entry : entry.source).slice(1)]
    )
  )
  expect(targets.filter((path) => !path.includes("*") && !paths.includes(path))).toEqual([])
})

it("the exports map shuts every folder named internal", () => {
  const open = libraries().flatMap((folder) => {
    const { exports } = JSON.parse(read(`${folder}/package.json`))
    return paths
      .flatMap((path) => new RegExp(`^${folder}/src(.*?/internal)/`).exec(path)?.[1] ?? [])
      .filter((internal) => exports[`.${internal}/*`] !== null)
      .map((internal) => `${folder}/package.json: add ".${internal}/*": null to "exports"`)
  })
  expect([...new Set(open)]).toEqual([])
})
