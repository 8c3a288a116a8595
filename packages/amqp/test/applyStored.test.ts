import * as Effect from "effect/Effect"
import { expect, it } from "vitest"
import type { Definition } from "../src/topology/Definition.js"
import { applyStored } from "../src/hosts/applyStored.js"

it("begins each definition only when the one before it is applied, be that at once or later", async () => {
  const definitions = Array.from(
    { length: 100 },
    (_, at): Definition => ({ kind: "queue", queue: { name: `q-${at}`, durable: true, autoDelete: false, arguments: new Map() } })
  )
  const ways = [(task: () => void) => task(), queueMicrotask, setImmediate]
  const seen: Array<string> = []
  const host = {
    applyStored: (definition: Definition, done: () => void) => {
      const at = definitions.indexOf(definition)
      seen.push(`begin ${at}`)
      const later: ((task: () => void) => unknown) | undefined = ways[at % ways.length]
      later?.(() => {
        seen.push(`end ${at}`)
        done()
      })
    }
  }
  await Effect.runPromise(applyStored(host, definitions))
  expect(seen).toEqual(definitions.flatMap((_, at) => [`begin ${at}`, `end ${at}`]))
})
