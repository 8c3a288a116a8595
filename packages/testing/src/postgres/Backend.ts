/**
 * The one backend of a PGlite instance, which answers messages synchronously in a simulated process.
 *
 * PGlite reads `Date.now` and `node:crypto`, so its clock and its randomness are those of that process. The process is dead after the start,
 * so that the timers of the backend never fire. A timeout would end the only backend, and PGlite would then loop forever.
 */
import hostProcess from "node:process"
import type { PGliteClass } from "../Application.js"
import type { VirtualProcess } from "../world/VirtualProcess.js"
import type { VirtualWorld } from "../world/VirtualWorld.js"
import { decode, encode, type Message, message, text, valuesOf } from "./messages.js"

/** The members of PGlite that are used here. */
interface Instance {
  execProtocolRawStream(bytes: Uint8Array, options: { syncToFs: false; onRawData(bytes: Uint8Array): void }): Promise<void>
  exec(sql: string): Promise<unknown>
  dumpDataDir(compression: "none"): Promise<Blob>
  close(): Promise<void>
}

/** `initdb` takes seconds, so it runs once, and each run starts from a copy of its files. */
const emptyDatabases = new WeakMap<PGliteClass, Blob>()

const create = (pglite: PGliteClass, options: object) => pglite.create(options as never) as Promise<Instance>

/** Each start copies all files and clears the shared memory, so both are kept small. */
const initDbStartParams = ["--wal-segsize=1", "--set=shared_buffers=4MB", "--set=min_wal_size=2MB", "--set=max_wal_size=2MB"]

const emptyDatabase = async (pglite: PGliteClass): Promise<Blob> => {
  let files = emptyDatabases.get(pglite)
  if (files === undefined) {
    const instance = await create(pglite, { initDbStartParams })
    await instance.exec("checkpoint")
    files = await instance.dumpDataDir("none")
    await instance.close()
    emptyDatabases.set(pglite, files)
  }
  return files
}

export class Backend {
  /** An instance takes 200 MB. It is closed when the next one starts, in case a module of the application still refers to its run. */
  private static latest: Backend | undefined

  private constructor(
    private readonly world: VirtualWorld,
    private readonly process: VirtualProcess,
    private instance: Instance | undefined
  ) {}

  /** Called by the driver. No simulated time passes. */
  static async start(world: VirtualWorld, pglite: PGliteClass, options: object): Promise<Backend> {
    const process = world.process("pglite")
    const inProcess = <A>(work: () => Promise<A>) =>
      new Promise<A>((resolve) =>
        process.post(() => {
          const outcome = world.outside(work)
          const done = () => world.root.post(() => resolve(outcome))
          outcome.then(done, done)
        })
      )
    // PGlite sets the exit code of the real process when a program inside it ends.
    const { exitCode } = hostProcess
    try {
      const loadDataDir = await inProcess(async () => {
        await Backend.latest?.close()
        return emptyDatabase(pglite)
      })
      // The timers and the random numbers of the run must not depend on what came before it.
      process.kill()
      process.revive()
      const instance = await inProcess(() => create(pglite, { ...options, loadDataDir }))
      if (typeof instance.execProtocolRawStream !== "function") throw new TypeError("this version of PGlite is too old")
      process.kill()
      Backend.latest = new Backend(world, process, instance)
      return Backend.latest
    } finally {
      hostProcess.exitCode = exitCode
    }
  }

  exchange(messages: ReadonlyArray<Message>): ReadonlyArray<Message> {
    const { instance, process, world } = this
    if (instance === undefined) throw new Error("the database of a run is closed when the next run starts")
    const chunks: Array<Buffer> = []
    const onRawData = (bytes: Uint8Array) => void chunks.push(Buffer.from(bytes))
    // A condition is evaluated after the task of another process.
    const { current } = world
    world.current = process
    // The method returns a promise only because it can also write the files to a disk.
    instance.execProtocolRawStream(encode(messages), { syncToFs: false, onRawData }).catch((error) => world.fail(error))
    world.current = current
    return decode(Buffer.concat(chunks)).messages
  }

  private async close(): Promise<void> {
    const { instance } = this
    this.instance = undefined
    await instance?.close()
  }

  query(sql: string): ReadonlyArray<Message> {
    return this.exchange([message("Q", text(sql))])
  }

  rows(sql: string): ReadonlyArray<ReadonlyArray<string | null>> {
    return this.query(sql).flatMap(({ body, type }) => (type === "D" ? [valuesOf(body)] : []))
  }
}
