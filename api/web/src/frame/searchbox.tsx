// The search field in the header, and its shortcuts. The code of its results is loaded when they are first needed.
import { useEffect, useRef, useState } from "preact/hooks";
import { lazy } from "../components/lazy";

const SearchResults = lazy(() => import("./searchresults"), "SearchResults");

/** A guest gets all keys, and a field those that type something. */
function isShortcut({ key, ctrlKey, metaKey, target }: KeyboardEvent): boolean {
  const within = (css: string) => !!(target as Element).closest?.(css);
  if (within(".tty, .display, dialog")) return false;
  return ctrlKey || metaKey ? key === "k" : key === "/" && !within("input, textarea, select");
}

export function SearchBox({ placeholder }: { placeholder: string }) {
  const input = useRef<HTMLInputElement>(null);
  /** undefined: the results are closed. */
  const [text, setText] = useState<string>();
  const open = () => setText(input.current!.value);
  const close = () => setText(undefined);
  useEffect(() => {
    const onKey = (event: KeyboardEvent) => {
      if (!isShortcut(event)) return;
      event.preventDefault();
      input.current!.focus();
      open();
    };
    addEventListener("keydown", onKey);
    return () => removeEventListener("keydown", onKey);
  }, []);
  return (
    <div class="finder" role="search" onFocusOut={(e) => e.currentTarget.contains(e.relatedTarget as Node) || close()}>
      <input
        ref={input}
        role="combobox"
        aria-label="Search, or run an action"
        aria-keyshortcuts="/ Control+K"
        aria-autocomplete="list"
        aria-expanded={text !== undefined}
        aria-controls="search-results"
        autocomplete="off"
        autocapitalize="off"
        spellcheck={false}
        placeholder={placeholder}
        value={text ?? ""}
        onInput={open}
        onClick={open}
        onKeyDown={({ key }) => (key === "Escape" ? close() : key === "ArrowDown" && open())}
      />
      <kbd aria-hidden="true">/</kbd>
      {text !== undefined && (
        <div class="found" onMouseDown={(event) => event.preventDefault()}>
          <SearchResults text={text} input={input.current!} onClose={close} />
        </div>
      )}
    </div>
  );
}
