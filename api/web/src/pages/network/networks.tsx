// The cluster's networks, their problems, and the domains in them.
import { command } from "../domains/actions";
import { pathOf, post } from "../../api/api";
import { CheckButton } from "../../components/findings";
import { DialogButton, type Field, type Values } from "../../components/form";
import { DomainLinks, Table, Problems } from "../../components/parts";
import { may } from "../../api/rights";
import { useList } from "../../api/store";
import { loaded, Loading } from "../../components/loading";
import type { Network } from "../../api/types";

const onBridge = ({ type }: Values) => type === "bridge" || type === "vlan";

const KINDS: Values = {
  bridge: "Domains are in the network of that bridge. Their addresses come from your DHCP server, or are fixed.",
  vlan: "Domains are in that VLAN. Their addresses come from your DHCP server, or are fixed.",
  nat: "The cluster assigns the addresses. Domains reach the outside; you reach them through the gateway host.",
  routed: "The cluster assigns the addresses. Your router needs a route to the subnet.",
  isolated: "Domains reach only each other.",
};

const fields: Field[] = [
  { name: "name", label: "Name" },
  {
    name: "type",
    label: "Kind",
    options: [
      ["bridge", "A bridge of the hosts"],
      ["vlan", "A VLAN on a bridge of the hosts"],
      ["nat", "Private, with NAT"],
      ["routed", "Private, routed"],
      ["isolated", "Isolated"],
    ],
  },
  { name: "bridge", label: "Bridge", initial: "br0", when: onBridge },
  { name: "vlan", label: "VLAN", type: "number", when: ({ type }) => type === "vlan" },
  { name: "subnet", label: "Subnet", initial: "10.5.0.0/24", when: (values) => !onBridge(values) },
];

/** kind: the one that is selected at first. */
export function AddNetwork({ kind }: { kind?: string }) {
  return (
    <DialogButton
      offered={may("cluster")}
      label="Add"
      opener="New network"
      title="Add a network"
      text={({ type }) => KINDS[type!]!}
      fields={fields.map((field) => (field.name === "type" ? { ...field, initial: kind } : field))}
      command={(draft) => {
        const place = onBridge(draft) ? draft.bridge + (draft.type === "vlan" ? `.${draft.vlan}` : "") : draft.subnet;
        return command("net", "create", draft.name || "NAME", `${draft.type}:${place}`);
      }}
      run={(draft) => {
        const { name, type, bridge, subnet } = draft;
        const place = onBridge(draft) ? { bridge, vlan: type === "vlan" ? Number(draft.vlan) : 0 } : { subnet };
        return post("networks", { network: { name, type, ...place } });
      }}
    />
  );
}

export function NetworksPage() {
  const networks = useList<Network>("networks");
  if (!loaded(networks)) return <Loading reply={networks} title="Networks" />;
  return (
    <>
      <header class="title">
        <h1>Networks</h1>
        <div class="actions">
          <AddNetwork />
        </div>
      </header>
      <section class="panel" aria-label="Networks">
        <Table columns={["Network", "Kind", "Gateway", "State", "Domains", ""]}>
          {networks.map(({ name, kind, gateway, hosts, members }) => (
            <tr key={name} data-network={name}>
              <th scope="row">{name}</th>
              <td>{kind}</td>
              <td>{gateway}</td>
              <td>
                <Problems hosts={hosts} />
              </td>
              <td>
                <DomainLinks names={members.map((member) => member.domain)} />
              </td>
              <td class="actions">
                <CheckButton
                  what={`network ${name}`}
                  path={pathOf("networks", name, "check")}
                  command={command("net", "check", name)}
                />
                {members.length === 0 && (
                  <DialogButton
                    offered={may("cluster")}
                    plain
                    danger
                    label="Delete"
                    title={`Delete network ${name}`}
                    command={() => command("net", "delete", name)}
                    run={() => post(pathOf("networks", name), {}, "DELETE")}
                  />
                )}
              </td>
            </tr>
          ))}
        </Table>
        {networks.length === 0 && <p class="muted">None. Domains use the bridges of the hosts.</p>}
      </section>
    </>
  );
}
