/**
 * The real deciders without Raft: one image that every node sees late, and commands that may be applied after they have timed out.
 */
import type { ControllerService } from "@effectmq/metadata/Controller"
import { type Delta, deltaOf } from "@effectmq/metadata/core/image/Delta"
import { decideOffers } from "@effectmq/metadata/core/deciders/decideOffers"
import { emptyImage, type Image } from "@effectmq/metadata/core/image/Image"
import type { MetadataService } from "@effectmq/metadata/Metadata"
import { MetadataUnavailable } from "@effectmq/schemas/metadata/MetadataError"
import type { MetadataCommand } from "@effectmq/schemas/metadata/MetadataCommand"
import type { SeededRandom } from "@effectmq/testing/world/SeededRandom"
import type { VirtualProcess } from "@effectmq/testing/world/VirtualProcess"
import type { VirtualWorld } from "@effectmq/testing/world/VirtualWorld"
import * as Effect from "effect/Effect"
import * as Stream from "effect/Stream"

type Unstamped<C> = C extends unknown ? Omit<C, "commandId" | "atMs"> : never

export class LaggingMetadata {
  image = emptyImage
  isRough = false
  /** They hear nothing of the metadata, and get no answers. */
  readonly cutOff = new Set<VirtualProcess>()
  /** What a process finds at its next start, as a node does that has not caught up with the log yet. */
  readonly imageAtStart = new Map<VirtualProcess, Image>()
  private commands = 0
  private readonly views = new Map<VirtualProcess, (image: Image) => void>()

  constructor(
    private readonly world: VirtualWorld,
    private readonly random: SeededRandom
  ) {}

  decide(wish: Unstamped<MetadataCommand>) {
    const command = { ...wish, commandId: String(++this.commands), atMs: Math.floor(this.world.nowMs) } as MetadataCommand
    const { after, events, exits } = decideOffers(this.image, [{ command, basisVersion: this.image.version }])
    this.image = after
    for (const event of events) if (event._tag === "GroupPut") this.world.note(JSON.stringify(event))
    for (const [process, show] of this.views) process.post(() => this.cutOff.has(process) || show(after), this.lagMs())
    return exits[0] as (typeof exits)[number]
  }

  /** For one start of a process. Every node believes that it leads. */
  servicesOf(process: VirtualProcess): { readonly metadata: MetadataService; readonly controller: ControllerService } {
    let shown = this.imageAtStart.get(process) ?? this.image
    this.imageAtStart.delete(process)
    const unanswered = new MetadataUnavailable({ reason: "unknown", message: "no answer" })
    const listeners = new Set<(delta: Delta) => void>()
    const show = (image: Image) => {
      if (image.version <= shown.version) return
      const delta = deltaOf(shown, image)
      shown = image
      for (const listener of [...listeners]) listener(delta)
    }
    this.views.set(process, show)
    const sync = Effect.suspend((): Effect.Effect<Image, MetadataUnavailable> => {
      const { image } = this
      if (this.cutOff.has(process)) return Effect.delay(unanswered, 100)
      return Effect.map(Effect.sleep(2), () => {
        show(image)
        return shown
      })
    })
    const submit = (command: MetadataCommand) =>
      Effect.gen({ self: this }, function* () {
        if (this.cutOff.has(process)) return yield* Effect.delay(unanswered, 100)
        if (this.isRough && this.random.chance(0.1)) {
          this.world.root.post(() => void this.decide(command), this.random.pick([0, 50, 500]))
          return yield* unanswered
        }
        const exit = this.decide(command)
        return yield* Effect.andThen(sync, exit)
      }).pipe(Effect.delay(1))
    const onChange = (listener: (delta: Delta) => void) => {
      listeners.add(listener)
      return () => void listeners.delete(listener)
    }
    return {
      metadata: {
        image: () => shown,
        sync,
        isStale: () => false,
        staleMs: () => 0,
        mayBeFenced: () => false,
        isRemoved: () => false,
        fault: () => undefined,
        changes: Stream.never,
        onChange
      },
      controller: { submit: submit as ControllerService["submit"], leadership: () => ({ term: 1, memberIds: [], submit }) }
    }
  }

  private lagMs(): number {
    return this.isRough ? this.random.pick([1, 1, 20, 300, 1000]) : 1
  }
}
