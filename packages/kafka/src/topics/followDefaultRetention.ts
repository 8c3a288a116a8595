/**
 * Gives a changed default retention to the topics that have none of their own. Nodes may disagree about the default while their files are
 * being changed, so only the node that runs the cluster's single jobs does this.
 */
import { Wakeup } from "@effectmq/cluster/Wakeup"
import { Controller, stamp } from "@effectmq/metadata/Controller"
import { isFinalized } from "@effectmq/metadata/core/cluster/compatibility"
import { expectationOf } from "@effectmq/metadata/core/deciders/expectationOf"
import { retentionChanges } from "@effectmq/metadata/core/image/retentionChanges"
import { identityOf } from "@effectmq/metadata/core/image/Image"
import { hasSingleJobs } from "@effectmq/metadata/core/placement/Placement"
import { Metadata } from "@effectmq/metadata/Metadata"
import type { Live } from "@effectmq/schemas/config/Live"
import * as Effect from "effect/Effect"
import type { KafkaOptions } from "../options/KafkaOptions.js"

const changesAtOnce = 16
const retryMs = 1000
const idleMs = 3_600_000

export const followDefaultRetention = (options: Live<KafkaOptions>) =>
  Effect.gen(function* () {
    const [metadata, controller] = [yield* Metadata, yield* Controller]
    let known: { readonly key: string; readonly changesIn: ReturnType<typeof retentionChanges> } | undefined
    const pending = () => {
      const image = metadata.image()
      const { nodeId, retentionMs } = options.current
      if (!hasSingleJobs(image, nodeId)) return []
      const key = `${retentionMs} ${isFinalized(image)}`
      if (known?.key !== key) known = { key, changesIn: retentionChanges(retentionMs, isFinalized(image)) }
      return known.changesIn(image)
    }
    const applyPending = Effect.gen(function* () {
      if (pending().length === 0) return
      // A node that was away may have an outdated default.
      yield* metadata.sync
      const defaultMs = options.current.retentionMs
      yield* Effect.forEach(
        pending(),
        ({ retentionMs = null, settings, topic }) =>
          Effect.gen(function* () {
            if (options.current.retentionMs !== defaultMs) return
            const change = { ...identityOf(topic), retentionMs, settings, expected: expectationOf(topic) }
            // One refused topic must not hold up the others.
            yield* Effect.ignore(controller.submit({ _tag: "ConfigureTopic", ...(yield* stamp), ...change }))
          }),
        { concurrency: changesAtOnce, discard: true }
      )
    })
    const wakeup = new Wakeup()
    const stops = [metadata.onChange(wakeup.wake), options.onChange(wakeup.wake)]
    yield* Effect.addFinalizer(() => Effect.sync(() => stops.map((stop) => stop())))
    yield* Effect.ignore(applyPending).pipe(
      Effect.flatMap(() => wakeup.sleep(pending().length > 0 ? retryMs : idleMs)),
      Effect.forever,
      Effect.interruptible,
      Effect.forkScoped({ startImmediately: true })
    )
  })
