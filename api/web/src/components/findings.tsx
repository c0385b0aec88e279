// What `cluster verify`, `pool check` and `net check` find.
import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import { post } from "../api/api";
import { may } from "../api/rights";
import { useResponse } from "../api/store";
import type { Finding } from "../api/types";
import { Loading } from "./loading";
import { Button, Command, Dialog, State } from "./parts";

export function FindingList({
  list,
  button,
}: {
  list: (Finding & { risk?: boolean })[];
  button?: (finding: Finding) => ComponentChildren;
}) {
  return (
    <ul class="findings">
      {list.map((finding) => (
        <li data-finding={finding.kind}>
          <State state={finding.risk ? "risk" : finding.severity} quiet />
          <span>
            <b>{finding.subject}</b>: {finding.text}
            {finding.remedy && <span class="muted remedy">Remedy: {finding.remedy}</span>}
          </span>
          {button?.(finding)}
        </li>
      ))}
    </ul>
  );
}

type Check = { what: string; path: string; command: string };

function CheckDialog({ what, path, command, onClose }: Check & { onClose: () => void }) {
  const result = useResponse(() => post<{ findings: Finding[] }>(path), [path]);
  const found = result instanceof Error ? undefined : result?.findings;
  return (
    <Dialog wide title={`Check of ${what}`} onClose={onClose}>
      <div role="status">
        <Loading reply={result} text="Asking all hosts…" />
        {found && (found.length > 0 ? <FindingList list={found} /> : <p>No problems found.</p>)}
      </div>
      <Command text={command} />
      <footer>
        <Button onClick={onClose}>Done</Button>
      </footer>
    </Dialog>
  );
}

export function CheckButton(check: Check) {
  const [open, setOpen] = useState(false);
  return (
    <>
      <Button offered={may("cluster")} kind="plain" command={check.command} onClick={() => setOpen(true)}>
        Check
      </Button>
      {open && <CheckDialog {...check} onClose={() => setOpen(false)} />}
    </>
  );
}
