export const programs: Readonly<Record<string, () => unknown>>
