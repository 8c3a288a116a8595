import type pg from "pg"
import { expect, it } from "vitest"
import { preparePositions, targetIdOf } from "../src/connectors/postgres/PostgresPositions.js"

it("the id of a target depends on `options`, but not on the login or other parameters", () => {
  const idOf = (rest: string) => targetIdOf({ type: "postgres", url: `postgres://${rest}`, table: "t" })
  expect(idOf("v:q@h/db?sslmode=require")).toBe(idOf("u:p@h/db"))
  expect(idOf("u@h/db?sslmode=require&options=-c%20search_path%3Da")).toBe(idOf("u@h/db?options=-c%20search_path=a"))
  const queries = ["", "?options=-c%20search_path%3Da", "?options=-c%20search_path%3Db"]
  expect(new Set(queries.map((query) => idOf(`u@h/db${query}`))).size).toBe(3)
})

it("a failure to create the table of positions is ignored only if another session has created it", async () => {
  const prepare = (isCreatedByOther: boolean) => {
    let exists = false
    const query = async (text: string) => {
      if (!text.startsWith("CREATE")) return { rows: [{ positions: "s.effectmq_positions" }], rowCount: exists ? 0 : 1 }
      exists = isCreatedByOther
      throw new Error("not created")
    }
    return preparePositions({ query } as unknown as pg.Client, "t")
  }
  expect(await prepare(true)).toBe("s.effectmq_positions")
  await expect(prepare(false)).rejects.toThrow("not created")
})
