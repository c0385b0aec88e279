// Other clusters, and migrations to them (docs/admin/peers.md).
import { useState } from "preact/hooks";
import { pathOf, post } from "../../api/api";
import { may } from "../../api/rights";
import { domains, running, useList } from "../../api/store";
import type { CtlTokenMade, MoveCheck, Peer, Task } from "../../api/types";
import { DialogButton, useAction, useFields, type Values } from "../../components/form";
import { Loaded } from "../../components/loading";
import { Button, Command, Dialog, Refusal, Table } from "../../components/parts";
import { TokenDialog } from "../access/tokens";
import { command, splitList } from "../domains/actions";
import { CheckResult, Migration } from "../domains/move";

/** The options of clusterctl for the fields with these names, which have lists. */
const listOptions = (values: Values, ...names: string[]) =>
  names.flatMap((name) => (values[name] ? [`--${name}`, splitList(values[name]).join()] : []));

const nameField = (peer?: Peer) => ({
  name: "name",
  label: "Name of the other cluster",
  initial: peer?.name,
  when: () => !peer,
});

function AllowPeer({ peer }: { peer?: Peer }) {
  const [made, setMade] = useState<CtlTokenMade>();
  const allow = ({ name, pool, network, label }: Values) =>
    post<CtlTokenMade>(pathOf("peers", name!, "allow"), {
      pools: splitList(pool!),
      networks: splitList(network!),
      labels: splitList(label!),
      change: !!peer,
    });
  return (
    <>
      <DialogButton
        offered={may("access")}
        plain={!!peer}
        label="Create token"
        opener={peer ? "Change access" : "Allow a sender"}
        title={`Let ${peer?.name ?? "another cluster"} send domains here`}
        text={() => (peer ? "Its present token stops working." : "You get a token for “Add a destination” there.")}
        fields={[
          nameField(peer),
          {
            name: "pool",
            label: "Pools that it may use",
            example: "vms",
            initial: peer?.pools.join(" "),
            optional: true,
          },
          { name: "network", label: "Networks that it may use", initial: peer?.networks.join(" "), optional: true },
          { name: "label", label: "Labels that its domains keep", initial: peer?.labels.join(" "), optional: true },
        ]}
        command={(values) =>
          command(
            "peer",
            "allow",
            values.name || "NAME",
            ...listOptions(values, "pool", "network", "label"),
            ...(peer ? ["--change"] : []),
          )
        }
        run={(values) => allow(values).then(setMade)}
      />
      {made && (
        <TokenDialog title="Token for the other cluster" token={made.token} onClose={() => setMade(undefined)} />
      )}
    </>
  );
}

function AddPeer({ peer }: { peer?: Peer }) {
  return (
    <DialogButton
      offered={may("cluster")}
      plain={!!peer}
      label={peer ? "Change" : "Add"}
      opener={peer ? "Change addresses" : "Add a destination"}
      title={`Send domains to ${peer?.name ?? "another cluster"}`}
      text={() => "“Allow a sender” in the other cluster's console gives you the token."}
      fields={[
        nameField(peer),
        {
          name: "addresses",
          label: "Addresses of some of its hosts",
          example: "10.2.0.1 10.2.0.2",
          initial: peer?.addresses.join(" "),
        },
        { name: "token", label: "Token", type: "password" },
      ]}
      command={({ name, addresses }) =>
        command(
          "peer",
          peer ? "set" : "create",
          name || "NAME",
          splitList(addresses!).join() || "ADDRESS",
          "--token-file",
          "FILE",
        )
      }
      run={({ name, addresses, token }) =>
        post("peers", { name, addresses: splitList(addresses!), token: token!.trim(), change: !!peer })
      }
    />
  );
}

function MigrateForm({ peer, onStart }: { peer: string; onStart: (task: number) => void }) {
  const movable = domains.value.filter(
    ({ name, state }) => ["running", "paused"].includes(state) && may("migrate", { domain: name }),
  );
  const [values, inputs] = useFields([
    { name: "domain", label: "Running domain", options: [["", "Choose…"], ...movable.map(({ name }) => [name])] },
    { name: "storage", label: "Pool there, or HERE=THERE for each", example: "the same names", optional: true },
    { name: "network", label: "Network there, or HERE=THERE for each", example: "the same names", optional: true },
  ]);
  const [check, setCheck] = useState<{ line: string; result: MoveCheck }>();
  const { busy, refusal, perform } = useAction(() => {});
  const line = command(
    "migrate",
    values.domain || "DOMAIN",
    "--to-cluster",
    peer,
    ...listOptions(values, "storage", "network"),
  );
  const checked = check?.line === line ? check.result : undefined;
  const passed = checked && !checked.failed;

  function submit(event: Event) {
    const path = pathOf("domains", values.domain!, "migrate");
    const body = {
      options: { cluster: peer, pools: splitList(values.storage!), networks: splitList(values.network!) },
    };
    event.preventDefault();
    if (passed)
      perform("Start the migration", line, async () => onStart((await post<{ task: number }>(path, body)).task));
    else
      perform("Check the migration", `${line} --dry-run`, async () =>
        setCheck({ line, result: await post(`${path}/check`, body) }),
      );
  }

  return (
    <form onSubmit={submit}>
      <p>The domain moves with its disks while it runs. When it runs there, it is deleted here.</p>
      {inputs}
      {checked && <CheckResult checked={checked} />}
      <Refusal text={refusal} />
      <Command text={line} />
      <footer>
        <Button type="submit" kind="primary" disabled={busy}>
          {passed ? "Migrate" : "Check"}
        </Button>
      </footer>
    </form>
  );
}

function MigrateDialog({ peer, onClose }: { peer: string; onClose: () => void }) {
  const [task, setTask] = useState(0);
  return (
    <Dialog wide title={`Migrate a domain to ${peer}`} onClose={onClose}>
      {task ? <Migration id={task} /> : <MigrateForm peer={peer} onStart={setTask} />}
    </Dialog>
  );
}

function PeerRow({ peer }: { peer: Peer }) {
  const [migrating, setMigrating] = useState(false);
  const { name, addresses, allowed, pools, networks, labels } = peer;
  const grants = Object.entries({ pools, networks, labels }).map(
    ([kind, names]) => `${kind}: ${names.join(", ") || "none"}`,
  );
  return (
    <tr data-peer={name}>
      <th scope="row">{name}</th>
      <td>
        {addresses.length > 0 && <p>Destination at {addresses.join(", ")}</p>}
        {allowed && (
          <p>
            Sender <small>({grants.join("; ")})</small>
          </p>
        )}
      </td>
      <td class="actions">
        <Button offered={may("cluster") && addresses.length > 0} onClick={() => setMigrating(true)}>
          Migrate a domain…
        </Button>
        {migrating && <MigrateDialog peer={name} onClose={() => setMigrating(false)} />}
        {addresses.length > 0 && <AddPeer peer={peer} />}
        {allowed && <AllowPeer peer={peer} />}
        <DialogButton
          offered={may("cluster")}
          plain
          danger
          label="Delete"
          title={`Delete peer ${name}`}
          text={() => "Its token stops working, and migrations from it are cancelled. Domains that have arrived stay."}
          command={() => command("peer", "delete", name)}
          run={() => post(pathOf("peers", name), {}, "DELETE")}
        />
      </td>
    </tr>
  );
}

function InDoubt({ domain, reason }: Task) {
  const places = [
    ["", "Choose…"],
    ["here", "here: the other cluster does not have it"],
    ["there", "there: remove it here, and keep its volumes"],
  ];
  return (
    <section class="panel" aria-label={`${domain} is in doubt`}>
      <p class="state bad">{reason}</p>
      <div class="actions">
        <DialogButton
          offered={may("cluster")}
          danger
          label="Decide"
          title={`Decide where ${domain} belongs`}
          text={() =>
            "Only if the other cluster is lost for good. If it has the domain and you keep it here, it runs twice."
          }
          fields={[{ name: "place", label: "The domain belongs", options: places }]}
          command={({ place }) => command("peer", "resolve", domain, ...(place ? [`--${place}`] : []))}
          run={({ place }) => post(pathOf("domains", domain, "migrate", "resolve"), { [place!]: true })}
        />
      </div>
    </section>
  );
}

export function PeersPage() {
  return (
    <>
      <header class="title">
        <h1>Peer clusters</h1>
        <div class="actions">
          <AllowPeer />
          <AddPeer />
        </div>
      </header>
      <p class="muted">
        Running domains can migrate to another Gantry cluster, with their disks. First the receiving cluster allows the
        sender, and gets a token. With that token the sender adds it as a destination.
      </p>
      {running.value
        .filter((task) => task.reason_codes?.includes("in_doubt"))
        .map((task) => (
          <InDoubt key={task.id} {...task} />
        ))}
      <section class="panel" aria-label="Peers">
        <Loaded reply={useList<Peer>("peers")}>
          {(peers) =>
            peers.length === 0 ? (
              <p class="muted">This cluster has no peers.</p>
            ) : (
              <Table columns={["Cluster", "Role", ""]}>
                {peers.map((peer) => (
                  <PeerRow key={peer.name} peer={peer} />
                ))}
              </Table>
            )
          }
        </Loaded>
        <Command text={command("peer", "list")} />
      </section>
    </>
  );
}
