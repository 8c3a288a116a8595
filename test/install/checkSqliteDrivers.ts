/**
 * Checks that the SQLite libraries of an installed package open each other's data, and exclude each other from a data directory.
 */
import { cpSync, existsSync, rmSync } from "node:fs"
import { isBuiltin } from "node:module"
import { join } from "node:path"
import { expect } from "vitest"
import type { Tool } from "../support/Tool.js"
import { type Project, root } from "./Project.js"

const binary = join("node_modules", "better-sqlite3", "build", "Release", "better_sqlite3.node")

/** The project has no compiler, so it borrows the clone's binary. */
export const hasBuiltSqlite = existsSync(join(root, binary))

const servesOn = (library: string) => new RegExp(`^(?=.*"sqlite":"@effect/sql-sqlite-node").*"sqliteLibrary":"${library}"`, "m")

const borrowedPackages = ["better-sqlite3", "bindings", "file-uri-to-path"].map((name) => join("node_modules", name))

export const checkSqliteDrivers = async (project: Project): Promise<void> => {
  const withBroker = async (use: (broker: Tool) => Promise<void>) => {
    const broker = project.start()
    try {
      await use(broker)
    } finally {
      broker.kill()
      await broker.exited
    }
  }
  const topicCommand = async (broker: Tool, ...args: ReadonlyArray<string>) => {
    const address = /http:\/\/127\.0\.0\.1:\d+/
    await broker.says(address)
    const command = project.effectmq("topic", ...args, "--admin", address.exec(broker.stdout)?.[0] ?? "")
    expect(await command.exited, command.stderr).toBe(0)
    return command.stdout
  }
  const expectLocked = () => withBroker((second) => second.says(/is in use by process/))

  await withBroker(async (broker) => {
    await broker.says(servesOn("@photostructure/sqlite"))
    await topicCommand(broker, "create", "by-prebuilt")
    for (const folder of borrowedPackages) cpSync(join(root, folder), join(project.folder, folder), { recursive: true })
    await expectLocked()
  })
  await withBroker(async (broker) => {
    await broker.says(servesOn("better-sqlite3"))
    await topicCommand(broker, "create", "by-compiled")
    // The binary still loads, so the next brokers avoid it only because of its version.
    project.write("node_modules/better-sqlite3/package.json", JSON.stringify({ version: "13.0.0", main: "lib/index.js" }))
    await expectLocked()
  })
  await withBroker(async (broker) => {
    await broker.says(servesOn("@photostructure/sqlite"))
    expect(await topicCommand(broker, "list")).toMatch(/by-compiled[\s\S]*by-prebuilt|by-prebuilt[\s\S]*by-compiled/)
  })

  rmSync(join(project.folder, "node_modules", "effectmq", "dist", "prebuilds"), { recursive: true })
  const last = isBuiltin("node:sqlite") ? servesOn("node:sqlite") : /npm rebuild better-sqlite3 --foreground-scripts/
  await withBroker((broker) => broker.says(last))
}
