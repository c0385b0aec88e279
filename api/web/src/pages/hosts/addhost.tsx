// Creates a join token, and shows the command with which a new host joins the cluster.
import { useState } from "preact/hooks";
import { command } from "../domains/actions";
import { post } from "../../api/api";
import { count } from "../../components/format";
import { Button, Command, Dialog, State } from "../../components/parts";
import { may } from "../../api/rights";
import { hosts, useResponse } from "../../api/store";
import type { CtlTokenIs } from "../../api/types";

export function JoinDialog({ onClose }: { onClose: () => void }) {
  const made = useResponse(() => post<CtlTokenIs>("cluster/join-token"), []);
  const [before] = useState(() => new Set(hosts.value.map((host) => host.name)));
  return (
    <Dialog wide title="Add a host" onClose={onClose}>
      {!made && <p class="muted">Creating a token…</p>}
      {made instanceof Error && <p class="refused">{made.message}</p>}
      {made && !(made instanceof Error) && (
        <>
          <p>Install Gantry on the new host, and run this there as root:</p>
          <Command text={command("cluster", "join", made.address, "--token", made.token)} />
          <p class="muted">
            Add <code>--bridge br0</code> to name the bridge for its guests, and <code>--worker</code> if the cluster
            has enough members (three to nine).
          </p>
          {hosts.value.some((host) => host.links.length > 1) && (
            <p class="muted">
              Add <code>--link ADDRESS</code> with its addresses on the further cluster links.
            </p>
          )}
          <p class="muted">
            The token is valid for one host and {count(made.valid_s / 3600, "hour")}. Keep it secret: a host that joins
            gets the keys of the cluster.
          </p>
        </>
      )}
      <div role="status">
        {hosts.value
          .filter((host) => !before.has(host.name))
          .map((host) => (
            <p key={host.name}>
              {host.name} <State state={host.state} />
            </p>
          ))}
      </div>
      <footer>
        <Button onClick={onClose}>Done</Button>
      </footer>
    </Dialog>
  );
}

export function AddHost() {
  const [open, setOpen] = useState(false);
  return (
    <>
      <Button offered={may("access")} command={command("cluster", "token")} onClick={() => setOpen(true)}>
        Add a host…
      </Button>
      {open && <JoinDialog onClose={() => setOpen(false)} />}
    </>
  );
}
