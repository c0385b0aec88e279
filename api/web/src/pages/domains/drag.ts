// Dragging a domain to another host with mouse or pen. Touch scrolls; touch users have the dialog instead.
import { signal } from "@preact/signals";

export const dragged = signal<{
  domain: string;
  from: string;
  x: number;
  y: number;
  over: string;
} | null>(null);

const THRESHOLD = 6; // pixels; shorter movements are clicks

function hostAt(x: number, y: number): string {
  return document.elementFromPoint(x, y)?.closest("[data-host]")?.getAttribute("data-host") ?? "";
}

/** Handles onPointerDown; calls `dropped` when the domain is released over another host. */
export function drag(event: PointerEvent, domain: string, from: string, dropped: (host: string) => void) {
  if (event.button !== 0 || event.pointerType === "touch") return;
  const { clientX, clientY } = event;

  function move({ clientX: x, clientY: y }: PointerEvent) {
    if (!dragged.value && Math.hypot(x - clientX, y - clientY) < THRESHOLD) return;
    const over = hostAt(x, y);
    dragged.value = { domain, from, x, y, over: over === from ? "" : over };
  }

  function end(last?: Event) {
    removeEventListener("pointermove", move);
    removeEventListener("pointerup", end);
    removeEventListener("pointercancel", cancel);
    removeEventListener("keydown", escape);
    const held = dragged.value;
    dragged.value = null;
    if (!held) return;
    // The following click event would open the domain's page.
    addEventListener("click", stop, { capture: true, once: true });
    setTimeout(() => removeEventListener("click", stop, { capture: true }));
    if (last && held.over) dropped(held.over);
  }

  const stop = (click: Event) => (click.preventDefault(), click.stopPropagation());
  const cancel = () => end();
  const escape = (key: KeyboardEvent) => key.key === "Escape" && end();
  addEventListener("pointermove", move);
  addEventListener("pointerup", end);
  addEventListener("pointercancel", cancel);
  addEventListener("keydown", escape);
}
