/**
 * Work that is done for a client by code that has no connection at hand. It adds up here, in the units of `ConnectionBudget`, and goes into
 * the next `charge` of the connection being handled.
 */
export const indirectWork = { units: 0 }
