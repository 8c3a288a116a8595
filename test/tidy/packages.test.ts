/**
 * What npm packs and installs: the package `effectmq`, which is the root of this repository.
 */
import { expect, it } from "vitest"
import { machineCode } from "../../.ci/machineCode.mjs"
import { fileOf, supportedPaths } from "../../.ci/supportedModules.mjs"
import { paths, read } from "./Tree.js"

it("the package effectmq depends on effect and the machine code of all workspaces, and on nothing else: the rest is in its bundles", () => {
  const { dependencies } = JSON.parse(read("package.json")) as { readonly dependencies: unknown }
  const { effect } = JSON.parse(read("services/server/package.json")).dependencies
  expect(dependencies, 'correct "dependencies" in package.json, then run npm install').toEqual({
    ...machineCode(),
    effect: `~${effect}`
  })
})

it("the package effectmq exports the supported modules, and no others", () => {
  const {
    "./broker": _broker,
    "./testing": _testing,
    "./package.json": _manifest,
    ...modules
  } = JSON.parse(read("package.json")).exports
  const entries = supportedPaths.map((path) => [
    `./${path}`,
    { types: `./dist/types/${path}.d.ts`, default: `./dist/lib/${path}.js` }
  ])
  expect(modules, 'correct "exports" in package.json').toEqual(Object.fromEntries(entries))
  expect(supportedPaths.filter((path) => !paths.includes(fileOf(path, "src", ".ts")))).toEqual([])
})

const manifests = paths.filter((path) => /(^|\/)package\.json$/.test(path)).map((path) => ({ path, ...JSON.parse(read(path)) }))

it("no folder of the command has the name of a library, because the setup links the libraries into the command's dist", () => {
  const libraries = new Set(paths.flatMap((path) => /^(?:packages\/|services\/)?(\w+)\/package\.json$/.exec(path)?.[1] ?? []))
  expect(paths.filter((path) => libraries.has(/^services\/cli\/src\/(\w+)\//.exec(path)?.[1] ?? ""))).toEqual([])
})

it("only the package effectmq can be published", () => {
  expect(manifests.filter((manifest) => manifest.private !== true).map(({ path }) => path)).toEqual(["package.json"])
})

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
