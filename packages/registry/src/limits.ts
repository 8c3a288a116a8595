/**
 * What the registry takes. docs/data/schemas.md lists them.
 */
export const limits = {
  /** Characters of one schema. */
  schemaLengthMax: 256 * 1024,
  /** Levels of objects and arrays in a schema, or of braces in a `.proto` file. */
  schemaDepthMax: 100,
  /** All schemas that one refers to, directly or not, and their characters together. */
  dependenciesMax: 200,
  dependenciesLengthMax: 2 * 1024 * 1024,
  subjectLengthMax: 1000,
  versionsPerSubjectMax: 5000,
  payloadBytesMax: 4 * 1024 * 1024,
  payloadDepthMax: 100,
  /** Steps of one comparison of two schemas. */
  comparisonStepsMax: 200_000
} as const

/** Values or references that a payload may visit: a few bytes must not stand for millions. */
export const payloadStepsMax = (sizeBytes: number): number => 2000 + 16 * sizeBytes
