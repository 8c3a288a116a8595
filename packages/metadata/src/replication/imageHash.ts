/**
 * SHA-256 over the event lines of an image's snapshot, as 64 hex digits: equal for equal images. Made when asked for, in slices,
 * and kept for as long as that image is in use.
 *
 * A large image has no hash, because a node would not answer a request for its report in time. The hash chain still compares the nodes.
 */
import { nextTurnOf } from "@effectmq/runtime/scheduler/turns"
import { createHash } from "node:crypto"
import { metadataEventCodec } from "@effectmq/schemas/metadata/MetadataCodec"
import * as Effect from "effect/Effect"
import { aclsOf, type Image } from "../core/image/Image.js"
import { imageEvents } from "../core/image/imageToEvents.js"

const eventsPerSlice = 256
const hashedObjectsMax = 100_000

const objectCountOf = (image: Image): number =>
  [
    image.topicsByName,
    image.usersByName,
    image.bansByKey,
    image.amqpByKey,
    image.configsByKey,
    image.definitions,
    ...aclsOf(image).values()
  ].reduce((sum, { size }) => sum + size, 0)

const hashOf = (image: Image): Effect.Effect<string> =>
  Effect.gen(function* () {
    if (objectCountOf(image) > hashedObjectsMax) return ""
    const digest = createHash("sha256")
    let events = 0
    for (const event of imageEvents(image)) {
      digest.update(metadataEventCodec.encode(event)).update("\n")
      if (++events % eventsPerSlice === 0) yield* nextTurnOf("metadata.image-hash")
    }
    return digest.digest("hex")
  })

export const makeImageHash = (): ((image: Image) => Effect.Effect<string>) => {
  const hashesByImage = new WeakMap<Image, string>()
  return (image) =>
    Effect.suspend(() => {
      const known = hashesByImage.get(image)
      return known === undefined
        ? Effect.tap(hashOf(image), (hash) => Effect.sync(() => hashesByImage.set(image, hash)))
        : Effect.succeed(known)
    })
}
