import { execFileSync } from "node:child_process"
import { expect, it } from "vitest"

/** It runs in a process of its own, because it uses up all file descriptors. */
const program = `
  import { closeSync, openSync } from "node:fs"
  import { devNull } from "node:os"
  import { Meters } from "@effectmq/metrics/Meters"
  import { layerMemory } from "@effectmq/metrics/PrometheusMeters"
  import * as Effect from "effect/Effect"
  import * as Logger from "effect/Logger"
  import * as TestClock from "effect/testing/TestClock"
  import { watchOpenFiles } from ${JSON.stringify(new URL("../dist/alarms/watchOpenFiles.js", import.meta.url))}

  const [files, lines, stages] = [[], [], []]
  const logger = Logger.map(Logger.formatStructured, (line) => lines.push(line))
  const wait = function* (ms) {
    yield* TestClock.adjust(ms)
    stages.push([(yield* Meters).value("effectmq_open_files_exhausted_total"), lines.length])
  }
  await Effect.gen(function* () {
    yield* wait(2000)
    try {
      for (;;) files.push(openSync(devNull, "r"))
    } catch {}
    yield* wait(2000)
    yield* wait(58_000)
    yield* wait(2000)
    for (const file of files) closeSync(file)
    yield* wait(70_000)
  }).pipe(
    Effect.provide(watchOpenFiles),
    Effect.provide([layerMemory, TestClock.layer(), Logger.layer([logger])]),
    Effect.runPromise
  )
  console.log(JSON.stringify({ line: lines[0], stages }))`

it("counts each check that finds no file descriptor, and warns once a minute", () => {
  const output = execFileSync("sh", ["-c", 'ulimit -n 400; exec node --input-type=module -e "$0"', program], {
    cwd: new URL("..", import.meta.url),
    encoding: "utf8"
  })
  expect(JSON.parse(output)).toMatchObject({
    line: {
      level: "WARN",
      message: expect.stringContaining("no file descriptors are left"),
      annotations: { limitAtStart: 400 }
    },
    stages: [
      [0, 0],
      [1, 1],
      [30, 1],
      [31, 2],
      [31, 2]
    ]
  })
}, 60_000)
