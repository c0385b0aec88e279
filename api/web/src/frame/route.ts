// The address of the page.
import { computed, signal } from "@preact/signals";

export const route = signal(location.hash);
addEventListener("hashchange", () => (route.value = location.hash));

export const segments = computed(() => route.value.replace(/^#\/?/, "").split("/").map(decodeURIComponent));
