/**
 * The order of the folders in the largest packages. The table in each package's README is the rule: a row runs only the code of its own and
 * earlier rows. It may name the types of any row, because a part declares what it is given. `legacy/` is outside the order.
 */
import { describe, expect, it } from "vitest"
import { paths, read, sources } from "./Tree.js"

const looseInternalsMax = 15

/** By package, the imports that go against the order: the importing module, and the start of the imported path. */
const exceptionsByPackage: Readonly<Record<string, ReadonlyArray<readonly [string, string]>>> = {
  kafka: [
    // The options include the defaults of groups, and the view of the brokers says which of them coordinates a group.
    ["KafkaOptions", "groups/GroupCoordinator"],
    ["Broker", "groups/GroupSlots"],
    // A source answers the questions of a mirror as configs.
    ["apis/DescribeConfigs", "mirror/"]
  ],
  messaging: [
    // `publisher/` has a port and the rights to topics, besides the adapter that needs all the rest.
    ["pipeline/RecordDraft", "publisher/BrokerPublisher"],
    ["delayed/HeldRecords", "publisher/TopicRights"],
    // This runs before a restored node starts, and needs the name of a topic.
    ["log/forgetLogNames", "Messaging"]
  ],
  amqp: []
}

/** The number of the row for each folder and top-level module that the first column names. */
const rowsByName = (readme: string): ReadonlyMap<string, number> =>
  new Map(
    [...readme.matchAll(/^\| (`[^|]+) \|/gm)].flatMap(([, cell = ""], row) =>
      [...cell.matchAll(/`(\w+)\/?`/g)].map(([, name = ""]) => [name, row] as const)
    )
  )

const topOf = (module: string): string => module.split("/")[0] as string

describe.each(Object.entries(exceptionsByPackage))("the folders of %s", (name, exceptions) => {
  const folder = `packages/${name}/src/`
  const moduleOf = (path: string) => path.slice(folder.length).replace(/\.[jt]s$/, "")
  const modules = paths.filter((path) => path.startsWith(folder)).map(moduleOf)
  const rows = rowsByName(read(`packages/${name}/README.md`))
  const rowOf = (module: string) => rows.get(topOf(module)) as number

  it("are those of the table in the README", () => {
    expect([...rows.keys()].sort()).toEqual([...new Set(modules.map(topOf))].sort())
  })

  it("run only the code of earlier rows", () => {
    const upward = sources
      .filter(({ path }) => path.startsWith(folder))
      .flatMap(({ imports, path }) =>
        imports
          .filter(({ specifier, typeOnly }) => !typeOnly && specifier.startsWith("."))
          .map(({ specifier }) => ({
            from: moduleOf(path),
            to: moduleOf(new URL(specifier, `file:///${path}`).pathname.slice(1))
          }))
      )
      .filter(({ from, to }) => rowOf(to) > rowOf(from) && topOf(to) !== "legacy")
    const covers = ([importer, start]: readonly [string, string], { from, to }: { from: string; to: string }) =>
      from === importer && to.startsWith(start)
    expect(upward.filter((one) => !exceptions.some((exception) => covers(exception, one)))).toEqual([])
    expect(exceptions.filter((exception) => !upward.some((one) => covers(exception, one)))).toEqual([])
  })

  it(`leave at most ${looseInternalsMax} files in the package's own internal/`, () => {
    expect(modules.filter((module) => topOf(module) === "internal").length).toBeLessThanOrEqual(looseInternalsMax)
  })
})
