/** Prepares an address for the module's parser, which leaves international names and escaping to the platform. */
export function normalize(address: string): string {
  const text = String(address).trim()
  return text.includes('://') && URL.canParse(text) ? new URL(text).href : text
}
