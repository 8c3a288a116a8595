/**
 * Validates a definitions file. Its lists may have a hundred thousand items, so they are read in slices, with other work between them.
 */
import { badRequest, decoded } from "@effectmq/admin/http/AdminRequest"
import { RabbitDefinitions } from "@effectmq/schemas/admin/RabbitDefinitions"
import { nextTurnOf } from "@effectmq/runtime/scheduler/turns"
import * as Effect from "effect/Effect"
import { isObject } from "effect/Predicate"
import { unreadKeys } from "./unreadKeys.js"

const sliceLength = 250

/** `unread`: see `unreadKeys`. */
export const readDefinitions = (file: unknown) =>
  Effect.gen(function* () {
    const longLists = Object.entries(isObject(file) ? file : {}).filter(
      (entry): entry is [string, Array<unknown>] =>
        Object.hasOwn(RabbitDefinitions.fields, entry[0]) && Array.isArray(entry[1]) && entry[1].length > sliceLength
    )
    const rest = isObject(file) ? { ...file, ...Object.fromEntries(longLists.map(([key]) => [key, []])) } : file
    const definitions = yield* decoded(RabbitDefinitions, rest, true)
    const unread = new Set(unreadKeys(rest, definitions))
    for (const [key, given] of longLists) {
      const items: Array<unknown> = []
      for (let start = 0; start < given.length; start += sliceLength) {
        const slice = { [key]: given.slice(start, start + sliceLength) }
        const read = yield* Effect.mapError(decoded(RabbitDefinitions, slice, true), ({ message }) =>
          badRequest(message.replace(new RegExp(`(?<=\\b${key}\\.)\\d+`, "g"), (index) => String(start + Number(index))))
        )
        items.push(...(read[key as keyof RabbitDefinitions] as ReadonlyArray<unknown>))
        for (const path of unreadKeys(slice, read)) unread.add(path)
        yield* nextTurnOf("amqp.read-definitions")
      }
      Object.assign(definitions, { [key]: items })
    }
    return { definitions, unread }
  })
