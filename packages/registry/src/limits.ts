/**
 * The limits of the registry. docs/reference/schemas.md lists those on sizes.
 */
export const limits = {
  /** Characters of one schema. */
  schemaLengthMax: 256 * 1024,
  /** Levels of objects and arrays in a schema, or of braces in a `.proto` file. */
  schemaDepthMax: 100,
  /** Characters of a type's name with its namespace or package: each use of the type repeats them. */
  nameLengthMax: 500,
  /** Of a JSON Schema with its references: subschemas, characters of a pattern, instructions of all patterns. */
  keywordsMax: 20_000,
  patternLengthMax: 2000,
  patternInstructionsMax: 100_000,
  /** Of a `.proto` file: pairs of fields that share a message. One message may have 2,000 fields, or four 1,000 each. */
  fieldPairsMax: 2_000_000,
  escapedQuotesMax: 1000,
  /** All schemas that one refers to, directly or not, and their characters together. */
  dependenciesMax: 200,
  dependenciesLengthMax: 2 * 1024 * 1024,
  subjectLengthMax: 1000,
  /** The versions of a subject are listed in one entry of the metadata. */
  versionsPerSubjectMax: 5000,
  payloadBytesMax: 4 * 1024 * 1024,
  payloadDepthMax: 100,
  /** Steps of one comparison of two schemas: a pair of types, and each of their members. */
  comparisonStepsMax: 500_000,
  /** Of one check against many versions: the steps of all comparisons, and the characters of the versions with their references. */
  checkStepsMax: 4_000_000,
  checkLengthMax: 8 * 1024 * 1024
} as const

/** Characters of a schema with its references. A larger one can take tens of milliseconds to compile. */
export const quickSchemaLengthMax = 8 * 1024

/** Values that a payload may stand for: a few bytes must not stand for millions, nor any payload for gigabytes of memory. */
export const payloadStepsMax = (sizeBytes: number): number => Math.min(2000 + 16 * sizeBytes, limits.payloadBytesMax)

/** Keywords of a JSON Schema, and their entries, that are applied to a payload. */
export const keywordStepsMax = (sizeBytes: number): number => Math.min(200_000 + 16 * sizeBytes, 2 ** 24)

/** Characters times instructions, of all patterns that are matched against a payload. */
export const patternStepsMax = (sizeBytes: number): number => Math.min(2 ** 20 + 2048 * sizeBytes, 2 ** 26)

/** Ranges beyond Latin-1 in a pattern that ignores case: RE2 folds them one character at a time. */
export const foldedRangesIn = (pattern: string): number =>
  /\(\?[a-zU]*i/.test(pattern) ? (pattern.match(/-(\\x\{|\\u|[\u0100-\uffff])/g)?.length ?? 0) : 0
