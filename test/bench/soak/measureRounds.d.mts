export interface NodeResult {
  /** The growth of the heap in the second round. */
  readonly bytesPerObject: number
  readonly largestChanges: ReadonlyArray<readonly [path: string, bytes: number]>
  /** The names of removed objects that are in the heap after the second round. */
  readonly reachable: ReadonlyArray<{ readonly name: string; readonly path: string; readonly round: number }>
}

export declare const measureRounds: (options: {
  readonly nodeCount: number
  readonly countPerKind: number
  /** References that are not followed, as `Class.field`. */
  readonly ignoredFields: ReadonlyArray<string>
}) => Promise<ReadonlyArray<NodeResult>>
