/** Kept for programs written against 0.7.0. The broker itself uses `Ownership` of the package cluster. */
export const provesOwnership = (error, isReplicated) => error === undefined || (error.isDeviceFault === true && !isReplicated)
