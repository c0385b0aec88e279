// Light or dark theme: the system's, until the user selects another one in this browser.
import { signal } from "@preact/signals";

const KEY = "theme";

/** Counts the changes, for what is drawn on a canvas. */
export const themeChanges = signal(0);
matchMedia("(prefers-color-scheme: dark)").addEventListener("change", () => themeChanges.value++);

export function setTheme() {
  document.documentElement.dataset.theme = localStorage.getItem(KEY) ?? "";
  themeChanges.value++;
}

export function flipTheme() {
  const chosen = localStorage.getItem(KEY);
  const dark = chosen ? chosen === "dark" : matchMedia("(prefers-color-scheme: dark)").matches;
  localStorage.setItem(KEY, dark ? "light" : "dark");
  setTheme();
}
