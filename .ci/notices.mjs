/**
 * Writes the licences of the third-party code that the package `effectmq` contains, and a bill of materials for scanners, which cannot
 * recognise bundled code. The list of packages comes from the bundler's inputs.
 */
import { readdirSync, readFileSync, writeFileSync } from "node:fs"
import { join, relative, resolve } from "node:path"
import { root } from "./dependencies.mjs"

const introduction = `EffectMQ is licensed under the Apache License 2.0, whose text is in the file LICENSE.
Its package contains code of the packages below, under their own licences.
The packages that npm installs beside EffectMQ are not listed here. Their manifests name their licences.
`

/** The works that a package contains in compiled form, without their notices. Their licences are in the folder `licences`. */
const compiledWorksByPackage = {
  "jq-wasm": [
    { name: "jq", version: "1.8.2", license: "MIT", purl: "pkg:github/jqlang/jq@jq-1.8.2" },
    { name: "oniguruma", license: "BSD-2-Clause", purl: "pkg:github/kkos/oniguruma" }
  ],
  undici: [{ name: "llhttp", license: "MIT", purl: "pkg:github/nodejs/llhttp" }]
}

/** Files of this repository are left out. A file in nested packages belongs to the innermost one. */
const filesByPackageFolder = (paths) => {
  const filesByFolder = new Map()
  for (const path of paths.map((each) => relative(root, resolve(root, each)).replaceAll("\\", "/"))) {
    const [folder] = /^.*node_modules\/(@[^/]+\/)?[^/]+/.exec(path) ?? []
    if (folder === undefined) continue
    if (!filesByFolder.has(folder)) filesByFolder.set(folder, [])
    filesByFolder.get(folder).push(path)
  }
  return filesByFolder
}

const read = (...path) => readFileSync(join(root, ...path), "utf8").replaceAll("\r\n", "\n")

const readMatching = (folder, pattern) =>
  readdirSync(join(root, folder), { withFileTypes: true })
    .filter((entry) => entry.isFile() && pattern.test(entry.name))
    .map(({ name }) => read(folder, name))

/** A package without a licence file has its licence in a section of its README, or in the headers of its source files. */
const licenceTextsOf = (folder, files) => {
  const licences = readMatching(folder, /^(licen[cs]e|copying)/i)
  if (licences.length > 0) return licences
  const sections = readMatching(folder, /^readme/i)
    .flatMap((text) => text.split(/^#+ */m))
    .flatMap((section) => /^licen[cs]e\n([\s\S]*copyright[\s\S]*)/i.exec(section)?.[1] ?? [])
  if (sections.length > 0) return sections
  const headers = files.flatMap((path) => /^\/\/ Copyright.*\n(\/\/.*\n)*/m.exec(read(path))?.[0].replace(/^\/\/ ?/gm, "") ?? [])
  if (headers.length > 0) return headers
  throw new Error(`${folder} is in the package, but has no licence text`)
}

const noticeOf = ([folder, files]) => {
  const { license, name, version } = JSON.parse(read(folder, "package.json"))
  const heading = `${name} ${version}${typeof license === "string" ? ` (${license})` : ""}`
  const compiled = (compiledWorksByPackage[name] ?? []).map(
    (work) => `${name} contains ${work.name}:\n\n${read(".ci", "licences", `${work.name}.txt`)}`
  )
  const texts = [...licenceTextsOf(folder, files), ...readMatching(folder, /^(notice|third.?party)/i), ...compiled]
  return `${["=".repeat(80), heading].join("\n")}\n\n${[...new Set(texts.map((text) => text.trim()))].join("\n\n")}\n`
}

const npmWorkOf = (folder) => {
  const { license, name, version } = JSON.parse(read(folder, "package.json"))
  return { name, version, license, purl: `pkg:npm/${name.replace("@", "%40")}@${version}` }
}

const componentOf = ({ license, name, purl, version }) => ({
  type: "library",
  "bom-ref": purl,
  name,
  version,
  purl,
  licenses: typeof license === "string" ? [{ expression: license }] : undefined
})

/** In the format CycloneDX. It has no time and no serial number, so that equal builds give equal files. */
const billOfMaterialsOf = (folders) => {
  const works = folders.map(npmWorkOf).flatMap((work) => [work, ...(compiledWorksByPackage[work.name] ?? [])])
  const worksByPurl = new Map(works.map((work) => [work.purl, work]))
  return {
    bomFormat: "CycloneDX",
    specVersion: "1.5",
    version: 1,
    metadata: { component: { ...componentOf(npmWorkOf(".")), type: "application" } },
    components: [...worksByPurl.keys()].sort().map((purl) => componentOf(worksByPurl.get(purl)))
  }
}

/** `paths` are the files that were bundled or copied, absolute or relative to the repository. */
export const writeNotices = (dist, paths) => {
  const filesByFolder = filesByPackageFolder(paths)
  const notices = new Set(Array.from(filesByFolder, noticeOf).sort())
  writeFileSync(join(dist, "sbom.cdx.json"), `${JSON.stringify(billOfMaterialsOf([...filesByFolder.keys()]), undefined, 2)}\n`)
  writeFileSync(join(dist, "THIRD-PARTY-NOTICES.txt"), [introduction, ...notices].join("\n"))
}
