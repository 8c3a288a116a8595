/**
 * Moves shards between the engines of a node. Whoever opens a shard in another engine than the one that has it, and says by
 * `formerEngines` where it may still lie, gets the shard as it is; what it holds is copied behind his back.
 *
 * Invariants
 * - While a copy is not whole, a marker shard lies beside it: after a crash the copying goes on, and the older engine counts.
 * - The older engine's shard is removed once the new one has all of it durably.
 */
import { inTurns } from "@effectmq/runtime/scheduler/FairQueue"
import type { EngineName } from "@effectmq/schemas/Ids"
import { LargeMap } from "@effectmq/runtime/collections/LargeMap"
import { readBatchHeader } from "@effectmq/schemas/record/RecordBatch"
import { isReservedTopic } from "@effectmq/schemas/ReservedTopics"
import { type ShardId, shardIdToString } from "@effectmq/schemas/ShardId"
import { visitInSteps } from "@effectmq/runtime/scheduler/inSteps"
import * as Effect from "effect/Effect"
import * as Schedule from "effect/Schedule"
import { isMarker, markerOf } from "../shards/MoveMarker.js"
import { compacts, type Shard, type ShardOptions } from "../Shard.js"
import type { ShardEngineService } from "../ShardEngine.js"
import { shardListing } from "../shards/ShardListing.js"
import type { OffsetOutOfRange, StorageError } from "../StorageError.js"
import { definiteError } from "../WriteOutcome.js"
import { copyCommitted } from "./copyShard.js"
import { MovableShard } from "./MovableShard.js"
import { NamedTurns } from "./NamedTurns.js"
import { StoredPartitions } from "./StoredPartitions.js"
import { wrapEngine } from "../wrapEngine.js"

/** Once a round copies no more than this, appends are held back for the last one. */
const lastRoundBytes = 4 * 1024 * 1024
/** Rounds after which they are held back anyway: who appends faster than can be copied is slowed down. */
const roundsMax = 50
const retryAfterMs = 1000

/** What the broker keeps for itself stays in the engine that it was made in. */
const isOwn = ({ topic }: ShardId): boolean => isReservedTopic(topic)

const markerOptions: ShardOptions = { durability: "fsync", cleanup: "delete" }

class Place {
  isRemoved = false
  isMoving = false

  constructor(
    public shard: MovableShard,
    /** The engine that has the shard. */
    public home: ShardEngineService,
    /** The engine that it is wanted in. */
    public goal: ShardEngineService,
    public options: ShardOptions
  ) {}
}

export class ShardMoves {
  private readonly engineByName: ReadonlyMap<EngineName, ShardEngineService>
  /** By engine and name of the shard; one that moves stands under both engines. */
  private readonly placeByKey = new LargeMap<string, Place>()
  private readonly openings = new NamedTurns()
  /** The shards that an engine had when it was first asked, and has got since. A shard is added before it is created. */
  private readonly storedByEngine = new Map<ShardEngineService, { readonly shards: StoredPartitions; isWhole: boolean }>()
  private readonly listing = inTurns(1)

  constructor(
    engines: ReadonlyArray<ShardEngineService>,
    /** Runs what goes on in the background. */
    private readonly run: (effect: Effect.Effect<void>) => void
  ) {
    this.engineByName = new Map(engines.map((engine) => [engine.name, engine]))
  }

  /** The engine, with shards that can be moved. */
  movable(engine: ShardEngineService): ShardEngineService {
    return wrapEngine(engine, {
      open: (id, options) => (isOwn(id) ? engine.open(id, options) : this.openOnce(engine, id, options)),
      list: Effect.flatMap(
        engine.list,
        shardListing((id: ShardId) => (isMarker(id) ? undefined : id))
      ),
      remove: (id) => (isOwn(id) ? engine.remove(id) : this.remove(engine, id))
    })
  }

  /** The partitions of a topic that the engine has. undefined if only a listing can tell. */
  partitionsOf(name: EngineName, tenant: string, topic: string): Effect.Effect<ReadonlyArray<number>, StorageError> | undefined {
    const engine = this.engineByName.get(name)
    if (engine === undefined || engine.isShared === true || isReservedTopic(topic)) return undefined
    return Effect.map(this.stored(engine), (shards) => shards.of({ tenant, topic }))
  }

  /** One at a time for each shard: where it lies is found out once. */
  private openOnce(engine: ShardEngineService, id: ShardId, options: ShardOptions): Effect.Effect<Shard, StorageError> {
    return this.openings.run(shardIdToString(id), this.open(engine, id, options))
  }

  private readonly open = Effect.fnUntraced(function* (
    this: ShardMoves,
    engine: ShardEngineService,
    id: ShardId,
    options: ShardOptions
  ) {
    const name = shardIdToString(id)
    const former = (options.formerEngines ?? [])
      .flatMap((one) => this.engineByName.get(one) ?? [])
      .filter((one) => one !== engine)
    for (const one of [engine, ...former]) {
      const place = this.placeByKey.get(`${one.name}/${name}`)
      if (place !== undefined) return yield* this.keepIn(engine, place, options)
    }
    const home = options.formerEngines === undefined ? engine : yield* this.homeOf(engine, former, id, options)
    this.storedByEngine.get(home)?.shards.add(id)
    const shard = yield* home.open(id, options)
    // The first listing may have begun meanwhile.
    this.storedByEngine.get(home)?.shards.add(id)
    // Another caller may have opened the shard meanwhile.
    const opened = this.placeByKey.get(`${engine.name}/${name}`)
    if (opened !== undefined) return opened.shard
    const place = new Place(new MovableShard(shard, id), home, engine, options)
    this.placeByKey.set(`${engine.name}/${name}`, place).set(`${home.name}/${name}`, place)
    this.begin(place)
    return place.shard
  })

  /** Sets the options anew, and where the shard is to be. */
  private readonly keepIn = Effect.fnUntraced(function* (
    this: ShardMoves,
    engine: ShardEngineService,
    place: Place,
    options: ShardOptions
  ) {
    place.options = options
    const { home, shard } = place
    const reopened = yield* home.open(shard.id, options)
    // Another node has had it meanwhile: what users of the old one remember is out of date.
    if (home.isShared === true && home === place.home && reopened !== shard.current)
      place.shard = new MovableShard(reopened, shard.id)
    place.goal = engine
    this.placeByKey.set(`${engine.name}/${shardIdToString(place.shard.id)}`, place)
    this.begin(place)
    return place.shard
  })

  private stored(engine: ShardEngineService): Effect.Effect<StoredPartitions, StorageError> {
    const known = this.storedByEngine.get(engine)
    if (known?.isWhole === true) return Effect.succeed(known.shards)
    const fill = (shards: StoredPartitions) =>
      Effect.flatMap(engine.list, (ids) =>
        visitInSteps("storage.shard-moves", ids, (id) => (isMarker(id) || !isOwn(id)) && shards.add(id))
      )
    if (engine.isShared === true) return Effect.sync(() => new StoredPartitions()).pipe(Effect.tap(fill))
    return Effect.gen({ self: this }, function* () {
      const stored = this.storedByEngine.get(engine) ?? { shards: new StoredPartitions(), isWhole: false }
      this.storedByEngine.set(engine, stored)
      if (!stored.isWhole) yield* fill(stored.shards)
      stored.isWhole = true
      return stored.shards
    }).pipe(this.listing)
  }

  /** Which engine has all of a shard that nobody has opened yet. What the others have of it goes. */
  private homeOf(
    engine: ShardEngineService,
    former: ReadonlyArray<ShardEngineService>,
    id: ShardId,
    options: ShardOptions
  ): Effect.Effect<ShardEngineService, StorageError> {
    const name = shardIdToString(id)
    const marker = markerOf(id)
    return Effect.gen({ self: this }, function* () {
      const holders: Array<ShardEngineService> = []
      const partly: Array<ShardEngineService> = []
      for (const one of former) {
        const stored = yield* this.stored(one)
        if (stored.has(marker)) partly.push(one)
        else if (stored.has(id)) holders.push(one)
      }
      const here = yield* this.stored(engine)
      const isPart = here.has(marker)
      const older = yield* this.newest(holders, id, options)
      // What was still in memory ended with the process: the copy is all there is.
      if (older === undefined && isPart && partly.length === 0 && options.formerEngines?.[0] === "memory") {
        return yield* Effect.as(this.forget(engine, marker), engine)
      }
      if (older === undefined && (isPart || (partly.length > 0 && !here.has(id)))) {
        const message = `${name} was being moved to ${engine.name}, and the rest of it is in ${options.formerEngines?.join(" or ")}, which this node does not have`
        return yield* Effect.fail(definiteError({ reason: "no-engine", message }))
      }
      // Copies that were begun on the way to an engine that is not wanted any more.
      for (const one of partly) {
        yield* this.forget(one, id)
        yield* this.forget(one, marker)
      }
      if (older === undefined) return engine
      const isHere = here.has(id)
      const isWhole =
        isHere && !isPart && (yield* hasAllOf(yield* engine.open(id, options), yield* older.open(id, options), options))
      const home = isWhole ? engine : older
      const others = holders.filter((one) => one !== home)
      // What was copied may be of a topic that had the name before, unless the marker says whose it is.
      if (isHere && !isWhole && !isPart) others.unshift(engine)
      if (others.length > 0) yield* requireUndamaged(home, id)
      for (const one of others) yield* this.forget(one, id)
      return home
    })
  }

  /** Of engines that each had all of a shard once: the one in which it grew last. */
  private newest(
    holders: ReadonlyArray<ShardEngineService>,
    id: ShardId,
    options: ShardOptions
  ): Effect.Effect<ShardEngineService | undefined, StorageError> {
    return Effect.gen(function* () {
      let newest = holders[0]
      if (newest === undefined || holders.length === 1) return newest
      let end = (yield* newest.open(id, options)).committedOffset()
      for (const one of holders.slice(1)) {
        const shard = yield* one.open(id, options)
        if (shard.committedOffset() <= end) continue
        newest = one
        end = shard.committedOffset()
      }
      return newest
    })
  }

  private forget(engine: ShardEngineService, id: ShardId): Effect.Effect<void, StorageError> {
    return Effect.flatMap(engine.remove(id), () => {
      const stored = this.storedByEngine.get(engine)
      const unlist = Effect.sync(() => void stored?.shards.delete(id))
      // A listing that is under way would add the shard again.
      return stored?.isWhole === false ? this.listing(unlist) : unlist
    })
  }

  private remove(engine: ShardEngineService, id: ShardId): Effect.Effect<void, StorageError> {
    const name = shardIdToString(id)
    return Effect.gen({ self: this }, function* () {
      const place = this.placeByKey.get(`${engine.name}/${name}`)
      if (place === undefined) return yield* this.forget(engine, id)
      place.isRemoved = true
      for (const one of new Set([engine, place.home, place.goal])) {
        if (this.placeByKey.get(`${one.name}/${name}`) === place) this.placeByKey.delete(`${one.name}/${name}`)
        yield* this.forget(one, id)
        if (place.isMoving) yield* this.forget(one, markerOf(id))
      }
    })
  }

  private begin(place: Place): void {
    if (place.isMoving || place.home === place.goal) return
    place.isMoving = true
    this.run(
      Effect.ensuring(
        this.moveUntilThere(place),
        Effect.sync(() => void (place.isMoving = false))
      )
    )
  }

  private moveUntilThere(place: Place): Effect.Effect<void> {
    const { id } = place.shard
    return Effect.gen({ self: this }, function* () {
      while (!place.isRemoved && place.home !== place.goal) {
        const [from, to] = [place.home, place.goal]
        yield* Effect.matchEffect(this.move(place, from, to), {
          onSuccess: () => (place.home === to ? Effect.logInfo(`moved from ${from.name} to ${to.name}`) : Effect.void),
          onFailure: (error) =>
            Effect.andThen(
              Effect.logWarning(`retrying the move from ${from.name} to ${to.name}: ${error.message}`),
              Effect.sleep(retryAfterMs)
            )
        })
      }
    }).pipe(Effect.annotateLogs({ topic: id.topic, partition: id.partition }))
  }

  private move(
    place: Place,
    from: ShardEngineService,
    to: ShardEngineService
  ): Effect.Effect<void, StorageError | OffsetOutOfRange> {
    const { shard } = place
    const { id } = shard
    const name = shardIdToString(id)
    const isWanted = () => !place.isRemoved && place.goal === to
    return Effect.gen({ self: this }, function* () {
      yield* to.open(markerOf(id), markerOptions)
      // Nothing goes from a copy while it is made.
      const target = yield* to.open(id, { durability: "fsync", cleanup: "delete" })
      this.storedByEngine.get(to)?.shards.add(id)
      const source = shard.current
      if (!(yield* isSameAt(target, source, target.committedOffset() - 1))) {
        // It was begun by a topic that had the name before.
        yield* this.forget(to, id)
        return
      }
      for (let round = 0; round < roundsMax && isWanted(); round++) {
        if ((yield* copyCommitted(source, target)) <= lastRoundBytes) break
      }
      if (isWanted()) yield* this.finish(place, target, to)
      if (place.home !== to) {
        yield* this.forget(to, id)
        yield* this.forget(to, markerOf(id))
        return
      }
      // It may be wanted back already.
      if (place.goal !== from) this.placeByKey.delete(`${from.name}/${name}`)
      // What stays is found and removed at the next start.
      yield* Effect.retry(this.forget(from, id), { times: 10, schedule: Schedule.spaced(retryAfterMs) })
    })
  }

  /** Copies the rest while appends are held back, and goes over to the copy. On a failure all goes on where it was. */
  private finish(place: Place, target: Shard, to: ShardEngineService): Effect.Effect<void, StorageError | OffsetOutOfRange> {
    const { shard } = place
    const source = shard.current
    const copyRest = Effect.gen({ self: this }, function* () {
      while (source.endOffset() !== source.committedOffset()) yield* Effect.sleep(1)
      yield* copyCommitted(source, target)
      yield* target.trim(source.startOffset())
      yield* to.open(shard.id, place.options)
      yield* shard.copyForksTo(target)
      yield* this.forget(to, markerOf(shard.id))
      place.home = to
      shard.releaseTo(target)
    })
    return Effect.suspend(() => {
      shard.holdAppends()
      return Effect.onExit(Effect.timeoutOrElse(copyRest, { duration: "20 seconds", orElse: () => Effect.fail(tooSlow()) }), () =>
        Effect.sync(() => {
          if (place.home !== to) shard.releaseTo(source)
        })
      )
    })
  }
}

const tooSlow = () => definiteError({ reason: "io", message: "the last records took too long" })

/** Whether both have the same batch at an offset; true where one of them has nothing there any more. */
const isSameAt = (one: Shard, other: Shard, offset: number): Effect.Effect<boolean, StorageError> => {
  if (offset < one.startOffset() || offset < other.startOffset()) return Effect.succeed(true)
  const crcIn = (shard: Shard) =>
    Effect.map(shard.read(offset, { bytesMax: 1 }), ({ batches: [batch] }) =>
      batch === undefined ? -1 : readBatchHeader(batch).crc
    )
  return Effect.zipWith(crcIn(one), crcIn(other), (crc, otherCrc) => crc === otherCrc).pipe(
    Effect.catchTag("OffsetOutOfRange", () => Effect.succeed(true))
  )
}

/**
 * Another copy of a damaged shard may be the only sound one, and the engine may not have looked at its files since its start. The shard stays
 * closed until it is repaired, because the other copy would otherwise become stale.
 */
const requireUndamaged = (engine: ShardEngineService, id: ShardId): Effect.Effect<void, StorageError> =>
  Effect.gen(function* () {
    // The checks also fail for the damage of other shards.
    yield* Effect.catchIf(
      engine.finishStartChecks ?? Effect.void,
      ({ reason }) => reason === "corrupt",
      () => Effect.void
    )
    const damage = engine.damage?.().find((one) => shardIdToString(one.id) === shardIdToString(id))
    if (damage !== undefined) return yield* definiteError({ reason: "corrupt", message: damage.message })
  })

/** Whether a shard that was copied once is the copy of the other one, and not what a topic of the same name had before. */
const hasAllOf = (copy: Shard, source: Shard, { cleanup }: ShardOptions): Effect.Effect<boolean, StorageError> => {
  const last = source.committedOffset() - 1
  if (copy.committedOffset() <= last) return Effect.succeed(false)
  // Compaction may have changed that batch since.
  return compacts(cleanup) ? Effect.succeed(true) : isSameAt(copy, source, last)
}
