/**
 * A group's activation on another node, as its primary sees it. There is one link in an epoch: once that has ended, the group needs a new epoch.
 */
import { ShardServer, type ShardServerOptions } from "@effectmq/journal/ShardServer"
import type { NodeLinkAcceptor } from "@effectmq/network/NodeTransport"
import type { ShardEngineService } from "@effectmq/storage/ShardEngine"
import * as Effect from "effect/Effect"
import { WriteGate } from "./WriteGate.js"

/** How long the owner has to store what its controllers know. */
const leaveMsMax = 5_000

export class RemoteActivation {
  readonly gate = new WriteGate()
  isOver = false
  /** Since when no owner is connected, nor being called. */
  abandonedAtMs: number | undefined
  private server: ShardServer | undefined

  constructor(
    private readonly options: Omit<ShardServerOptions, "engines">,
    private readonly connect: (acceptor: NodeLinkAcceptor) => Promise<unknown>
  ) {}

  get isServing(): boolean {
    return this.server?.isServing === true && this.abandonedAtMs === undefined
  }

  /** Lends the engines until it is interrupted. */
  run(local: ReadonlyArray<ShardEngineService>): Effect.Effect<never> {
    const engines = local.map((engine) => this.gate.guard(engine))
    const changed = () => (this.server?.link.isClosed === true ? this.abandon() : this.options.changed())
    const begin = () =>
      this.connect((link) => (this.server = new ShardServer(link, { ...this.options, engines, changed })).link)
        .then(() => (this.isOver ? this.abandon() : this.server?.offer()))
        .catch(() => this.abandon())
    return Effect.zipRight(Effect.sync(begin), Effect.never).pipe(Effect.ensuring(this.leave))
  }

  end(): void {
    this.isOver = true
    this.gate.close()
    this.server?.link.close("the epoch is over")
  }

  private abandon(): void {
    this.abandonedAtMs ??= performance.now()
    this.gate.close()
    this.server?.link.close("the owner cannot be served")
    this.options.changed()
  }

  private readonly leave = Effect.gen(this, function* () {
    const link = this.server?.link
    link?.send({ is: "leave" })
    for (const untilMs = performance.now() + leaveMsMax; link?.isClosed === false && performance.now() < untilMs; )
      yield* Effect.sleep(2)
    this.end()
  })
}
