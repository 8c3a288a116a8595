/**
 * The ways in which clients make a broker compute with much memory outside its main thread: password hashes, jq and the compilers of schemas.
 */
import { expect } from "vitest"
import { type Cause, range } from "./Cause.js"

const wrongPasswords: Cause = async (world) => {
  const username = world.newName()
  await world.admin("PUT", `users/${username}`, { password: "the right password" })
  await world.repeat(20, 100, async (at) => {
    await expect(world.mqtt({ username, password: `wrong ${at}` })).rejects.toThrow()
    return 0
  })
  return async () => {
    await world.until(
      () => world.mqtt({ username, password: "the right password" }).then(Boolean, () => false),
      "the user logs in"
    )
    await world.admin("DELETE", `users/${username}`)
  }
}

/** The highest cost takes 64 MiB for each hash, which a small node must refuse. */
export const costlyPasswords: Cause = async (world) => {
  const raised = world.admin("PUT", "password-policy", { hashCost: 16 })
  await (world.limitBytes < 512 * 2 ** 20 ? expect(raised).rejects.toThrow(/400.*needs a memory budget/) : raised)
  const logIn = await wrongPasswords(world)
  return async () => {
    await logIn()
    await world.admin("PUT", "password-policy", {})
  }
}

/** jq takes about fifty times the size of such a payload. The largest ones may fail, and the rule must still handle later ones. */
export const largeJqInputs: Cause = async (world) => {
  const topic = world.newName()
  const actions = [{ to: "mqtt", topic: `${topic}counts`, payload: "${count}", qos: 1 }]
  await world.admin("PUT", `rules/${topic}`, { sql: `SELECT first(jq('length', payload)) AS count FROM "${topic}"`, actions })
  const [client, counts] = [await world.mqtt(), new Set<number>()]
  await client.on("message", (_, count) => counts.add(Number(count))).subscribeAsync(`${topic}counts`, { qos: 1 })
  const publish = (count: number) => client.publishAsync(topic, JSON.stringify(range(count).map(() => ({ x: 1 }))), { qos: 1 })
  for (const count of [10_000, 100_000, 120_000, 100_000]) await publish(count)
  return async () => {
    await publish(1)
    await world.until(() => counts.has(10_000) && counts.has(1), "the rule has handled the smaller payloads")
    await world.admin("DELETE", `rules/${topic}`)
  }
}

/** Each version has nearly the largest size of a schema, and is compared with the one before it. */
export const largeSchemas: Cause = async (world) => {
  const subject = world.newName()
  const fieldsOf = (count: number) => range(count).map((at) => ({ name: `f${at}`, type: "int", default: 0 }))
  const schemaOf = (count: number) => JSON.stringify({ type: "record", name: "Wide", fields: fieldsOf(count) })
  await world.repeat(1, 10, async (at) => {
    await world.admin("POST", `schemas/${subject}/versions`, { type: "AVRO", schema: schemaOf(5500 + at) })
    return 0
  })
  return async () => {
    for (const query of ["", "?permanent=true"]) await world.admin("DELETE", `schemas/${subject}${query}`)
  }
}
