export function libraries(): Array<string>
export function publicLibraries(): Array<string>
export function manifestOf(folder: string): { readonly found: unknown; readonly wanted: unknown }
