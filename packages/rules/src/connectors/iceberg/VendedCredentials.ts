/**
 * The credentials that a catalog hands out for the files of a table. They are renewed before they expire, and after a refusal.
 *
 * Invariant: an endpoint that the catalog names is used only with the catalog's own keys.
 */
import { inTurns } from "@effectmq/runtime/scheduler/FairQueue"
import type { S3ObjectStoreOptions } from "@effectmq/storage/objectStores/s3/S3ObjectStore"
import * as Clock from "effect/Clock"
import * as Effect from "effect/Effect"
import { Outage } from "../../Connector.js"
import type { Catalog, StorageGrant } from "./RestCatalog.js"

export type BucketAccess = Pick<S3ObjectStoreOptions, "credentials" | "isPathStyle" | "region"> & {
  readonly endpoint?: string | undefined
}

const renewBeforeMs = 5 * 60_000
const renewAgainMs = 10_000
/** Is assumed if the catalog names no expiry. AWS issues no shorter sessions. */
const usualLifeMs = 15 * 60_000

export class VendedCredentials {
  private readonly oneAtATime = inTurns(1)
  private grants: ReadonlyArray<StorageGrant> = []
  private grantedAtMs = 0
  private askedAtMs = 0

  constructor(private readonly catalog: Pick<Catalog, "grants">) {}

  forget(): void {
    this.grants = []
  }

  accessTo(uri: string): Effect.Effect<BucketAccess, Outage> {
    return Effect.gen({ self: this }, function* () {
      const nowMs = yield* Clock.currentTimeMillis
      const leftMs = (this.find(uri)?.endsAtMs ?? nowMs) - nowMs
      if (leftMs <= 0 || (leftMs < renewBeforeMs && nowMs - this.askedAtMs >= renewAgainMs)) {
        this.askedAtMs = nowMs
        const renew = Effect.map(this.catalog.grants(), (grants) => {
          this.grants = grants.toSorted((one, other) => other.prefix.length - one.prefix.length)
          this.grantedAtMs = nowMs
        })
        yield* leftMs > 0 ? Effect.ignore(renew) : renew
      }
      return this.find(uri)?.access ?? (yield* Effect.fail(new Outage(`the catalog hands out no S3 credentials for ${uri}`)))
    }).pipe(this.oneAtATime)
  }

  /** The longest prefix applies. */
  private find(uri: string) {
    const config = this.grants.find(({ prefix }) => uri.startsWith(prefix))?.config ?? {}
    const textOf = (name: string) => config[name] || undefined
    const [accessKeyId, secretAccessKey, pathStyle] = ["s3.access-key-id", "s3.secret-access-key", "s3.path-style-access"].map(
      textOf
    )
    if (accessKeyId === undefined || secretAccessKey === undefined) return undefined
    const access: BucketAccess = {
      credentials: { source: "keys", accessKeyId, secretAccessKey, sessionToken: textOf("s3.session-token") },
      endpoint: textOf("s3.endpoint"),
      region: textOf("s3.region") ?? textOf("client.region"),
      isPathStyle: pathStyle === undefined ? undefined : pathStyle === "true"
    }
    return { access, endsAtMs: Number(textOf("s3.session-token-expires-at-ms")) || this.grantedAtMs + usualLifeMs }
  }
}
