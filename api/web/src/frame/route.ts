// The address of the page.
import { computed, signal } from "@preact/signals";

export const route = signal(location.hash);
addEventListener("hashchange", () => (route.value = location.hash));

/** A typed address can have a % that is no escape. */
function decode(segment: string): string {
  try {
    return decodeURIComponent(segment);
  } catch {
    return segment;
  }
}

export const segments = computed(() => route.value.replace(/^#\/?/, "").split("/").map(decode));

/** Opens the address when the request has succeeded, unless the user has gone to another page meanwhile. */
export async function openAfter(request: Promise<unknown>, address: string) {
  const from = location.hash;
  await request;
  if (location.hash === from) location.hash = address;
}
