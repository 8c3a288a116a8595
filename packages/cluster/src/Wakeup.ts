/**
 * Lets a loop sleep until something has happened. What happens while it is awake ends its next sleep at once.
 */
import { awaitCallback } from "@effectmq/runtime/scheduler/awaitCallback"
import type { Image } from "@effectmq/metadata/core/image/Image"
import type { MetadataService } from "@effectmq/metadata/Metadata"
import * as Effect from "effect/Effect"

export class Wakeup {
  private isWoken = false
  private resume: (() => void) | undefined

  readonly wake = (): void => {
    this.isWoken = true
    this.resume?.()
  }

  sleep(msMax: number): Effect.Effect<void> {
    return awaitCallback<void>((resume) => {
      const timer = setTimeout(this.wake, msMax)
      this.resume = () => {
        clearTimeout(timer)
        this.resume = undefined
        this.isWoken = false
        resume(Effect.void)
      }
      if (this.isWoken) this.resume()
      return Effect.sync(() => clearTimeout(timer))
    })
  }
}

/** Until the scope closes. */
export const onPlacementChange = (metadata: MetadataService, listener: (image: Image) => void) =>
  Effect.acquireRelease(
    Effect.sync(() =>
      metadata.onChange(({ after, before }) => {
        if ((["groupsById", "nodesById", "locationsByNode"] as const).some((table) => after[table] !== before[table]))
          listener(after)
      })
    ),
    (stop) => Effect.sync(stop)
  )
