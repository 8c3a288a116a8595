/**
 * A PostgreSQL server on the simulated network, which survives every fault. Its sessions take turns on the one backend of PGlite.
 *
 * Invariants
 * - A session has the backend from its first statement until its transaction ends. The batches of the other sessions wait in order.
 * - A session that ends rolls its transaction back.
 * - A condition sees only committed data.
 */
import type { PGliteClass, Postgres } from "../Application.js"
import type { VirtualProcess } from "../world/VirtualProcess.js"
import type { VirtualWorld } from "../world/VirtualWorld.js"
import type { Destination, SocketOwner } from "../sockets/SimulatedSocket.js"
import { Backend } from "./Backend.js"
import { errorOf, type Message, message, text, textAt, valuesOf } from "./messages.js"
import { type Batch, Session } from "./Session.js"
import { applySettings, readSettings } from "./Settings.js"
import { blocks, createsRoutine, dottedNamesOf, mayConfigure, mayWrite, type Statement, statementOf } from "./Statement.js"

export interface PostgresSurroundings {
  readonly world: VirtualWorld
  violation(text: string): void
  onWrite(moment: "writing" | "written", writer: SocketOwner): void
  /** Called between two transactions, when conditions can query. */
  onIdle(): void
}

interface Transaction {
  readonly session: Session
  readonly sinceMs: number
  /** Set once a statement may have changed a setting: the custom settings that the statements may have named. */
  customNames: Set<string> | undefined
}

/** Long enough for a fault at the moment `writing` to come first. */
const batchMs = 0.1
/** A result can depend on `now()`. */
const resultMsMax = 100
const resultsMax = 10_000
/** A table, a column, a function or a type does not exist. A migration may still create it. */
const undefinedObjectCodes = ["42P01", "42703", "42883", "42704"]
const reportedParameters = [
  "server_version",
  "client_encoding",
  "DateStyle",
  "TimeZone",
  "standard_conforming_strings",
  "integer_datetimes"
]

const ofType = (messages: ReadonlyArray<Message>, wanted: string) => messages.filter(({ type }) => type === wanted)

export class SimulatedPostgres implements Postgres, Destination {
  readonly name = "postgres"
  readonly host = "postgres"
  readonly port = 5432
  readonly protocol = "postgres"
  readonly url = "postgres://postgres@localhost:5432/postgres"
  readonly process: VirtualProcess
  /** How many queries of conditions have failed because a transaction was open or the schema was not complete yet. */
  unansweredQueries = 0
  private backend: Backend | undefined
  private serverParameters: Readonly<Record<string, string>> = {}
  private readonly sessions = new Set<Session>()
  private sessionCount = 0
  private waiting: Array<{ readonly session: Session; readonly batch: Batch | undefined }> = []
  private isRunning = false
  private transaction: Transaction | undefined
  /** The id after that of the latest transaction that wrote. */
  private nextTransactionId: string | null = null
  /** The session whose settings the backend has. */
  private configuredFor: Session | undefined
  /** Set once a stored function or procedure may change a setting: the custom settings that the bodies may have named. */
  private routineNames: Set<string> | undefined
  /** The committed results of the conditions' queries. They answer while a transaction is open. */
  private readonly resultsBySql = new Map<string, ReadonlyArray<unknown>>()
  private resultsSinceMs = 0

  constructor(
    private readonly around: PostgresSurroundings,
    private readonly pglite: PGliteClass,
    private readonly options: object
  ) {
    this.process = around.world.process(this.name)
  }

  async start(): Promise<void> {
    const { world } = this.around
    this.backend = await Backend.start(world, this.pglite, this.options)
    this.hasTransactionWritten()
    const settings = reportedParameters.map((name) => `current_setting('${name}') as "${name}"`)
    this.serverParameters = this.query<Record<string, string>>(`select ${settings}`)[0]
    // The test may query the database after the run.
    world.finalizers.push(() => this.transaction && this.rollBack())
  }

  /** For the message of a failure. */
  get blockage(): string | undefined {
    const { transaction, waiting } = this
    const openMs = this.around.world.nowMs - (transaction?.sinceMs ?? 0)
    if (transaction === undefined || waiting.length === 0 || openMs < 1000) return undefined
    const blocked = `${waiting[0].session.client.name} waits for a transaction of ${transaction.session.client.name}`
    return `${blocked} that has been open for ${Math.round(openMs / 1000)} seconds. The simulated PostgreSQL runs one transaction at a time`
  }

  readonly query = <Row>(sql: string): Array<Row> => {
    const { backend, resultsBySql, transaction } = this
    const { nowMs } = this.around.world
    if (backend === undefined) throw new Error("the database has not started yet. Query it in a condition")
    if (transaction === undefined && (nowMs - this.resultsSinceMs >= resultMsMax || resultsBySql.size >= resultsMax)) {
      resultsBySql.clear()
      this.resultsSinceMs = nowMs
    }
    const known = resultsBySql.get(sql)
    if (known !== undefined) return [...known] as Array<Row>
    if (transaction !== undefined) {
      this.unansweredQueries++
      throw new Error(`a transaction of ${transaction.session.client.name} is open`)
    }
    if (blocks(statementOf(sql))) throw new Error("a condition must not sleep")
    this.configureFor(undefined)
    const answer = backend.query(`select coalesce(json_agg(result.*), '[]') from (${sql.replace(/;\s*$/, "")}\n) as result`)
    const [error] = ofType(answer, "E").map(errorOf)
    if (undefinedObjectCodes.includes(error?.code)) this.unansweredQueries++
    if (error !== undefined) throw new Error(error.text)
    // Invariants ask after every task, so the rows are parsed once, shared and frozen.
    const rows: Array<Row> = JSON.parse(valuesOf(ofType(answer, "D")[0].body)[0] as string, (_, value) => Object.freeze(value))
    resultsBySql.set(sql, rows)
    return [...rows]
  }

  readonly accept: Destination["accept"] = (client, toClient) => {
    const submit = (batch: Batch | undefined) => {
      this.waiting.push({ session, batch })
      this.runNext()
    }
    const session: Session = new Session(++this.sessionCount, client, toClient, submit, this.serverParameters)
    this.sessions.add(session)
    return (segment) => ("end" in segment ? session.end() : session.receive(segment.frame))
  }

  private runNext(): void {
    const at = this.waiting.findIndex(({ session }) => session === (this.transaction?.session ?? session))
    if (this.isRunning || at < 0) return
    const [{ batch, session }] = this.waiting.splice(at, 1)
    const isWrite = session.isClientAlive && batch?.statements.some(mayWrite) === true
    if (isWrite) this.around.onWrite("writing", session.client)
    this.isRunning = true
    this.process.post(() => {
      // A kill at the moment `writing` stands for a kill just before the statement was sent.
      if (batch === undefined || (isWrite && !session.isClientAlive)) this.close(session)
      else if (this.sessions.has(session)) this.run(session, batch)
      this.isRunning = false
      this.runNext()
    }, batchMs)
  }

  private run(session: Session, { messages, statements }: Batch): void {
    const { around } = this
    const { client } = session
    const blocking = statements.find(blocks)
    if (blocking !== undefined)
      return around.violation(`${client.name} used pg_sleep or COPY FROM STDIN, which are not simulated: ${blocking.description}`)
    this.configureFor(session)
    this.transaction ??= { session, sinceMs: around.world.nowMs, customNames: undefined }
    const { transaction } = this
    const answer = this.started.exchange(messages)
    const tags = ofType(answer, "C").map(({ body }) => textAt(body)[0])
    const errors = ofType(answer, "E").map(errorOf)
    // After an error, PGlite reports that it is ready before the client's Sync as well.
    const ready = messages.at(-1)?.type === "H" ? [] : ofType(answer, "Z").slice(-1)
    session.send([...answer.filter(({ type }) => type !== "Z" && type !== "A"), ...ready])
    if (statements.length > 0) {
      const results = [...tags, ...errors.map((error) => `ERROR ${error.code} ${error.text}`)]
      around.world.note(
        `${client.name} db ${statements.map(({ description }) => description).join("; ")} => ${results.join("; ")}`
      )
    }
    if (errors.length === 0) for (const statement of statements) session.remember(statement)
    for (const statement of statements) this.collectSettingNames(transaction, statement)
    this.notify(ofType(answer, "A"))
    if (tags.includes("UNLISTEN")) this.listenAgain()
    if (ready[0]?.body.toString() !== "I") return
    if (transaction.customNames !== undefined) this.saveSettings(session, transaction.customNames)
    if (this.hasTransactionWritten() && errors.length === 0 && tags.at(-1) !== "ROLLBACK") around.onWrite("written", client)
    this.transaction = undefined
    this.resultsBySql.clear()
    around.onIdle()
  }

  private close(session: Session): void {
    if (!this.sessions.delete(session)) return
    this.waiting = this.waiting.filter((entry) => entry.session !== session)
    if (this.transaction !== undefined) {
      this.around.world.note(`${session.client.name} db the connection is closed => ROLLBACK`)
      this.rollBack()
      this.around.onIdle()
    }
    this.started.exchange([...session.cleanup, message("S")])
    session.disconnect()
  }

  /** A Sync would commit statements outside a transaction block. After an error, however, the backend ignores everything until a Sync. */
  private rollBack(): void {
    for (const one of [message("Q", text("rollback")), message("S"), message("Q", text("rollback"))]) this.started.exchange([one])
    this.transaction = undefined
    this.hasTransactionWritten()
  }

  /** Called after each transaction. The tag of a statement does not reveal the writes of a function or of a `WITH` clause, but they take an id. */
  private hasTransactionWritten(): boolean {
    const before = this.nextTransactionId
    this.nextTransactionId = this.started.rows("select pg_snapshot_xmax(pg_current_snapshot())")[0][0]
    return this.nextTransactionId !== before
  }

  /** Any statement may reach a stored routine, through a trigger for example, and may pass it the name of a setting. */
  private collectSettingNames(transaction: Transaction, statement: Statement): void {
    const configures = mayConfigure(statement)
    if (!configures && this.routineNames === undefined) return
    const names = dottedNamesOf(statement)
    if (configures && createsRoutine(statement)) this.routineNames = new Set([...(this.routineNames ?? []), ...names])
    transaction.customNames ??= new Set(this.routineNames)
    for (const name of names) transaction.customNames.add(name)
  }

  private saveSettings(session: Session, customNames: ReadonlySet<string>): void {
    const known = [...session.settings.keys()].filter((name) => name.includes("."))
    session.settings = readSettings(this.started, [...known, ...customNames])
    this.configuredFor = session.settings.size === 0 ? undefined : session
  }

  private configureFor(session: Session | undefined): void {
    const wanted = session?.settings.size === 0 ? undefined : session
    if (wanted === this.configuredFor || this.transaction !== undefined) return
    applySettings(this.started, wanted?.settings ?? new Map())
    this.configuredFor = wanted
  }

  /** The backend listens on the channels of all sessions. */
  private notify(notifications: ReadonlyArray<Message>): void {
    for (const session of notifications.length === 0 ? [] : this.sessions)
      session.send(notifications.filter(({ body }) => session.channels.has(textAt(body, 4)[0])))
  }

  private listenAgain(): void {
    for (const { channels } of this.sessions)
      for (const channel of channels) this.started.query(`listen "${channel.replaceAll('"', '""')}"`)
  }

  private get started(): Backend {
    return this.backend as Backend
  }
}
