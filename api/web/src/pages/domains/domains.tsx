// The list of all domains, with search and actions on several domains; scrolls smoothly with ten thousand.
import type { ComponentChildren } from "preact";
import { useMemo, useRef, useState } from "preact/hooks";
import { pageOf } from "../../api/api";
import { lazy } from "../../components/lazy";
import { backupFailure, cpuUsage, lastBackup } from "./summary";
import { Results } from "../../components/results";
import { bytes, duration } from "../../components/format";
import { State } from "../../components/parts";
import { mayInAPool } from "../../api/rights";
import { search, searchFault } from "../../components/search";
import { domains } from "../../api/store";
import type { Domain } from "../../api/types";
import "./domains.css";

const Bulk = lazy(() => import("./bulk"), "Bulk");

const ROW_PX = 34;
const SPARE_ROWS = 10;

interface Column {
  title: string;
  value: (domain: Domain) => string | number;
  text?: (domain: Domain) => ComponentChildren;
}

const columns: Column[] = [
  { title: "State", value: (d) => d.state, text: (d) => <State state={d.state} /> },
  { title: "Host", value: (d) => d.host },
  {
    title: "Address",
    value: (d) => d.addresses[0] ?? "",
    text: ({ addresses }) => (
      <span title={addresses.join(", ")}>
        {addresses[0]} {addresses.length > 1 && <small>+{addresses.length - 1}</small>}
      </span>
    ),
  },
  { title: "CPU", value: (d) => -(cpuUsage(d) ?? -1), text: (d) => d.cpu_percent !== null && `${cpuUsage(d)} %` },
  { title: "vCPUs", value: (d) => d.vcpus },
  {
    title: "Memory",
    value: (d) => d.memory_bytes,
    text: (d) => bytes(d.memory_bytes),
  },
  {
    title: "Last backup",
    value: (d) => d.last_backup_ms,
    text: (d) => (
      <span class={backupFailure(d) ? "state bad" : d.last_backup_ms ? "" : "muted"} title={backupFailure(d)}>
        {lastBackup(d)}
      </span>
    ),
  },
  {
    title: "Uptime",
    value: (d) => -d.up_since_ms,
    text: (d) => (d.up_since_ms ? duration(Date.now() - d.up_since_ms) : ""),
  },
  { title: "Labels", value: (d) => (d.labels ?? []).join(" ") },
];
const nameColumn: Column = { title: "Name", value: (d) => d.name };

// ---- the list

const collator = new Intl.Collator("en", { numeric: true });

function sorted(list: Domain[], column: Column, down: boolean): Domain[] {
  const compare = (a: Domain, b: Domain) => {
    const [x, y] = [column.value(a), column.value(b)];
    return typeof x === "number" ? x - (y as number) : collator.compare(x, String(y));
  };
  return [...list].sort((a, b) => (down ? compare(b, a) : compare(a, b)));
}

interface RowProps {
  domain: Domain;
  index: number;
  chosen: boolean;
  choose: (on: boolean) => void;
}

function Row({ domain, index, chosen, choose }: RowProps) {
  return (
    <tr aria-rowindex={index + 2} class={chosen ? "chosen" : ""}>
      <td>
        <input
          type="checkbox"
          aria-label={`Select ${domain.name}`}
          checked={chosen}
          onChange={(event) => choose(event.currentTarget.checked)}
        />
      </td>
      <th scope="row">
        <a href={pageOf(domain.name)}>{domain.name}</a>
      </th>
      {columns.map((column) => (
        <td key={column.title} data-column={column.title}>
          {(column.text ?? column.value)(domain)}
        </td>
      ))}
    </tr>
  );
}

export function DomainsPage({ find = "" }: { find?: string }) {
  const [searchText, setSearchText] = useState(find);
  const [order, setOrder] = useState({ column: nameColumn, down: false });
  const [chosen, setChosen] = useState<ReadonlySet<string>>(new Set());
  const [scrolledTo, setScrolledTo] = useState(0);
  const view = useRef<HTMLDivElement>(null);
  const list = useMemo(
    () => sorted(domains.value.filter(search(searchText)), order.column, order.down),
    [domains.value, searchText, order],
  );
  // No action concerns a domain that the list does not have.
  const selected = list.filter((domain) => chosen.has(domain.uuid));
  const rows = Math.ceil(innerHeight / ROW_PX) + 2 * SPARE_ROWS;
  const first = Math.max(0, Math.min(scrolledTo, list.length - rows));
  const shown = list.slice(first, first + rows);

  /** Renders new rows only when half of the spare ones are used up. */
  function scrolled() {
    const row = Math.floor(view.current!.scrollTop / ROW_PX);
    const half = SPARE_ROWS / 2;
    setScrolledTo(Math.max(0, Math.floor(row / half) * half - half));
  }

  function choose(uuid: string, on: boolean) {
    const next = new Set(chosen);
    if (on) next.add(uuid);
    else next.delete(uuid);
    setChosen(next);
  }

  return (
    <>
      <header class="title">
        <h1>Domains</h1>
        <span class="muted" role="status">
          {list.length === domains.value.length ? list.length : `${list.length} of ${domains.value.length}`}
        </span>
        <div class="actions">
          {mayInAPool("create") && (
            <a class="button" href="#/create">
              New domain…
            </a>
          )}
          {mayInAPool("create", "storage") && (
            <a class="button" href="#/create/import">
              Import…
            </a>
          )}
        </div>
      </header>
      <input
        type="search"
        aria-label="Search"
        placeholder="web*  10.0.0.7  host:hostB  state:running  @tier=db  memory>4G  NOT ha:yes"
        value={searchText}
        onInput={(event) => {
          const matches = search(event.currentTarget.value);
          setSearchText(event.currentTarget.value);
          setChosen(new Set(selected.filter(matches).map((domain) => domain.uuid)));
        }}
      />
      {selected.length > 0 ? (
        <Bulk key="selected" chosen={selected} clear={() => setChosen(new Set())} />
      ) : (
        searchText.trim() && list.length > 0 && <Bulk key="found" chosen={list} />
      )}
      <div class="panel list" ref={view} onScroll={scrolled} tabIndex={0}>
        <table aria-rowcount={list.length + 1}>
          <thead>
            <tr>
              <th>
                <input
                  type="checkbox"
                  aria-label="Select all"
                  checked={selected.length > 0 && selected.length === list.length}
                  onChange={(event) =>
                    setChosen(new Set(event.currentTarget.checked ? list.map((domain) => domain.uuid) : []))
                  }
                />
              </th>
              {[nameColumn, ...columns].map((column) => (
                <th
                  key={column.title}
                  data-column={column.title}
                  aria-sort={order.column !== column ? "none" : order.down ? "descending" : "ascending"}
                >
                  <button
                    class="plain"
                    onClick={() =>
                      setOrder({
                        column,
                        down: order.column === column && !order.down,
                      })
                    }
                  >
                    {column.title}
                  </button>
                </th>
              ))}
            </tr>
          </thead>
          <tbody>
            <tr class="space" style={{ height: `${first * ROW_PX}px` }} />
            {shown.map((domain, i) => (
              <Row
                key={domain.uuid}
                domain={domain}
                index={first + i}
                chosen={chosen.has(domain.uuid)}
                choose={(on) => choose(domain.uuid, on)}
              />
            ))}
            <tr
              class="space"
              style={{
                height: `${(list.length - first - shown.length) * ROW_PX}px`,
              }}
            />
          </tbody>
        </table>
        {list.length === 0 && (
          <p class="empty">
            {searchText ? (searchFault(searchText) ?? "No domain matches.") : "There are no domains yet."}
          </p>
        )}
      </div>
      <Results thing="domain" />
    </>
  );
}
