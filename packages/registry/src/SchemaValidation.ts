/**
 * Enforces the bindings of subjects, as an interceptor. `layer` stands below `Messaging`, and `deadLetters` above the `BrokerPublisher`.
 *
 * Invariants
 * - A message must fit every binding that holds for it. Of those it fails, the strictest decides: refuse, dead-letter, count.
 * - While no binding exists, messages skip the pipeline and no schema library is loaded.
 */
import { callerClientId } from "@effectmq/admin/callers/CallerRights"
import { BrokerPublisher } from "@effectmq/messaging/publisher/BrokerPublisher"
import * as Interceptor from "@effectmq/messaging/Interceptor"
import { type Image, topicOf } from "@effectmq/metadata/core/image/Image"
import * as Definitions from "@effectmq/metadata/Definitions"
import { Metadata } from "@effectmq/metadata/Metadata"
import { Meters } from "@effectmq/metrics/Meters"
import { indirectWork } from "@effectmq/network/budgets/ConnectionBudget"
import { ClientLines } from "@effectmq/network/clients/core/ClientLines"
import type { SchemaCheckCount } from "@effectmq/schemas/admin/Registry"
import { type StoredSchemaBinding, schemaBindings } from "@effectmq/schemas/metadata/Registry"
import { isStillAllowed } from "@effectmq/security/login/isStillAllowed"
import { Authorizer, deniesTopic } from "@effectmq/security/Authorizer"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Option from "effect/Option"
import { headerFrameOf, isWholeFrame, schemaIdHeader } from "./payloads/Frame.js"
import { deniesTarget, mayDivert } from "./bindings/bindingRights.js"
import { DeadLetters, deadLetterClientId } from "./bindings/DeadLetters.js"
import { type Bound, TenantBindings } from "./bindings/TenantBindings.js"
import { PayloadError } from "./PayloadError.js"
import { SchemaCodecs } from "./SchemaCodecs.js"

export interface SchemaValidationService {
  readonly interceptor: Interceptor.Interceptor
  readonly deadLetters: Pick<DeadLetters, "publisher"> & Partial<Pick<DeadLetters, "waitingBytesMax">>
  /** Of this node. */
  counts(tenant: string): ReadonlyArray<SchemaCheckCount>
}

export class SchemaValidation extends Context.Service<SchemaValidation, SchemaValidationService>()(
  "@effectmq/registry/SchemaValidation"
) {}

const stepsPerWorkUnit = 32

const strictness = { count: 0, "dead-letter": 1, refuse: 2 } as const

const make = Effect.gen(function* () {
  const metadata = yield* Metadata
  const meters = yield* Meters
  const run = Effect.runForkWith(yield* Effect.context<never>())
  const codecs = SchemaCodecs.of(metadata)
  const deadLetters = new DeadLetters()
  const lines = new ClientLines(() => performance.now())
  const counter = (result: string) =>
    meters.counter("effectmq_schema_messages_total", "Messages that were checked against a bound schema", { result })
  const valid = counter("valid")
  const invalid = { refuse: counter("refused"), "dead-letter": counter("dead-lettered"), count: counter("counted") }

  const byTenant = new Map<string, TenantBindings>()
  const index = (image: Image, tenants: Iterable<string>): void => {
    for (const tenant of new Set(tenants)) {
      if (Definitions.count(image, schemaBindings, tenant) === 0) byTenant.delete(tenant)
      else byTenant.set(tenant, new TenantBindings(image, tenant, byTenant.get(tenant)))
    }
  }
  index(metadata.image(), metadata.image().definitions.ofKind(schemaBindings.kind).keys())
  const stop = metadata.onChange((delta) => {
    const { added, changed, removed } = delta.topics
    // A bound topic may have another filter now.
    const topics = [...added.values(), ...removed.values(), ...Array.from(changed.values(), ({ after }) => after)]
    const bound = topics.filter(({ name, tenant }) => byTenant.get(tenant)?.hasTopic(name) === true)
    index(
      delta.after,
      [...bound, ...Definitions.changesOf(delta, schemaBindings)].map(({ tenant }) => tenant)
    )
  })
  yield* Effect.addFinalizer(() => Effect.sync(stop))

  /** undefined: it fits. */
  const problemOf = (tenant: string, bound: Bound, payload: Buffer, frame: Buffer | undefined): string | undefined => {
    try {
      const { definitions } = metadata.image()
      if (bound.codec === undefined || bound.codecOf !== definitions) bound.codec = codecs.subject(tenant, bound.binding)
      bound.codecOf = definitions
      if (frame !== undefined && !isWholeFrame(frame, bound.codec.type === "PROTOBUF")) {
        throw new PayloadError(`the header ${schemaIdHeader} is not a valid schema id`)
      }
      // With the framing `bare` a payload stands alone, whatever its headers say.
      bound.codec.decode(frame === undefined || bound.binding.framing === "bare" ? payload : Buffer.concat([frame, payload]))
      return undefined
    } catch (error) {
      if (!(error instanceof PayloadError)) throw error
      return `schema ${bound.binding.subject}: ${error.message}`.slice(0, 1000)
    }
  }

  // A composition without this port has no users, and so no binding with an owner.
  const authorizer = Option.getOrUndefined(yield* Effect.serviceOption(Authorizer))

  const ownerMayDivert = (tenant: string, binding: StoredSchemaBinding): boolean => {
    const { owner } = binding
    if (owner === undefined) return true
    if (authorizer === undefined) return false
    const image = metadata.image()
    return isStillAllowed(
      authorizer,
      { ...owner, tenant, clientId: callerClientId },
      {
        isAllowed: (permissions) => mayDivert(image, tenant, binding, permissions),
        isDenied: (permissions) =>
          deniesTarget(image, tenant, binding, permissions) || deniesTopic(permissions, "publish", binding.deadLetterTopic ?? "")
      }
    )
  }

  /** Not a dead letter again, which could go round; and not by a filter to subscribers, whom the publisher may have no right to reach. */
  const mayDeadLetter = ({ cause, clientId, tenant }: Interceptor.MessageSource, binding: StoredSchemaBinding): boolean =>
    !(cause === "dead-letter" && clientId === deadLetterClientId) &&
    topicOf(metadata.image(), tenant, binding.deadLetterTopic ?? "")?.mqttFilter === undefined &&
    ownerMayDivert(tenant, binding)

  const check = (source: Interceptor.MessageSource, message: Interceptor.MessageView, bounds: ReadonlyArray<Bound>): void => {
    if (bounds.length === 0) return
    const { payload } = message
    if (payload === undefined || (payload.length === 0 && message.isTombstone)) return
    const frame = headerFrameOf(message.headers)
    let failed: Bound | undefined
    let reason = ""
    for (const bound of bounds) {
      const problem = problemOf(source.tenant, bound, payload, frame)
      if (problem === undefined) {
        bound.valid++
        continue
      }
      bound.invalid++
      bound.lastError = { atMs: Date.now(), clientId: source.clientId.slice(0, 256), reason: problem }
      if (failed !== undefined && strictness[failed.binding.onInvalid] >= strictness[bound.binding.onInvalid]) continue
      failed = bound
      reason = problem
    }
    if (failed === undefined) return void valid.value++
    const { binding } = failed
    const action = binding.onInvalid === "dead-letter" && !mayDeadLetter(source, binding) ? "refuse" : binding.onInvalid
    invalid[action].value++
    // The reason can quote field names and map keys of the payload, so the log gets a summary. The pipeline logs a refusal.
    const summary = `schema ${binding.subject}: the payload does not match`
    if (action === "refuse") return message.refuse("invalid", reason, summary)
    if (action === "dead-letter") message.divert(reason, deadLetters.prepare(source, message, binding, reason))
    const { clientId, destination, tenant, clientProtocol: protocol = source.protocol } = source
    const count = lines.take(`${tenant} ${binding.subject}`, clientId)
    const fields = { tenant, protocol, destination, clientId, reason: summary, action, count }
    if (count > 0) run(Effect.annotateLogs(Effect.logInfo("a message does not match its schema"), fields))
  }

  const explain = (source: Interceptor.MessageSource, message: Interceptor.MessageView, bound: Bound): Interceptor.Finding => {
    const { tenant } = source
    const { binding } = bound
    const { payload } = message
    const name = `schema ${binding.subject}`
    if (payload === undefined) return { name, verdict: "unknown", reason: `the payload must match it (${binding.onInvalid})` }
    if (payload.length === 0 && message.isTombstone) return { name, verdict: "passes", reason: "a deletion is not checked" }
    const problem = problemOf(tenant, bound, payload, headerFrameOf(message.headers))?.slice(name.length + 2)
    if (problem === undefined) return { name, verdict: "passes", reason: "the payload is valid" }
    if (binding.onInvalid === "count") return { name, verdict: "passes", reason: `invalid, but only counted: ${problem}` }
    const isDiverted = binding.onInvalid === "dead-letter" && mayDeadLetter(source, binding)
    return { name, verdict: "stops", reason: problem, deadLetterTopic: isDiverted ? binding.deadLetterTopic : undefined }
  }

  const boundsOf = (source: Interceptor.MessageSource) => byTenant.get(source.tenant)?.ofBatch(metadata.image(), source)

  const service: SchemaValidationService = {
    deadLetters,
    interceptor: {
      name: "schemas",
      order: 100,
      guardsDestinations: true,
      isActive: () => byTenant.size > 0,
      appliesTo: (source) => boundsOf(source) !== undefined,
      runLengthMax: (source) =>
        (boundsOf(source) && byTenant.get(source.tenant)?.runLengthMax(metadata.image(), source.tenant)) ??
        Number.POSITIVE_INFINITY,
      intercept: (batch) => {
        const of = boundsOf(batch)
        if (of === undefined) return
        const stepsBefore = codecs.stepsTaken
        for (const message of batch.messages) check(batch, message, of(message))
        // The publisher's connection pays, and waits for its next turn if that was much.
        indirectWork.units += Math.floor((codecs.stepsTaken - stepsBefore) / stepsPerWorkUnit)
      },
      explain: (source, message) => boundsOf(source)?.(message).map((bound) => explain(source, message, bound)) ?? []
    },
    counts: (tenant) =>
      Array.from(byTenant.get(tenant)?.all.values() ?? [], ({ binding: { name, target }, invalid, lastError, valid }) => ({
        target,
        name,
        valid,
        invalid,
        lastError
      }))
  }
  return service
})

export const layer: Layer.Layer<SchemaValidation, never, Metadata | Meters> = Layer.provideMerge(
  Interceptor.layerEffect(Effect.map(SchemaValidation, ({ interceptor }) => interceptor)),
  Layer.effect(SchemaValidation, make)
)

/** Without it, a message that is to be dead-lettered fails as one that cannot be stored. */
export const deadLetters: Layer.Layer<never, never, SchemaValidation | BrokerPublisher> = Layer.effectDiscard(
  Effect.map(Effect.all([SchemaValidation, BrokerPublisher]), ([validation, publisher]) => {
    validation.deadLetters.publisher = publisher
  })
)

/** `deadLetters` with another limit than 64 MiB on the dead letters that wait for storage. */
export const deadLettersUpTo = (bytesMax: () => number): Layer.Layer<never, never, SchemaValidation | BrokerPublisher> =>
  Layer.merge(
    deadLetters,
    Layer.effectDiscard(
      Effect.map(SchemaValidation, (validation) => {
        validation.deadLetters.waitingBytesMax = bytesMax
      })
    )
  )
