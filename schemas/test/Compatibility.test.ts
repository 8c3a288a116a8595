/**
 * No default changes under an existing cluster. defaultsByLevel.json has the default of every key at level 1, with null for none, and for
 * each later level the defaults that it changes. A value in that file is never edited: the file only gains keys and levels.
 */
import { readFileSync } from "node:fs"
import * as Result from "effect/Result"
import { expect, it } from "vitest"
import { changes, laterLevels, oldestLevel } from "../src/config/Compatibility.js"
import { sourceToString } from "../src/config/ConfigError.js"
import { contradictions } from "../src/config/Contradictions.js"
import { keyNames, resolve, settingsWith } from "../src/config/Settings.js"
import { withDefaultsAt } from "../src/config/withDefaultsAt.js"
import { isAtLeast } from "../src/metadata/Forms.js"
import { version } from "../src/Version.js"

const frozen: Readonly<Record<string, object>> = JSON.parse(
  readFileSync(new URL("defaultsByLevel.json", import.meta.url), "utf8")
)

const levels = [oldestLevel, ...laterLevels.map(({ level }) => level)]

const at = (level: number, ...flags: ReadonlyArray<string>) => withDefaultsAt(Result.getOrThrow(resolve({ flags })), level)

const advice =
  "A changed default needs a new level, with an entry in config/Compatibility.ts and in defaultsByLevel.json. " +
  "So does a new key whose default changes what a cluster does. Add every new key to level 1 of defaultsByLevel.json"

it.each(levels)("the defaults of level %i are frozen", (level) => {
  const resolved = at(level)
  const actual = Object.fromEntries(keyNames.map((key) => [key, resolved.settings[key] ?? null]))
  expect(actual, advice).toEqual(Object.assign({}, ...levels.slice(0, level).map((upTo) => frozen[upTo])))
  expect(contradictions(resolved)).toEqual([])
})

it("levels are consecutive, each has changes, and this version knows all of them", () => {
  expect(levels).toEqual(levels.map((_, index) => index + 1))
  expect(Object.keys(frozen)).toEqual(levels.map(String))
  const ofChanges = Object.values(changes).map(({ level }) => level)
  expect(ofChanges).toEqual(ofChanges.toSorted((left, right) => left - right))
  expect([...new Set(ofChanges)]).toEqual(levels.slice(1))
  expect(laterLevels.filter(({ release }) => !isAtLeast(version, release))).toEqual([])
})

it("a configured value stays, even if it is the newest default", () => {
  const { settings, sources } = at(1, "amqp.queues.nackCountsAsFailure=true")
  expect(settings).toMatchObject({ "amqp.queues.nackCountsAsFailure": true, "amqp.version": "3.13.7" })
  expect(sourceToString(sources["amqp.version"])).toBe("default of compatibility level 1")
})

it("a value that a composition has replaced in code stays", () => {
  const given = { ...Result.getOrThrow(resolve({})), settings: settingsWith({ "mqtt.delayed.bytesMax": 5 }) }
  expect(withDefaultsAt(given, 1).settings).toMatchObject({ "mqtt.delayed.bytesMax": 5, "mqtt.countMemoryOverhead": false })
})

it("the manual lists every change under its level", () => {
  const page = readFileSync(new URL("../../docs/reference/upgrades.md", import.meta.url), "utf8")
  expect(Object.entries(changes).filter(([name, { level }]) => !page.includes(`| ${level} | \`${name}\` |`))).toEqual([])
})
