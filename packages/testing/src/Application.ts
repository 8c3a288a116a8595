/**
 * Your own programs inside a cluster simulation: their processes, their durable state, and what must be true of them. See docs/tutorials/simulation.md.
 */
import type { Effect } from "effect/Effect"
import type { Scope } from "effect/Scope"

/** The entry point of a process. It runs again after every crash. */
export type Main = Effect<unknown, unknown, Scope> | (() => unknown)

/** Environment variables by name. */
export type Variables = Readonly<Record<string, string | undefined>>

/** A program as `node FILE` would run it. Each start loads all its modules anew. As a job, it has finished when it exits with the code 0. */
export interface EntryFile {
  /** A JavaScript or TypeScript file, in ESM or CommonJS. A relative path starts at the working directory. */
  readonly entry: string | URL
  /** These variables override the application's `env`. */
  readonly env?: Variables
  readonly args?: ReadonlyArray<string>
}

/** It holds by returning true, or by being an assertion that does not throw. It must not be asynchronous. */
export type Condition = () => boolean | void

/**
 * A table in a database that all processes share and that survives every fault. Each call takes a few simulated milliseconds. A write whose
 * process is killed meanwhile may or may not have taken effect. Values are copied with `structuredClone`.
 */
export interface Table<A> {
  get(key: string): Promise<A | undefined>
  set(key: string, value: A): Promise<void>
  delete(key: string): Promise<void>
  /** Reads and replaces one row atomically. Resolves with the new value. */
  update(key: string, change: (value: A | undefined) => A): Promise<A>
  /** The committed rows, for invariants and goals. */
  readonly rows: ReadonlyMap<string, A>
}

/** The class `PGlite` of the package `@electric-sql/pglite`, which you install yourself. */
export interface PGliteClass {
  create(options: never): Promise<unknown>
}

/** A PostgreSQL server that starts empty in each run and survives every fault. It runs one transaction at a time. */
export interface Postgres {
  /** `postgres://postgres@localhost:5432/postgres`. Any user, password and name of a database reach the same database. */
  readonly url: string
  /** The committed rows of a `SELECT`, for invariants and goals. Values are converted as by PostgreSQL's `to_json`. */
  query<Row = Record<string, unknown>>(sql: string): Array<Row>
}

/** What one run gives to the application. */
export interface Environment {
  /** `mqtt://localhost:1883`. In a simulation, `localhost` is a load balancer in front of the brokers. */
  readonly mqttUrl: string
  /** `amqp://localhost:5672`, for AMQP 0.9.1 and 1.0. */
  readonly amqpUrl: string
  /** `node-1:9092` and so on, for each broker. */
  readonly kafkaBrokers: Array<string>
  /** `http://localhost:8081`, the API of the schema registry. `Presets.simulated` serves it. */
  readonly registryUrl: string
  /** The table of that name, which starts empty. */
  table<A>(name: string): Table<A>
  /** Adds PostgreSQL to the run. Call it before the application returns its parts. `options` are those of PGlite, such as `extensions`. */
  postgres(pglite: PGliteClass, options?: object): Postgres
  /** False until the last fault is over. A workload that runs until then meets every fault. */
  faultsHaveEnded(): boolean
  /** Runs an `import()`, which takes real time. The simulation stands still meanwhile. */
  load<A>(module: () => Promise<A>): Promise<A>
}

export interface ApplicationParts {
  /** Runs to its end before the other processes and the faults start, for example to create topics. */
  readonly setup?: Main | EntryFile
  /** Services, by name. Each is restarted whenever it crashes, is killed or has nothing left to do. */
  readonly processes?: Readonly<Record<string, Main | EntryFile>>
  /** Jobs, by name. Each is restarted until its `Main` has returned once. The goals are checked only after all of them have returned. */
  readonly workload?: Readonly<Record<string, Main | EntryFile>>
  /**
   * The host names that your configuration uses, each with the simulated host that it stands for: `cluster`, `postgres` or the name of a
   * process. Both may have a port, as in `{ rabbitmq: "cluster", db: "postgres", "kafka:29092": "cluster:9092" }`.
   */
  readonly hosts?: Readonly<Record<string, string>>
  /** What each process finds in `process.env` at every start, in addition to the variables of the test. A function receives the name of the process. */
  readonly env?: Variables | ((process: string) => Variables)
  /**
   * The names of the processes that are meant to crash. Any other process fails the run if it crashes before a fault was injected.
   * Without this list, such a crash causes only a warning.
   */
  readonly mayCrash?: ReadonlyArray<string>
  /** By name. They must hold after every step of every process. */
  readonly invariants?: Readonly<Record<string, Condition>>
  /** By name, at least one. They must all be met after the faults have ended. */
  readonly goals: Readonly<Record<string, Condition>>
  /** The simulated time that the workload and the goals may take after the cluster has recovered. Default 60,000. */
  readonly goalTimeoutMs?: number
}

/** It is called once for each run, so variables that it declares are fresh in each run. */
export type Application = (environment: Environment) => ApplicationParts
