// The frame of a console or a display. Both take every key, also Tab, so they need a key that leads out of them.
import type { ComponentChildren } from "preact";

/** The key is that of `clusterctl console`. */
function leave(event: KeyboardEvent) {
  if (!event.ctrlKey || event.altKey || (event.key !== "]" && event.code !== "BracketRight")) return;
  event.preventDefault();
  event.stopPropagation();
  const button = (event.currentTarget as HTMLElement).querySelector("button");
  // The guest has seen that Ctrl was pressed, so it keeps the focus until it has seen the release.
  function released({ ctrlKey }: KeyboardEvent) {
    if (ctrlKey) return;
    removeEventListener("keyup", released, true);
    setTimeout(() => button?.focus());
  }
  addEventListener("keyup", released, true);
}

export function Remote({ label, children }: { label: string; children: ComponentChildren }) {
  return (
    <section class="remote" aria-label={label} onKeyDownCapture={leave}>
      {children}
      <p class="muted">Ctrl+] returns the keyboard to the page.</p>
    </section>
  );
}
