import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Layer from "effect/Layer"
import * as Logger from "effect/Logger"
import { expect, it } from "vitest"
import type { Lease } from "../src/core/Lease.js"
import { RequestFailed } from "../src/clients/Http.js"
import { Kubernetes, type KubernetesService } from "../src/clients/Kubernetes.js"
import { untilNamespaceDeleted } from "../src/releaseFinalizers.js"
import { whileLeading } from "../src/whileLeading.js"

it.each([0, 1])(
  "a stopped operator ends its work, releases its lease and then closes its client: %i conflicts",
  async (conflicts) => {
    const events: Array<string> = []
    const note = (event: string) => Effect.sync(() => void events.push(event))
    let lease: Lease | undefined
    const save = (saved: Lease) =>
      Effect.suspend(() => {
        const isRelease = saved.spec.holderIdentity === ""
        if (isRelease && conflicts-- > 0) return Effect.fail(new RequestFailed({ status: 409, message: "conflict" }))
        lease = saved
        return isRelease ? note("released") : Effect.void
      })
    const service = { isNamespaceDeleted: Effect.succeed(false), get: () => Effect.sync(() => lease), save }
    const client = Effect.acquireRelease(Effect.succeed(service as unknown as KubernetesService), () => note("closed"))
    await Effect.gen(function* () {
      const isWorking = yield* Deferred.make<void>()
      const work = Deferred.succeed(isWorking, undefined).pipe(Effect.andThen(Effect.never), Effect.ensuring(note("stopped")))
      const operator = Effect.provide(untilNamespaceDeleted(whileLeading("one", work)), Layer.effect(Kubernetes, client))
      const fiber = yield* Effect.forkChild(operator)
      yield* Deferred.await(isWorking)
      yield* Fiber.interrupt(fiber)
    }).pipe(Effect.provide(Logger.layer([])), Effect.runPromise)
    expect(events).toEqual(["stopped", "released", "closed"])
  }
)
