export function plotFileOf(section: string): URL
export function ratePlotOf(section: string): string
