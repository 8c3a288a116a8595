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

it("every library can be installed: its package.json shuts its internal folders, and names its files and effect as a peer", () => {
  for (const folder of libraries()) {
    const { found, wanted } = manifestOf(folder)
    expect(found, `${folder}/package.json: run node .ci/manifests.mjs`).toEqual(wanted)
  }
})

const manifests = paths.filter((path) => /(^|\/)package\.json$/.test(path)).map((path) => ({ path, ...JSON.parse(read(path)) }))

it("every manifest requires the same release of Node", () => {
  expect(manifests.filter(({ engines }) => engines?.node !== ">=26.15").map(({ path }) => path)).toEqual([])
})

it("the package effectmq accepts only patches of effect, because a minor release may break its unstable modules", () => {
  expect(JSON.parse(read("package.json")).dependencies.effect).toMatch(/^~\d+\.\d+\.\d+$/)
})

it("the field heldBack, which says why a library is not at its latest release, names only dependencies of its manifest", () => {
  for (const { dependencies, devDependencies, heldBack = {}, path } of manifests) {
    const names = Object.keys({ ...dependencies, ...devDependencies })
    expect(names, path).toEqual(expect.arrayContaining(Object.keys(heldBack)))
  }
})
