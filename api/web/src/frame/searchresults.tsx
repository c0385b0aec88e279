// The list below the search field. The focus stays in the field, whose keys move the selection.
import { useLayoutEffect, useMemo, useState } from "preact/hooks";
import { useList } from "../api/store";
import { loaded } from "../components/loading";
import { isOffered } from "../components/offer";
import { searchFault } from "../components/search";
import { results, type Result } from "./results";

const HINT = "Type a name, label, address or MAC, or an action: start web1, migrate web1, drain hostB.";

export function SearchResults({
  text,
  input,
  onClose,
}: {
  text: string;
  input: HTMLInputElement;
  onClose: () => void;
}) {
  const line = text.trim();
  const pools = useList<{ name: string }>("pools");
  const networks = useList<{ name: string }>("networks");
  // Changes in the cluster do not renew the list: another action could slip under the selection.
  const list = useMemo(
    () => results(line, loaded(pools) ? pools : [], loaded(networks) ? networks : []),
    [line, loaded(pools), loaded(networks)],
  );
  const [chosen, choose] = useState<Result>();
  const at = Math.max(list[0]?.guessed ? -1 : 0, list.indexOf(chosen!));

  function take(result?: Result) {
    if (!isOffered(result)) return;
    onClose();
    result.take();
  }

  function onKey(event: KeyboardEvent) {
    const step = { ArrowDown: 1, ArrowUp: -1, Enter: 0 }[event.key];
    if (step === undefined || event.isComposing) return;
    event.preventDefault();
    if (step) choose(list.at(Math.max(-1, at + step) % list.length));
    else take(list[at]);
  }

  useLayoutEffect(() => {
    input.addEventListener("keydown", onKey);
    if (list[at]) input.setAttribute("aria-activedescendant", `result-${at}`);
    document.getElementById(`result-${at}`)?.scrollIntoView({ block: "nearest" });
    return () => {
      input.removeEventListener("keydown", onKey);
      input.removeAttribute("aria-activedescendant");
    };
  }, [list, at]);

  return (
    <>
      <ul id="search-results" role="listbox" aria-label="Results" hidden={list.length === 0}>
        {list.map((result, i) => (
          <li
            id={`result-${i}`}
            role="option"
            aria-selected={i === at}
            aria-disabled={result.offered === false}
            onClick={() => take(result)}
          >
            <b>{result.label}</b> <span class="muted">{result.detail}</span> <small>{result.kind}</small>
          </li>
        ))}
      </ul>
      <p class="muted" role="status">
        {line && !list.length && (pools && networks ? (searchFault(line) ?? "Nothing was found.") : "Searching…")}{" "}
        {HINT}
      </p>
    </>
  );
}
