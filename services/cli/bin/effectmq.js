#!/usr/bin/env bash
":" //; effectmq_flags=(); for word in $([ "$1" = start ] && NODE_OPTIONS= node "$0" --internal-heap-flag "$NODE_OPTIONS" 2>/dev/null); do case $word in -*) effectmq_flags+=("$word") ;; *) export "$word" ;; esac; done; exec node "${effectmq_flags[@]}" "$0" "$@"
/**
 * Starts the command line: its bundle, or the compiled files where there is no bundle or something was compiled since.
 *
 * A shell reads only the two lines above. It replaces itself with Node, so the process id, signals and exit code are those of the command.
 * For a broker it first asks for the sizes of the heap and for variables, which Node 20 cannot change once it runs.
 * The shell must be bash, because dash drops environment variables whose names contain `-` or `.`.
 */
import { existsSync, readdirSync, statSync } from "node:fs"
import process from "node:process"

const from = (path) => new URL(path, import.meta.url)
const bundle = from("../dist/bundle/main.js")

/** In a clone: when each package was compiled last. */
const compiledFiles = () =>
  ["../../../packages/", "../../"]
    .filter((folder) => existsSync(from(folder)))
    .flatMap((folder) => readdirSync(from(folder)).map((name) => from(`${folder}${name}/dist/.tsbuildinfo`)))
    .concat(from("../../../schemas/dist/.tsbuildinfo"))

const bundleIsFresh = () => {
  const madeAtMs = statSync(from("../dist/bundle/inputs.json"), { throwIfNoEntry: false })?.mtimeMs
  return (
    madeAtMs !== undefined &&
    compiledFiles().every((path) => (statSync(path, { throwIfNoEntry: false })?.mtimeMs ?? 0) <= madeAtMs)
  )
}

/** On Windows no shell has chosen the sizes of the heap, so the launcher of the installed package does it. */
const prepareBroker = async () => {
  const { launch, refuseDeno } = await import("../dist/internal/launcher.js")
  const { isWindows, watchLifeline } = await import("../dist/internal/lifeline.js")
  if (isWindows) return launch()
  refuseDeno()
  watchLifeline()
  return "broker"
}

if (!existsSync(from("../dist/main.js"))) {
  process.stderr.write("effectmq: this clone is not compiled yet: run npm run build in it, or npm start, which does that first\n")
  process.exit(1)
}

if (process.argv[2] === "--internal-heap-flag") {
  const { startVariables, startFlags } = await import("../dist/internal/heapFlag.js")
  const variables = Object.entries(startVariables(process.env)).map((entry) => entry.join("="))
  process.stdout.write([...variables, ...startFlags(process.argv[3] ?? "")].join(" "))
} else if (process.argv[2] !== "start" || (await prepareBroker()) === "broker") {
  await import(bundleIsFresh() ? bundle.href : "../dist/main.js")
}
