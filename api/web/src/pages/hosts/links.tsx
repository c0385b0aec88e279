// The cluster links: each host's address and state on them (docs/admin/cluster-network.md).
import { command } from "../domains/actions";
import { pathOf, post } from "../../api/api";
import { DialogButton, type DialogButtonProps, type Field, type Values } from "../../components/form";
import { Command, State, Table } from "../../components/parts";
import { may } from "../../api/rights";
import { hosts } from "../../api/store";
import type { Host } from "../../api/types";

const addressOn = (host: Host, link: number) => host.links.find((one) => one.link === link)?.address;

/** link: the one whose addresses the fields begin with. */
function addressFields(link?: number): Field[] {
  return hosts.value.map((host) => ({
    name: host.name,
    label: `Address of ${host.name}`,
    initial: link === undefined ? "" : addressOn(host, link),
    optional: host.role === "worker",
  }));
}

function newAddresses(values: Values, link?: number) {
  return hosts.value
    .filter((host) => values[host.name] && (link === undefined || values[host.name] !== addressOn(host, link)))
    .map((host) => ({ host: host.name, address: values[host.name]! }));
}

const pairs = (values: Values, link?: number) => newAddresses(values, link).map((a) => `${a.host}=${a.address}`);

function LinkActions({ link }: { link: number }) {
  return (
    <>
      <DialogButton
        offered={may("cluster")}
        plain
        label="Change"
        opener={`Change link ${link}`}
        title={`Change addresses on link ${link}`}
        text={() => "Configure the new addresses on the hosts first, and keep the former ones until the link is up."}
        fields={addressFields(link)}
        command={(values) => command("host", "link", "set", "--link", `${link}`, ...pairs(values, link))}
        run={(values) => post(pathOf("links", `${link}`, "addresses"), { addresses: newAddresses(values, link) })}
      />
      <DialogButton
        offered={may("cluster") && link > 0}
        plain
        danger
        label="Remove"
        opener={`Remove link ${link}`}
        title={`Remove link ${link}`}
        command={() => command("host", "link", "remove", `${link}`)}
        run={() => post(pathOf("links", `${link}`), {}, "DELETE")}
      />
    </>
  );
}

export const addLink = (): DialogButtonProps => ({
  offered: may("cluster"),
  plain: true,
  label: "Add",
  opener: "Add a link",
  title: "Add a cluster link",
  text: () => "Configure the addresses on the hosts first, on a network with a switch of its own.",
  fields: addressFields(),
  command: (values) => command("host", "link", "add", ...pairs(values)),
  run: (values) => post("links", { addresses: newAddresses(values) }),
});

/** shown: all hosts, or the one of this page. */
export function Links({ shown }: { shown: Host[] }) {
  const links = [...new Set(shown.flatMap((host) => host.links.map((one) => one.link)))].sort();
  return (
    <section class="panel" aria-label="Cluster links">
      <header class="title">
        <h2>Addresses on the cluster links</h2>
        <div class="actions">
          {links.map((link) => (
            <LinkActions key={link} link={link} />
          ))}
          <DialogButton {...addLink()} />
        </div>
      </header>
      <Table columns={["Host", ...links.map((link) => `Link ${link}`)]}>
        {shown.map((host) => (
          <tr key={host.name} data-links={host.name}>
            <th scope="row">{host.name}</th>
            {links.map((link) => {
              const one = host.links.find((other) => other.link === link);
              return (
                <td key={link}>
                  {one && <State state={one.state} />} {one?.address} <span class="muted">{one?.reason}</span>
                </td>
              );
            })}
          </tr>
        ))}
      </Table>
      <Command text={command("host", "link", "list")} />
    </section>
  );
}

export function LinksPage() {
  const single = hosts.value.length > 1 && hosts.value.every((host) => host.links.length < 2);
  return (
    <>
      <header class="title">
        <h1>Cluster links</h1>
      </header>
      <p class="muted">
        Links are the independent networks over which the hosts reach each other. The cluster uses all of them, and
        works as long as one does.
      </p>
      {single && <p class="state busy">There is only one link: if its switch fails, the hosts lose each other.</p>}
      <Links shown={hosts.value} />
    </>
  );
}
