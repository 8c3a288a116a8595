/** Where the metadata say that a queue is. */
import { formOf } from "@effectmq/schemas/metadata/Forms"
import { streamSetting } from "@effectmq/schemas/metadata/Topic"
import * as Effect from "effect/Effect"
import { expect, it } from "vitest"
import { Controller } from "../src/Controller.js"
import { decide } from "../src/core/deciders/decide.js"
import { implicitGroup } from "../src/core/placement/Groups.js"
import { Metadata } from "../src/Metadata.js"
import * as MetadataStore from "../src/MetadataStore.js"
import { command, tenant } from "./commands.js"

const queue = { kind: "queue", name: "jobs", autoDelete: false, arguments: "" } as const
const placed = (group: number) => ({ ...queue, placement: { group, id: `in ${group}` } })

it("a queue stays where it was first put, until it is deleted", () =>
  Effect.gen(function* () {
    const [metadata, controller] = [yield* Metadata, yield* Controller]
    const after = (definition: typeof queue, deleted: ReadonlyArray<string> = []) =>
      Effect.map(controller.submit(command("ChangeAmqp", { tenant, put: [definition], deleted })), () =>
        metadata.image().amqpByKey.get(`${tenant}/queue/jobs`)
      )
    expect(yield* after(placed(2))).toEqual(placed(2))
    expect(yield* after(placed(3))).toEqual(placed(2))
    expect(yield* after(queue)).toEqual(placed(2))
    const unplaced = { ...queue, id: metadata.image().version + 2 }
    expect(yield* after(queue, ["queue/jobs"])).toEqual(unplaced)
    expect(yield* after(placed(3))).toEqual(unplaced)
  }).pipe(Effect.provide(MetadataStore.layerMemory()), Effect.runPromise))

it("a deletion that a former owner of the virtual host has decided is refused", () =>
  Effect.gen(function* () {
    const [metadata, controller] = [yield* Metadata, yield* Controller]
    yield* controller.submit(command("ChangeAmqp", { tenant, put: [queue], deleted: [] }))
    const image = metadata.image()
    const moved = { ...image, groupsById: image.groupsById.set("7", { ...implicitGroup(7), epoch: 5 }) }
    const outcomeAt = (epoch: number) =>
      decide(moved, command("ChangeAmqp", { tenant, put: [], deleted: ["queue/jobs"], decidedBy: { groupId: 7, epoch } }))._tag
    expect([outcomeAt(4), outcomeAt(5)]).toEqual(["Failure", "Success"])
  }).pipe(Effect.provide(MetadataStore.layerMemory()), Effect.runPromise))

it("only a placed queue is written in a form that 0.5 does not know", () => {
  const events = [queue, placed(2)].map((definition) => ({ _tag: "AmqpPut", tenant, definition }))
  expect(events.map(formOf)).toEqual([1, 3])
})

it("a new queue gets an id, and is written in form 4", () =>
  Effect.gen(function* () {
    const [metadata, controller] = [yield* Metadata, yield* Controller]
    yield* controller.submit(command("ChangeAmqp", { tenant, put: [queue], deleted: [] }))
    const event = { _tag: "AmqpPut", tenant, definition: metadata.image().amqpByKey.get(`${tenant}/queue/jobs`) }
    expect(formOf(event)).toBe(4)
  }).pipe(Effect.provide(MetadataStore.layerMemory()), Effect.runPromise))

it("a stream is deleted together with the topic that was created for it, and with no other", () =>
  Effect.gen(function* () {
    const [metadata, controller] = [yield* Metadata, yield* Controller]
    const ofStream = Buffer.from("\0\0\0\x18\x0cx-queue-typeS\0\0\0\x06stream").toString("base64")
    const keepsTopic = (name: string, given: string, settings: ReadonlyArray<{ key: string; value: string }>) =>
      Effect.gen(function* () {
        yield* controller.submit(command("CreateTopic", { tenant, name, settings }))
        yield* controller.submit(command("ChangeAmqp", { tenant, put: [{ ...queue, name, arguments: given }], deleted: [] }))
        yield* controller.submit(command("ChangeAmqp", { tenant, put: [], deleted: [`queue/${name}`] }))
        return metadata.image().topicsByName.has(`${tenant}/${name}`)
      })
    expect(yield* keepsTopic("own", ofStream, [{ key: streamSetting, value: "own" }])).toBe(false)
    expect(yield* keepsTopic("foreign", ofStream, [])).toBe(true)
    expect(yield* keepsTopic("classic", "", [{ key: streamSetting, value: "classic" }])).toBe(true)
  }).pipe(Effect.provide(MetadataStore.layerMemory()), Effect.runPromise))
