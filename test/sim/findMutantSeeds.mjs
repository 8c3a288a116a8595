/**
 * `node test/sim/findMutantSeeds.mjs [--seeds 5000] [PART_OF_A_NAME...]`: tries the recorded seed of each mutant. If it no longer finds the bug,
 * this searches for another one and writes it into mutants.mjs. It prints the first violation, so that a reader can see that it is the bug's.
 */
import { readFileSync, writeFileSync } from "node:fs"
import process from "node:process"
import { parseArgs } from "node:util"
import { chooseMutant } from "./allMutants.mjs"
import { bundleMutants, removeBundle } from "./bundle.mjs"
import { mutants } from "./mutants.mjs"

const { positionals, values } = parseArgs({ allowPositionals: true, options: { seeds: { type: "string", default: "5000" } } })
const isChosen = (name) => positionals.length === 0 || positionals.some((part) => name.includes(part))
const say = (text) => process.stdout.write(`${text}\n`)

const record = (name, seed) => {
  const file = new URL("mutants.mjs", import.meta.url)
  const entry = new RegExp(`(${RegExp.escape(JSON.stringify(name))}: \\{.*?\\n    seed: )\\d+`, "s")
  writeFileSync(
    file,
    readFileSync(file, "utf8").replace(entry, (_, before) => `${before}${seed}`)
  )
}

const bundle = await bundleMutants()
const { runSeed } = await import(bundle)
removeBundle(bundle)

/** Returns a seed that fails with the mutant and passes without it. */
const search = async (name, { seed: recorded, suite = "cluster" }) => {
  for (const seed of new Set([recorded, ...Array.from({ length: Number(values.seeds) }, (_, index) => index + 1)])) {
    chooseMutant(name)
    const [violation] = (await runSeed(suite, seed)).faults
    if (violation === undefined) continue
    chooseMutant("")
    if ((await runSeed(suite, seed)).faults.length === 0) return { seed, violation }
    say(`seed ${seed} of ${suite} fails without a mutant`)
    process.exitCode = 1
  }
  return undefined
}

for (const [name, mutant] of Object.entries(mutants).filter(([name]) => isChosen(name))) {
  const found = await search(name, mutant)
  if (found === undefined) process.exitCode = 1
  else if (found.seed !== mutant.seed) record(name, found.seed)
  say(`${name}: ${found === undefined ? "NOT FOUND" : `seed ${found.seed}: ${found.violation.split("\n")[0]}`}`)
}
