/**
 * Import paths: every released one stays, and no module is published by accident. The table is .ci/releasedPaths.txt.
 */
import { describe, expect, it } from "vitest"
import { publicLibraries } from "../../.ci/manifests.mjs"
import { fileOf, movedPaths, releasedPaths } from "../../.ci/releasedPaths.mjs"
import { pages } from "../../.ci/supportedModules.mjs"
import { paths, sources } from "./Tree.js"

const files = new Set(paths)
const hasSource = (path: string): boolean => files.has(fileOf(path, "src", ".ts"))

describe("import paths", () => {
  it("of releases have either a source file or a target", () => {
    const moved = movedPaths()
    const wrong = [...releasedPaths()].flatMap(([path, targets]) => {
      if (targets.length === 0) return hasSource(path) ? [] : [`${path} is gone; add " -> " and its new path to its line`]
      if (hasSource(path)) return [`${path} has a source file, which the build would overwrite; remove its target`]
      return targets
        .filter(({ target }) => !hasSource(target) && !moved.has(target))
        .map(({ target }) => `${path} leads to ${target}, which does not exist`)
    })
    expect(wrong).toEqual([])
  })

  it("are new only if they are supported", () => {
    const promised = [...releasedPaths().keys(), ...pages.flatMap(({ modules }) => modules.map(([path]) => path))]
    const promisedFiles = new Set(promised.map((path) => fileOf(path, "src", ".ts")))
    const wrong = publicLibraries()
      .flatMap((folder) => paths.filter((path) => path.startsWith(`${folder}/src/`)))
      .filter((path) => !path.includes("/internal/") && !promisedFiles.has(path))
      .map((path) => `${path} would be public for good; move it into internal/ and run node .ci/manifests.mjs, or support it`)
    expect(wrong).toEqual([])
  })

  it("in our own code name source files, and never an old path", () => {
    const wrong = sources.flatMap(({ imports, path }) =>
      imports
        .filter(({ specifier }) => specifier.startsWith("@effectmq/") && !hasSource(specifier.slice("@effectmq/".length)))
        .map(({ line, specifier }) => `${path}:${line}: ${specifier} has no source file; import the module where it is now`)
    )
    expect(wrong).toEqual([])
  })
})
