/** A connection that sends without end leaves the others their turn. */
import { describe, expect, it } from "vitest"
import { ReadTurns } from "../src/pacing/ReadTurns.js"

const world = () => {
  const tasks: Array<() => void> = []
  const turns = new ReadTurns((run) => void tasks.push(run))
  const connection = (paused: Array<string>, name: string) => ({
    pause: () => void paused.push(name),
    resume: () => void paused.splice(paused.indexOf(name), 1)
  })
  return {
    turns,
    connection,
    next: () => {
      for (const run of tasks.splice(0)) run()
    }
  }
}

describe("ReadTurns", () => {
  it("pauses who has had its time in this turn, and nobody else", () => {
    const { turns, connection, next } = world()
    const paused: Array<string> = []
    const [busy, quiet] = [connection(paused, "busy"), connection(paused, "quiet")]
    for (let chunk = 0; chunk < 3; chunk++) turns.handled(busy, 0.2)
    turns.handled(quiet, 0.4)
    expect(paused).toEqual(["busy"])
    next()
    expect(paused).toEqual([])
    turns.handled(busy, 0.4)
    turns.handled(quiet, 0.4)
    turns.handled(busy, 0.4)
    expect(paused).toEqual([])
  })
})
