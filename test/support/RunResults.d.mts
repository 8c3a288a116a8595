export interface RunOptions {
  /** Where the results of this command are kept. */
  readonly folder: string
  /** A hash of the code under test. */
  readonly code: string
  readonly items: ReadonlyArray<string>
  readonly isResumed: boolean
}

export interface ItemResult {
  readonly failures?: ReadonlyArray<string>
  /** The tests of the item that were skipped, for example because a tool is missing. */
  readonly skipped?: ReadonlyArray<string>
  /** False if the item did not run to its end, or only some of its tests were chosen. A resumed run repeats it. */
  readonly isComplete?: boolean
}

export class RunResults {
  constructor(options: RunOptions)
  isPending(item: string): boolean
  record(item: string, result: ItemResult): void
  /** Lists what failed, what was not run, and what passed only with other code. The last line has the counts. */
  summary(): string
}
