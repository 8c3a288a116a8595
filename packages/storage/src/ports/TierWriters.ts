/**
 * The marks by which a data directory recognises its own objects in the tier. Adapter: `addTierWriter` of `tier/writerMarks`.
 */
export interface TierWriters {
  /** Is the end of the name of each new object. */
  readonly current: string
  /** Includes `current`. */
  readonly all: ReadonlySet<string>
  /** Whether objects without one of these marks must stay, even after their records were deleted. Absent: they need not. */
  readonly keepsInherited?: (() => boolean) | undefined
  /** Makes `keepsInherited` true until the operator ends that. */
  readonly markAsCopy?: (() => Promise<void>) | undefined
}
