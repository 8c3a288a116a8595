/**
 * Checks that the two SQLite drivers of an installed package open each other's data, and exclude each other from a data directory.
 */
import { cpSync, existsSync, rmSync } from "node:fs"
import { join } from "node:path"
import { expect } from "vitest"
import type { Tool } from "../support/Tool.js"
import { type Project, root } from "./Project.js"

const binary = join("node_modules", "better-sqlite3", "build", "Release", "better_sqlite3.node")

/** The project has no compiler, so it borrows the clone's binary. */
export const hasBuiltSqlite = existsSync(join(root, binary))

const [defaultDriver, fallbackDriver] = [/@effect\/sql-sqlite-node/, /@photostructure\/sqlite/]

/** The project must have installed the package with `--ignore-scripts`. */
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
    await broker.says(fallbackDriver)
    await topicCommand(broker, "create", "by-fallback")
    cpSync(join(root, binary), join(project.folder, binary))
    await expectLocked()
  })
  await withBroker(async (broker) => {
    await broker.says(defaultDriver)
    await topicCommand(broker, "create", "by-default")
    rmSync(join(project.folder, binary))
    await expectLocked()
  })
  await withBroker(async (broker) => {
    await broker.says(fallbackDriver)
    expect(await topicCommand(broker, "list")).toMatch(/by-default[\s\S]*by-fallback|by-fallback[\s\S]*by-default/)
  })

  rmSync(join(project.folder, "node_modules", "effectmq", "dist", "prebuilds"), { recursive: true })
  await withBroker((broker) => broker.says(/npm rebuild better-sqlite3 --foreground-scripts/))
}
