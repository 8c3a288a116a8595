/**
 * The SCRAM mechanisms by the protocol's numbers, with the field of a user that holds their keys.
 */
export const scramMechanisms = [
  { mechanism: 1, field: "scram", hash: "sha256", keyBytes: 32 },
  { mechanism: 2, field: "scram512", hash: "sha512", keyBytes: 64 }
] as const
