/**
 * Takes the catalog of the current moment, which stays the same for as long as its user runs.
 */
import type { Catalog, Cut } from "./Catalog.js"
import { ShardsSnapshot, type SnapshotSource } from "./ShardsSnapshot.js"

export interface CatalogSource extends SnapshotSource {
  readonly cuts: ReadonlyArray<Cut>
  readonly walSequence: number
  readonly carried: { readonly named: Catalog["tails"] }
}

/** Takes the catalog and calls `use` before it returns, so the caller can note other state of the same moment. */
export const withCatalog = async <A>(log: CatalogSource, use: (catalog: Catalog<ShardsSnapshot>) => Promise<A>): Promise<A> => {
  const shards = new ShardsSnapshot(log)
  try {
    return await use({
      cuts: log.cuts.filter(({ walSequence }) => walSequence >= log.walSequence),
      walSequence: log.walSequence,
      nextShardNumber: log.nextShardNumber,
      shards,
      tails: log.carried.named
    })
  } finally {
    shards.release()
  }
}
