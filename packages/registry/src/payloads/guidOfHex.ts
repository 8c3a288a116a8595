/**
 * Writes a schema's guid. Worker threads import this file, so it must not import Effect, which would take about 20 MiB in each.
 */
export const guidOfHex = (hex: string): string => hex.replace(/^(.{8})(.{4})(.{4})(.{4})/, "$1-$2-$3-$4-")
