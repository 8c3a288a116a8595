/**
 * A `Table`. Each call is a round trip on the timers of the calling process, so a kill can fall before the write or before its answer.
 */
import { inspect } from "node:util"
import type { Table } from "../Application.js"
import type { SeededRandom } from "../world/SeededRandom.js"
import type { VirtualWorld } from "../world/VirtualWorld.js"
import { shortened } from "../sockets/Described.js"

export interface TableSurroundings {
  readonly world: VirtualWorld
  readonly random: SeededRandom
  /** Called in the process that writes. */
  onWrite(moment: "writing" | "written"): void
}

/** Long enough for a fault at the moment `writing` to come first. */
const commitMs = 0.1

export class SimulatedTable<A> implements Table<A> {
  readonly rows = new Map<string, A>()

  constructor(
    private readonly name: string,
    private readonly around: TableSurroundings
  ) {}

  async get(key: string): Promise<A | undefined> {
    await this.travel()
    const value = structuredClone(this.rows.get(key))
    await this.travel()
    return value
  }

  async set(key: string, value: A): Promise<void> {
    const copy = structuredClone(value)
    await this.write("set", key, () => this.rows.set(key, copy))
  }

  async delete(key: string): Promise<void> {
    await this.write("delete", key, () => this.rows.delete(key))
  }

  update(key: string, change: (value: A | undefined) => A): Promise<A> {
    return this.write("update", key, () => {
      const value = change(structuredClone(this.rows.get(key)))
      this.rows.set(key, structuredClone(value))
      return value
    })
  }

  private async write<Result>(verb: string, key: string, apply: () => Result): Promise<Result> {
    const { onWrite, world } = this.around
    await this.travel()
    onWrite("writing")
    await world.current.sleep(commitMs)
    const result = apply()
    const value = this.rows.has(key)
      ? ` = ${shortened(inspect(this.rows.get(key), { breakLength: Infinity, compact: true, depth: 4 }))}`
      : ""
    world.note(`${world.current.name} db ${this.name}.${verb}(${JSON.stringify(key)})${value}`)
    onWrite("written")
    await this.travel()
    return result
  }

  private travel(): Promise<void> {
    const { random, world } = this.around
    return world.current.sleep(1 + random.next() * (random.chance(0.05) ? 50 : 4))
  }
}
