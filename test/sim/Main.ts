/**
 * `npm run sim -- [options]`: runs seeds of a simulation, in parallel over the cores.
 *
 *   --suite cluster        a Raft group (cluster), the metadata of a cluster (metadata), a broker that crashes (node; with Kafka clients: kafka),
 *                          the server's cluster with clients of all protocols (server), the same with former owners (owners),
 *                          with only planned operations (planned), with consumers that join, stall and leave (consumers),
 *                          with devices whose filters have owners that fail (fleet)
 *                          or with topics in a bucket (s3), two such clusters with a mirror (mirror),
 *                          a replicated shard group (journal), a cluster with transactional Kafka clients (transactions),
 *                          three brokers with MQTT clients (broker), a queue of AMQP on a failing disk (queue), or each of them in turn (all);
 *                          several are separated by commas
 *   --seed 7               one seed, with its trace when it fails
 *   --seeds 500            so many, from --from on (1)
 *   --nodes 3              only such whose cluster has so many nodes from beginning to end
 *   --seconds 60           no new ones after so long
 *   --jobs 2               processes at once (the number of cores)
 *   --trace 200            lines of the trace of a seed that fails (40), or of --seed in any case
 *   --json path            the results of the seeds that ran now, for other programs
 *   --resume               leaves out the seeds that passed in earlier runs
 *   --results folder       where results are kept for --resume (below node_modules/.cache)
 *
 * A run ends, also when it is interrupted, with a list of the seeds that failed and of those that were not run.
 */
import { type ChildProcess, fork } from "node:child_process"
import { createHash } from "node:crypto"
import { readFileSync, writeFileSync } from "node:fs"
import { cpus } from "node:os"
import process from "node:process"
import { fileURLToPath } from "node:url"
import { parseArgs } from "node:util"
import { RunResults } from "../support/RunResults.mjs"
import { type SuiteName, suiteNames } from "./suiteNames.js"
import type { Ran } from "./Suites.js"
import type { Order } from "./Worker.js"

/** For each that is wanted, where only some will do. */
const seedsLookedAtMax = 1_000

const say = (text: string): void => void process.stdout.write(`${text}\n`)

const usage = (problem: string): never => {
  say(
    `${problem}\nusage: npm run sim -- [--suite ${suiteNames.join("|")}|all] [--seed n | --seeds n [--from n] [--nodes n]] [--seconds n] [--jobs n] [--trace lines] [--json path] [--resume] [--results folder]`
  )
  process.exit(2)
}

const itemOf = (suite: SuiteName, seed: number): string => `${suite} ${seed}`

/** The result of a seed whose simulation threw or ran out of memory. The worker has printed the cause. */
const crashed = (seed: number, how: number | string | null): Ran => ({
  seed,
  faults: [`the worker ended with ${how}`],
  trace: [],
  traceHash: "",
  simulatedMs: 0,
  cpuSeconds: 0,
  begunAtMs: Date.now(),
  endedAtMs: Date.now(),
  stats: {}
})

const optionsOf = (args: ReadonlyArray<string>) => {
  const text = { type: "string" } as const
  const names = {
    suite: text,
    seed: text,
    seeds: text,
    from: text,
    nodes: text,
    seconds: text,
    jobs: text,
    trace: text,
    json: text,
    resume: { type: "boolean" },
    results: text
  } as const
  try {
    return parseArgs({ args: [...args], options: names }).values
  } catch (error) {
    return usage((error as Error).message)
  }
}

/** `workerUrl` is the bundle of Worker.ts. It takes seconds to load, so this process does that only for `--nodes`. */
export const lead = async (workerUrl: string): Promise<void> => {
  const options = optionsOf(process.argv.slice(2))
  const number = (name: keyof typeof options, otherwise: number): number => {
    const value = options[name] === undefined ? otherwise : Number(options[name])
    return Number.isSafeInteger(value) && value > 0 ? value : usage(`--${name} takes a whole number from 1 on`)
  }
  const isOne = options.seed !== undefined
  const first = isOne ? number("seed", 1) : number("from", 1)
  const count = isOne ? 1 : number("seeds", 100)
  if (isOne && options.nodes !== undefined) usage("--nodes picks among --seeds: one --seed has the nodes that it has")
  const traceLines = number("trace", 40)
  const jobs = Math.min(count, number("jobs", cpus().length))
  const untilMs = options.seconds === undefined ? Number.POSITIVE_INFINITY : Date.now() + 1000 * number("seconds", 60)

  const report = (suite: SuiteName, ran: Ran): void => {
    const isBad = ran.faults.length > 0
    if (isBad) say(`seed ${ran.seed} FAILED: npm run sim -- --suite ${suite} --seed ${ran.seed} --trace 1000`)
    for (const fault of ran.faults) say(`  ${fault}`)
    if (isBad || (isOne && options.trace !== undefined)) for (const line of ran.trace.slice(-traceLines)) say(`    ${line}`)
    if (isOne) say(`seed ${ran.seed}: ${isBad ? "failed" : "held"}, trace ${ran.traceHash}, ${JSON.stringify(ran.stats)}`)
  }

  // Each has a core of its own: what V8 does on further threads would take it from another. A young generation large enough that
  // most of what a turn leaves is gone when it is looked at. Source maps are for who looks at one seed: errors cost more with them.
  const execArgv = [
    ...(isOne ? process.execArgv : []),
    "--single-threaded",
    "--min-semi-space-size=128",
    "--max-semi-space-size=128",
    // Simulated disks and restarted nodes would otherwise cause many full collections, which also discard the code that starts a node.
    "--initial-old-space-size=1000",
    "--no-flush-bytecode"
  ]
  const bundle = fileURLToPath(workerUrl)
  const plans: typeof import("./Worker.js") | undefined = options.nodes === undefined ? undefined : await import(workerUrl)
  const workers = new Set<ChildProcess>()

  const seedsOf = (suite: SuiteName): Array<number> => {
    const nodes = options.nodes === undefined ? undefined : number("nodes", 3)
    const seeds: Array<number> = []
    for (let seed = first; seeds.length < count && seed < first + count * seedsLookedAtMax; seed++) {
      if (nodes === undefined || plans?.hasNodes(suite, seed, nodes)) seeds.push(seed)
    }
    return seeds.length > 0 ? seeds : usage(`no seed of ${suite} has ${nodes} nodes from beginning to end`)
  }

  const chosen = (options.suite ?? "cluster")
    .split(",")
    .flatMap((wanted) =>
      wanted === "all" ? suiteNames : (suiteNames.find((name) => name === wanted) ?? usage(`there is no suite ${wanted}`))
    )
  const seedsBySuite = new Map(chosen.map((suite) => [suite, seedsOf(suite)]))
  const results = new RunResults({
    folder: options.results ?? fileURLToPath(new URL("../effectmq-results/sim", import.meta.url)),
    code: createHash("sha256").update(readFileSync(bundle)).digest("hex"),
    items: [...seedsBySuite].flatMap(([suite, seeds]) => seeds.map((seed) => itemOf(suite, seed))),
    isResumed: options.resume === true
  })

  const finish = (exitCode: number): void => {
    for (const worker of workers) worker.removeAllListeners().kill("SIGKILL")
    process.stdout.write(`${results.summary()}\n`, () => process.exit(exitCode))
  }
  for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"]) process.once(signal, () => finish(130))

  const runSuite = async (suite: SuiteName, seeds: Array<number>): Promise<ReadonlyArray<Ran>> => {
    const all: Array<Ran> = []
    const startedMs = Date.now()
    const take = () => (Date.now() < untilMs ? seeds.shift() : undefined)
    const record = (ran: Ran): void => {
      all.push(ran)
      results.record(itemOf(suite, ran.seed), { failures: ran.faults.slice(0, 1) })
      report(suite, ran)
    }
    /** Runs seeds in one worker until none is left. A worker that dies fails its seed and is replaced. */
    const runWorker = (done: () => void): void => {
      let seed = take()
      if (seed === undefined) return done()
      const worker = fork(bundle, ["worker"], { execArgv })
      workers.add(worker)
      worker.on("message", (ran: Ran) => {
        record(ran)
        seed = take()
        if (seed === undefined) worker.disconnect()
        else worker.send({ suite, seed } satisfies Order)
      })
      worker.on("exit", (code, signal) => {
        workers.delete(worker)
        if (seed !== undefined) record(crashed(seed, code ?? signal))
        runWorker(done)
      })
      worker.send({ suite, seed } satisfies Order)
    }
    await Promise.all(Array.from({ length: jobs }, () => new Promise<void>(runWorker)))
    if (all.length === 0) return all

    const failed = all.filter(({ faults }) => faults.length > 0)
    const simulatedHours = all.reduce((sum, { simulatedMs }) => sum + simulatedMs, 0) / 3_600_000
    const wallSeconds = (Date.now() - startedMs) / 1000
    const perCpuSecond = (simulatedHours * 3600) / all.reduce((sum, { cpuSeconds }) => sum + cpuSeconds, 0)
    const speed = `${simulatedHours.toFixed(2)} simulated hours in ${wallSeconds.toFixed(0)} s, ${perCpuSecond.toFixed(0)} simulated seconds per CPU second`
    say(`${suite}: ${all.length} seeds, ${failed.length} failed; ${speed}`)
    return all
  }

  const all: Array<Ran> = []
  for (const [suite, seeds] of seedsBySuite) {
    const pending = seeds.filter((seed) => results.isPending(itemOf(suite, seed)))
    all.push(...(await runSuite(suite, pending)))
  }
  if (options.json !== undefined) writeFileSync(options.json, JSON.stringify(all.map(({ trace, ...ran }) => ran)))
  finish(all.some(({ faults }) => faults.length > 0) ? 1 : 0)
}
