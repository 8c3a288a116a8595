/**
 * A group's activation on another node, as its primary sees it. There is one link in an epoch: once that has ended, the group needs a new epoch.
 */
import { ShardServer, type ShardServerOptions } from "@effectmq/journal/remote/ShardServer"
import type { NodeLinkAcceptor } from "@effectmq/network/nodes/NodeTransport"
import type { ShardEngineService } from "@effectmq/storage/ShardEngine"
import * as Effect from "effect/Effect"
import { ProgressDeadline } from "./ProgressDeadline.js"
import { WriteGate } from "../engines/WriteGate.js"

/** An owner that stores nothing for this long while it leaves is given up. */
const stallMsMax = 5_000

export interface LeaveHost {
  readonly closingWrites: { count: number }
  /** How long a group may take to store its state as it closes. */
  readonly stopTimeoutMs: number
}

export class RemoteActivation {
  readonly gate = new WriteGate()
  isOver = false
  /** Since when no owner is connected, nor being called. */
  abandonedAtMs: number | undefined
  private server: ShardServer | undefined

  constructor(
    private readonly options: Omit<ShardServerOptions, "engines">,
    private readonly connect: (acceptor: NodeLinkAcceptor) => Promise<unknown>,
    private readonly host: LeaveHost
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
    return Effect.andThen(Effect.sync(begin), Effect.never).pipe(Effect.ensuring(this.leave))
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

  private readonly leave = Effect.gen({ self: this }, function* () {
    const link = this.server?.link
    let storedCount = 0
    this.gate.onStored = () => {
      storedCount++
      this.host.closingWrites.count++
    }
    const deadline = new ProgressDeadline(() => storedCount, { stallMsMax, totalMsMax: this.host.stopTimeoutMs })
    link?.send({ is: "leave" })
    while (link?.isClosed === false && !deadline.hasPassed()) yield* Effect.sleep(2)
    this.end()
  })
}
