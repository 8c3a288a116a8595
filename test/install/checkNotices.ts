/**
 * Checks that an installed package `effectmq` has the licence of every package whose code it contains.
 */
import { readdirSync, readFileSync } from "node:fs"
import { join } from "node:path"
import { expect } from "vitest"
import { type Project, root } from "./Project.js"

const dist = "node_modules/effectmq/dist"

/** Packages whose files name no origin: those of the dashboard, and the simulator's SQLite. */
const unmarked = ["preact", "@preact/signals-core", "uplot", "@effect/wa-sqlite"]

export const checkNotices = (project: Project): void => {
  const scripts = readdirSync(join(project.folder, dist), { recursive: true, encoding: "utf8" }).filter((path) =>
    /\.c?js$/.test(path)
  )
  // The bundler writes the path of each source file into a comment.
  const origin = /^\/\/ \S*node_modules\/((?:@[^/]+\/)?[^/]+)\//gm
  const marked = new Set(
    scripts.flatMap((path) => Array.from(project.read(`${dist}/${path}`).matchAll(origin), ([, name]) => name))
  )
  expect(marked.size).toBeGreaterThan(50)

  const [, ...notices] = project.read(`${dist}/THIRD-PARTY-NOTICES.txt`).split(/^={80}\n(?=\S+ \d+\.\d+\.\d+)/m)
  const withLicenceText = notices.filter((notice) => /copyright/i.test(notice)).map((notice) => notice.split(" ")[0])
  expect([...marked, ...unmarked].filter((name) => !withLicenceText.includes(name))).toEqual([])
  for (const holder of ["Stephen Dolan", "Kosako", "Fedor Indutny"]) expect(notices.join()).toContain(holder)

  const { components }: { components: ReadonlyArray<{ name: string; purl: string }> } = JSON.parse(
    project.read(`${dist}/sbom.cdx.json`)
  )
  expect(components.map(({ name }) => name)).toEqual(expect.arrayContaining([...marked, ...unmarked, "oniguruma"]))
  // A new version of the wrapper may contain another jq.
  const [jqVersion] = /jq-\d+(\.\d+)+/.exec(readFileSync(join(root, "node_modules/jq-wasm/README.md"), "utf8")) ?? []
  expect(components.map(({ purl }) => purl)).toContain(`pkg:github/jqlang/jq@${jqVersion}`)
}
